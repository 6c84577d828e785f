// Package hostcmd has the commands that set up and run a host: init, join, token, agent, reload, config, id, cert and playground.
//
// Init and join never overwrite a key, and can be repeated. Agent and playground block until they are interrupted.
package hostcmd
