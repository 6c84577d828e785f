package systemd

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
)

// IsMasked reports whether a service is masked, for good or until the next boot.
func IsMasked(ctx context.Context, unit string) (bool, error) {
	enabled, err := stateWord(ctx, "is-enabled", unit)
	return strings.HasPrefix(enabled, "masked"), err
}

// IsStopped reports whether a service is enabled, but somebody has stopped it. One that has failed or waits for its start is not.
func IsStopped(ctx context.Context, unit string) (bool, error) {
	active, err := stateWord(ctx, "is-active", unit)
	if active != "inactive" && active != "deactivating" {
		return false, err
	}
	enabled, err := stateWord(ctx, "is-enabled", unit)
	if enabled != "enabled" {
		return false, err
	}
	job, err := Ctl(ctx, "list-jobs", "--no-legend", unit+".service") // its number, unit, type and state
	starts := slices.ContainsFunc(strings.Fields(job), func(word string) bool { return word == "start" || word == "restart" })
	return !starts, err
}

// stateWord returns what is-enabled or is-active prints. `systemctl show` would not do: it keeps the state of a unit file until the next
// reload.
func stateWord(ctx context.Context, verb, unit string) (string, error) {
	if standIn, ok := ctx.Value(standInKey{}).(StandIn); ok {
		return standIn([]string{verb, unit}), nil
	}
	out, err := exec.CommandContext(ctx, "systemctl", verb, unit).Output()
	word := strings.TrimSpace(string(out))
	if word == "" && err != nil { // most states come with an exit code
		return "", fmt.Errorf("`systemctl %s %s` gives no answer: %w", verb, unit, err)
	}
	return word, nil
}
