package registration

import (
	"errors"
	"strings"
	"testing"
)

func TestEachFailureTakesAPassToOutweigh(t *testing.T) {
	for results, want := range map[string]string{ // + passes, or renews
		"++-++":               "++ ++",
		"--+++":               "   ++",
		"---+---+---+":        "            ",
		"------------+++++-+": "                + +",
	} {
		var h health
		var got strings.Builder
		for _, result := range results {
			h = h.after(map[rune]error{'-': errors.New("down")}[result])
			got.WriteString(map[bool]string{true: "+", false: " "}[h.failure == ""])
		}
		if got.String() != want {
			t.Errorf("%s: got the renewals %q, want %q", results, got.String(), want)
		}
	}
}
