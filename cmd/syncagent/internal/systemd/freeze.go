package systemd

import (
	"context"
	"os/exec"
	"slices"
	"strings"
)

// IsMasked reports whether a unit is masked, for good or until the next boot.
func IsMasked(ctx context.Context, unit string) bool {
	return strings.HasPrefix(stateWord(ctx, "is-enabled", unit), "masked")
}

// IsStopped reports whether a service is enabled, but somebody has stopped it. A unit that has failed or waits for its start is not.
func IsStopped(ctx context.Context, unit string) bool {
	active := stateWord(ctx, "is-active", unit)
	if active != "inactive" && active != "deactivating" {
		return false
	}
	job, _ := Ctl(ctx, "list-jobs", "--no-legend", unit+".service") // its number, unit, type and state
	starts := slices.ContainsFunc(strings.Fields(job), func(word string) bool { return word == "start" || word == "restart" })
	return !starts && stateWord(ctx, "is-enabled", unit) == "enabled"
}

// stateWord returns what is-enabled or is-active prints; empty: systemd does not answer. `systemctl show` would not do: it keeps the
// state of a unit file until the next reload.
func stateWord(ctx context.Context, verb, unit string) string {
	out, _ := exec.CommandContext(ctx, "systemctl", verb, unit).Output() // most states come with an exit code
	return strings.TrimSpace(string(out))
}
