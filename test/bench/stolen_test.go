package main

import (
	"strings"
	"testing"
)

func TestPageSaysHowMuchTimeWasStolen(t *testing.T) {
	const before = "cpu  100 0 50 900 7 0 10 40 0 0\ncpu0 1 2 3 4 5 6 7 8 0 0\n"
	for _, c := range []struct{ name, after, want string }{
		{"a quarter, whatever the idle time", "cpu  300 10 130 5000 99 4 16 140 0 0\n", " 25 % "},
		{"under one per cent", "cpu  1100 0 50 900 7 0 10 45 0 0\n", ""},
		{"no time has passed", before, ""},
		{"not readable", "", ""},
	} {
		got := stolenText(parseTicks(before), parseTicks(c.after))
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
