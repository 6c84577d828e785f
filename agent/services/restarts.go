//go:build linux && !client

package services

import (
	"path"
	"slices"
)

// This file tells from definitions under which lock a trial restarts an application.

const lockFlag = "restart-lock"

// followerWaves are the steps in which a services file reaches the hosts of a group.
var followerWaves = []string{"1", "10%", "all"}

// Lock returns the restart lock of the service; empty if it has none, or is nil.
func (d *Definition) Lock() string {
	if d == nil || d.Flags[lockFlag] == "" {
		return ""
	}
	return path.Clean(d.Flags[lockFlag])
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
