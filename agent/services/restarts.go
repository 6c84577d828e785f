//go:build linux && !client

package services

import (
	"path"
	"slices"
)

// This file tells from definitions under which lock a trial restarts an application.

// followerWaves are the steps in which a services file reaches the hosts of a group.
var followerWaves = []string{"1", "10%", "all"}

// Lock returns the restart lock of the service; empty if it has none, is paused, or is nil.
func (d *Definition) Lock() string {
	if d == nil || d.AsMirror().RestartLock == "" || d.AsMirror().Paused {
		return ""
	}
	return path.Clean(d.AsMirror().RestartLock)
}

// LocksOf returns the restart locks of some services, sorted.
func LocksOf(all []Definition) (locks []string) {
	for i := range all {
		if lock := all[i].Lock(); lock != "" {
			locks = append(locks, lock)
		}
	}
	slices.Sort(locks)
	return slices.Compact(locks)
}
