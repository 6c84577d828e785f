// Package rolloutcmd has the command rollout, which brings a change to the files of many hosts in steps.
//
// Package agent/rollout takes the steps. Start and continue block until the rollout ends; an interrupted one stays where it is.
package rolloutcmd
