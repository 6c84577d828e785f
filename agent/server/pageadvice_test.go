package server

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"syncagent/internal/alarmcode"
)

func TestCommandsInAdviceLookLikeCode(t *testing.T) {
	for text, want := range map[string]string{
		"run syncagent doctor there":                      "run <code>syncagent doctor</code> there",
		"else: syncagent acl apply FILE --drop; or <b>":   "else: <code>syncagent acl apply FILE --drop</code>; or &lt;b&gt;",
		"`syncagent status` shows why, `<i>` or ` do not": "<code>syncagent status</code> shows why, <code>&lt;i&gt;</code> or ` do not",
	} {
		if got := string(withCode(text)); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
	known := strings.NewReplacer("<code>syncagent ", "", "upgrade syncagent ", "", "version of syncagent ", "")
	for _, k := range alarmcode.All() {
		for _, hint := range slices.AppendSeq([]string{k.Hint}, maps.Values(k.ByCause)) {
			if rest := known.Replace(string(withCode(hint))); strings.Contains(rest, " syncagent ") || strings.Contains(rest, "`") {
				t.Errorf("%s: a command looks like prose: %s", k.Code, rest)
			}
		}
	}
}
