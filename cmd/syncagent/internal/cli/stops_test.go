package cli

import (
	"slices"
	"strings"
	"testing"

	"syncagent/internal/holdup"
)

func TestCauseOnce(t *testing.T) {
	const (
		refused = "mirror m: the check refused it"
		short   = "mirror m: held back: a stopped it"
		detail  = " (wave 1 of 2, /x); line 3"
		held    = short + ": the check refused it" + detail
		other   = "mirror n: held back: d stopped it: the probe failed"
		hidden  = "held back by a; syncagent status on that host shows why"
		unnamed = "mirror m: held back: another host has stopped it"
	)
	fields := map[string]holdup.Reason{
		held:    {Kind: holdup.WaitStopped, Held: true, Mirror: "m", Host: "a", Cause: "the check refused it", Step: 1, Steps: 2, Path: "/x"},
		other:   {Kind: holdup.WaitStopped, Held: true, Mirror: "n", Host: "d", Cause: "the probe failed"},
		hidden:  {Kind: holdup.WaitStopped, Held: true, Host: "a", Withheld: true},
		unnamed: {Kind: holdup.WaitStoppedAside, Held: true, Mirror: "m"},
	}
	for name, c := range map[string]struct {
		texts, want []string // of the hosts a, b, c and so on
		note        string
	}{
		"the host that tried":    {[]string{refused, held, held}, []string{refused + detail, short, short}, "a stopped a change, and 2 other hosts did not try it"},
		"it does not answer":     {[]string{"not connected", held, held}, []string{"not connected", held, short}, "2 other hosts"},
		"two changes":            {[]string{refused, held, other}, []string{refused + detail, short, other}, "1 other host did not try it\nsyncagent: d stopped"},
		"the cause is not shown": {[]string{"", hidden}, []string{"", hidden}, "a stopped a change, and 1 other host"},
		"nobody is named":        {[]string{refused, unnamed, unnamed}, []string{refused, unnamed, unnamed}, ""},
	} {
		var problems []Problem
		for i, text := range c.texts {
			problems = append(problems, Problem{Host: string(rune('a' + i)), Text: text, Reason: fields[text]})
		}
		var note strings.Builder
		(&Env{Stderr: &note}).NoteStops(problems)
		if !strings.Contains(note.String(), c.note) || (c.note == "") != (note.Len() == 0) {
			t.Errorf("%s: the note is %q, want %q", name, note.String(), c.note)
		}
		CauseOnce(problems)
		if !slices.EqualFunc(problems, c.want, func(p Problem, text string) bool { return p.Text == text }) {
			t.Errorf("%s: %+v, want %q", name, problems, c.want)
		}
	}
}
