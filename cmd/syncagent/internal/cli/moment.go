package cli

import (
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/text/lazyregexp"
)

// A time that a command prints selects the same version when it is typed back. Versions are dated to the millisecond, so a whole
// second stands for its last millisecond, and milliseconds are printed where that would select another version.

const (
	withMillis  = "2006-01-02T15:04:05.000Z07:00"
	endOfSecond = time.Second - time.Millisecond
)

var wholeSecond = lazyregexp.New(`:\d\d:\d\d($|[^.,])`)

// datedAhead is how far the version that a host shows may be dated in its future, by an author whose clock is ahead.
const datedAhead = 10 * time.Minute

// ParseAt is ParseMoment for the flag --at, which selects the state at a time: a whole second includes its writes.
func ParseAt(s string, now time.Time) (time.Time, error) {
	t, err := time.Parse(time.RFC3339, s)
	if err != nil || t.After(now.Add(datedAhead)) {
		t, err = ParseMoment("--at", s, now)
	}
	if err == nil && wholeSecond().MatchString(s) {
		t = t.Add(endOfSecond)
	}
	return t, err
}

// FormatAt returns the text for which ParseAt returns the millisecond of t.
func FormatAt(t time.Time) string {
	if time.Duration(t.Nanosecond()) >= endOfSecond {
		return t.UTC().Format(time.RFC3339)
	}
	return t.UTC().Format(withMillis)
}

// TimesOf returns TimeOf for the rows of a table of versions. Where several times fall into one second, they have milliseconds.
func TimesOf(versions []*apiv1.Entry) func(*apiv1.Entry) string {
	first, shared := map[string]string{}, map[string]bool{} // by second
	for _, e := range versions {
		second, exact := TimeOf(e.GetHlc()), ExactTimeOf(e.GetHlc())
		if first[second] == "" {
			first[second] = exact
		}
		shared[second] = shared[second] || first[second] != exact
	}
	return func(e *apiv1.Entry) string {
		second := TimeOf(e.GetHlc())
		if shared[second] {
			return ExactTimeOf(e.GetHlc())
		}
		return second
	}
}
