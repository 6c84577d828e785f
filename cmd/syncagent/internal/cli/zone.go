package cli

import (
	"time"

	"github.com/spf13/cobra"
)

// timeFlags are the flags that take a point in time, in any command.
var timeFlags = []string{"at", "since", "until", "expires"}

// noteZones says on a terminal which moment each time without a zone stands for. Lists print UTC, so a time that was copied from
// one without its Z selects another hour.
func (env *Env) noteZones(cmd *cobra.Command, now time.Time) {
	if !isTerminal(env.RawStderr) {
		return
	}
	for _, name := range timeFlags {
		text, _ := cmd.Flags().GetString(name) // empty if the command lacks the flag
		t, ok := parseLayouts(text, now, withoutZone)
		if !ok {
			continue
		}
		if day, err := time.Parse(time.DateOnly, text); err == nil && name == "until" { // the last day of an invitation is in UTC
			t = day
		}
		env.Note("--%s %s means %s (%s on this machine)", name, text, t.UTC().Format(time.RFC3339), t.Local().Format(time.DateTime+" MST"))
	}
}

// FormatTime returns a time for the lists that scripts know in local time. On a terminal it is in UTC, like the times of history.
func (env *Env) FormatTime(t time.Time) string {
	if env.Stdout.IsTerminal() {
		return t.UTC().Format(time.RFC3339)
	}
	return t.Local().Format(time.DateTime)
}
