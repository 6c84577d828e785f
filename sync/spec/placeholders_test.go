package spec

import (
	"strings"
	"testing"
)

func TestUnknownPlaceholderIsRefusedUnlessItIsInForce(t *testing.T) {
	old := Registration{Path: "/web/{self}", Text: "{hostname}:80", Probe: []string{"awk", "{print}"}}
	longer, edited, mended := old, old, old
	longer.TTL, edited.Text, mended.Text = Duration(MaxTTL), "{hostname}:81", `{"at": "{address}"}`
	for _, c := range []struct {
		next    Registration
		inForce []Registration
		refused bool
	}{{old, nil, true}, {longer, []Registration{old}, false}, {edited, []Registration{old}, true}, {mended, nil, false}} {
		if err := CheckPlaceholders([]Registration{c.next}, c.inForce); (err != nil) != c.refused {
			t.Errorf("%+v beside %d in force: %v", c.next, len(c.inForce), err)
		}
	}
}

func TestPathWithAnUnknownPlaceholderGetsAdviceThatWorks(t *testing.T) {
	faults := Check(&Registration{Path: "/backends/{hostname}", Text: "x"}, Context{})
	if len(faults) != 1 || !strings.Contains(faults[0].Message, "unknown placeholder {hostname}: only {self} and {address}") {
		t.Errorf("the faults are %v", faults)
	}
}
