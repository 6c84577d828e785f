//go:build linux && !client

package services

import (
	"cmp"
	"path"
	"slices"

	"syncagent/agent/services/unit"
	"syncagent/sync/wave"
)

// This file tells from definitions when a trial restarts an application, and under which lock.

const lockFlag = "restart-lock"

// followerWaves are the steps in which a services file reaches the hosts of a group.
var followerWaves = []string{"1", "10%", "all"}

// quietFlags say when or how a change goes live. A new value for one of them changes no file, so it makes no command run.
var quietFlags = []string{
	"check", "check-in-place", "rollback", "probe", timeoutFlag, "debounce", "splay", "waves", "hold", "share-output", lockFlag,
	"max-delete", "always-open", "conflict-copy", "preserve-mode", "strict-expiry",
}

// LargestWave returns how many of a group's n hosts may try a services file at the same time.
func LargestWave(n int) (largest int) {
	done := 0
	for _, step := range followerWaves {
		size, _, _ := wave.Size(step, n) // the steps are valid
		largest = max(largest, min(size, n)-done)
		done = max(done, size)
	}
	return largest
}

// RunsCommandsAfter reports whether the trial of a service runs its commands. Old is the definition that it replaces, or nil.
func (d *Definition) RunsCommandsAfter(old *Definition) bool {
	if !d.hasCommands() {
		return false
	}
	return old == nil || slices.ContainsFunc(d.Differences(old), func(flag string) bool { return !slices.Contains(quietFlags, flag) })
}

// Prefix returns the part of the store that the service reads.
func (d *Definition) Prefix() string {
	if d.Kind == unit.Render {
		return cmp.Or(d.Flags["prefix"], "/")
	}
	return d.From
}

// Waves returns the steps in which the service takes a change of its values.
func (d *Definition) Waves() []string { return d.list("waves") }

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
