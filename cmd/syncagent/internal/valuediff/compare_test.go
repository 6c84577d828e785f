package valuediff

import (
	"strings"
	"testing"
)

func TestCompare(t *testing.T) {
	side := func(text string, mode uint32) Side {
		s, err := Read(strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		s.Mode = mode
		return s
	}
	const lines = "--- /p\n+++ /p\n@@ -1,1 +1,1 @@\n-a\n+b\n"
	const private = "private values differ (--reveal shows them)\n"
	huge := strings.Repeat("x", MaxText+1)
	passing := side("a\n", 0)
	passing.Expires = true
	for name, c := range map[string]struct {
		before, after Side
		reveal        bool
		want          string
	}{
		"same":           {side("a\n", 0o600), side("a\n", 0o600), false, ""},
		"never there":    {Side{}, Side{}, false, ""},
		"text":           {side("a\n", 0o644), side("b\n", 0o644), false, "changed /p\n" + lines},
		"was private":    {side("a\n", 0o640), side("b\n", 0), false, "changed /p: mode 0640 to default, " + private},
		"new secret":     {Side{}, side("b\n", 0o600), false, "added /p: mode 0600, " + private},
		"deleted secret": {side("a\n", 0o600), Side{}, false, "deleted /p: " + private},
		"revealed":       {side("a\n", 0o600), side("b\n", 0o600), true, "changed /p\n" + lines},
		"only the mode":  {side("a\n", 0), side("a\n", 0o600), false, "changed /p: mode default to 0600\n"},
		"only expiry":    {passing, side("a\n", 0), false, "changed /p: expiry removed\n"},
		"new and empty":  {Side{}, side("", 0), false, "added /p\n"},
		"binary":         {side("a\n", 0), side("\x00", 0), false, "changed /p: binary values differ (--reveal shows them)\n"},
		"many lines":     {side("a\n", 0), side(strings.Repeat("\n", maxLines), 0), true, "changed /p: values with over 2000000 lines together differ\n"},
		"differ late":    {side(huge+"a", 0), side(huge+"b", 0), true, "changed /p: values over 16 MiB differ\n"},
	} {
		got := ""
		if d := Compare("/p", c.before, c.after, c.reveal); d != nil {
			got = d.String()
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
