package trigger

import (
	"context"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// By default, systemd refuses to start a unit more than five times in ten seconds, and leaves it down. A burst of changes meets that
// limit, and so does the rollback after a unit has crashed and restarted itself. The files are not at fault, so the limit is reset.

// systemdRuns exists if systemd manages this host, see sd_booted(3). Tests change it.
var systemdRuns = "/run/systemd/system"

// systemctlTimeout bounds the time that a hanging systemd adds to a failed run.
const systemctlTimeout = 5 * time.Second

// runPastStartLimit runs the command by means of run. If it fails because systemd has refused to start one of its units, it resets that
// unit and runs the command once more, in the time that is left.
func (c Command) runPastStartLimit(ctx context.Context, run func(Command) Result) Result {
	var began unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &began) // every kernel has this clock
	r := run(c)
	if _, err := os.Stat(systemdRuns); err != nil || r.Exit <= 0 {
		return r
	}
	shown := systemctl(ctx, "show", "--state=failed", "--property=Names,ActiveState,StateChangeTimestampMonotonic,InactiveExitTimestampMonotonic", "*")
	refused := refusedSince(string(shown.Output), time.Duration(began.Nano()))
	// An unrelated unit may have failed at the same time, and must stay failed.
	units := namedIn(strings.Join(c.Args, " ")+"\n"+string(r.Output), refused)
	if len(units) == 0 || systemctl(ctx, append([]string{"reset-failed", "--"}, units...)...).Err != nil {
		return r
	}
	c.Timeout -= r.Took
	again := run(c)
	again.Took += r.Took
	return again
}

func systemctl(ctx context.Context, args ...string) Result {
	return Command{Args: append([]string{"systemctl", "--no-ask-password"}, args...), Timeout: systemctlTimeout}.Run(ctx, nil)
}

// refusedSince returns the names of the units that have entered the state failed since a time without having been started. Shown is
// the output of `systemctl show`. A unit's Result would not do: after a crash it names the crash, and not the limit.
func refusedSince(shown string, since time.Duration) (names []string) {
	for unit := range strings.SplitSeq(shown, "\n\n") {
		properties := map[string]string{}
		for line := range strings.Lines(unit) {
			key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
			properties[key] = value
		}
		happened := func(event string) bool {
			at, _ := strconv.ParseInt(properties[event+"TimestampMonotonic"], 10, 64) // zero: never
			return at >= since.Microseconds()
		}
		if properties["ActiveState"] == "failed" && happened("StateChange") && !happened("InactiveExit") {
			names = append(names, strings.Fields(properties["Names"])...)
		}
	}
	return names
}

// namedIn returns those of some units that are words of a text. The ending .service may be left out, as for systemctl.
func namedIn(text string, units []string) []string {
	words := strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" \t\n;&|()<>'\"", r) })
	return slices.DeleteFunc(units, func(unit string) bool {
		return !slices.Contains(words, unit) && !slices.Contains(words, strings.TrimSuffix(unit, ".service"))
	})
}
