// Package foreignconfig translates a configuration of consul-template or confd into the setting templates, for `syncagent render`.
//
// Nothing is dropped in silence: a comment names each file and setting that has no counterpart. It only reads files.
package foreignconfig
