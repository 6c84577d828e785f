package cli

import (
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"syncagent/agent/api"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
	"syncagent/internal/text/usertext"
)

// ParsePositive reads a duration above zero, such as 90s, 12h or 30d. The error does not quote other text: it may be a misplaced
// secret.
func ParsePositive(what, s string) (time.Duration, error) {
	d, err := api.ParseDuration(s)
	if err != nil {
		return 0, Usagef("%s: want a duration such as 500ms, 30s, 12h or 7d", what)
	}
	if d <= 0 {
		return 0, Usagef("%s %s: it must be above zero", what, s)
	}
	return d, nil
}

// ParseMoment reads a past time, or an age such as 10m. A time without a date means today. What names the flag in errors.
func ParseMoment(what, s string, now time.Time) (time.Time, error) {
	if ago, err := api.ParseDuration(strings.TrimSuffix(s, " ago")); err == nil && ago >= 0 {
		return now.Add(-ago), nil
	}
	t, ok := parseTime(s, now)
	switch {
	case !ok:
		return t, Usagef("%s %q: want an age such as 10m or 2d, or a time such as %s", what, s, now.Add(-time.Hour).UTC().Format(time.RFC3339))
	case t.After(now):
		return t, Usagef("%s %s is in the future", what, s)
	}
	return t, nil
}

// ParseLifetime is ParseMoment for the future: it reads a duration such as 90d, or a time, and returns how long that is from now.
func ParseLifetime(what, s string, now time.Time) (time.Duration, error) {
	t, ok := parseTime(s, now)
	switch {
	case !ok:
		return ParsePositive(what, s)
	case !t.After(now):
		return 0, Usagef("%s %s lies in the past", what, s)
	}
	return t.Sub(now), nil
}

// parseTime reads a point in time, for all commands. Without a zone it is local time, and without a date it is today.
func parseTime(s string, now time.Time) (t time.Time, ok bool) {
	return parseLayouts(s, now, slices.Concat(withZone, withoutZone))
}

// These are the layouts of a point in time.
var (
	withZone    = []string{time.RFC3339, "2006-01-02T15:04Z07:00"}
	withoutZone = []string{"2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly}
)

// parseLayouts is parseTime for some of the layouts.
func parseLayouts(s string, now time.Time, layouts []string) (t time.Time, ok bool) {
	today := now.In(time.Local).Format(time.DateOnly)
	for _, text := range []string{strings.Replace(s, " ", "T", 1), today + "T" + s} {
		for _, layout := range layouts {
			if t, err := time.ParseInLocation(layout, text, time.Local); err == nil {
				return t, true
			}
		}
	}
	return time.Time{}, false
}

// CleanPrefix checks a prefix to read from, and warns if it looks mistyped.
func (env *Env) CleanPrefix(text string) (string, error) {
	prefix, err := record.CleanPrefix(text)
	if err == nil {
		if odd := usertext.CheckPath(prefix); odd != nil {
			env.Warn("%v", odd)
		}
	}
	return prefix, err
}

// CheckOrder returns an error if the arguments PREFIX and DIR of a command are in the wrong order.
func CheckOrder(command, prefix, dir string) error {
	if strings.HasPrefix(prefix, "/") || !strings.HasPrefix(dir, "/") {
		return nil
	}
	return api.Errorf(api.CodeBadPath, "bad path %q: it must begin with /", prefix).
		WithHint("the prefix comes first: syncagent %s %s %s", command, shell.Quote(dir), shell.Quote(prefix))
}

// DurationVar adds a flag that reads durations as the configuration does, such as 500ms or 7d. The value of *to is the default.
func DurationVar(f *pflag.FlagSet, to *time.Duration, name, usage string) {
	f.Var((*duration)(to), name, usage)
	shown := "" // zero is none
	if *to != 0 {
		shown = to.String()
	}
	f.Lookup(name).DefValue = shown
}

// duration is the value of such a flag.
type duration time.Duration

func (d *duration) Set(text string) error {
	parsed, err := api.ParseDuration(text)
	if err == nil {
		*d = duration(parsed)
	}
	return err
}

func (d *duration) String() string { return usertext.FormatDuration(time.Duration(*d)) }

func (d *duration) Type() string { return "duration" }
