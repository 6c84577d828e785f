// Package lockadvice words what commands and logs tell an operator about restart locks: where waves do not protect without one, and
// which rules a host needs to take part in one.
package lockadvice

import (
	"fmt"

	"syncagent/internal/selfpath"
)

// Remedy leads from a warning about waves to the manual.
const Remedy = "to restart one host at a time, set restart_lock: see /usr/share/doc/syncagent/docs/restart-lock.md"

// OfWaves returns the warning for a mirror or template whose waves have no effect, since no other host has its paths; empty: none is
// due. Prefix is as it was written, and lock is the setting restart_lock.
func OfWaves(prefix string, waves []string, lock string) string {
	if len(waves) == 0 || lock != "" || !selfpath.In(prefix) {
		return ""
	}
	return fmt.Sprintf("waves do not protect %s: below %s each host is its own canary, so all take a change at once; %s", prefix, selfpath.Word, Remedy)
}
