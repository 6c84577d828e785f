package aclcmd

import (
	"strings"
	"testing"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/crdtstore/record"
)

func TestKeepAllAtTheLimit(t *testing.T) {
	version := func(n int) record.Version { return record.Version{HLC: record.HLC(n)} }
	oneKept := "keep " + version(1<<20).String() + "\n"
	almostFull := strings.Repeat("#234567\n", (acl.MaxText-spareText-200)/8)
	for _, c := range []struct {
		name, text          string
		current, superseded int
		leftOut             int // of the superseded versions
		refused             bool
	}{
		{name: "all fit", current: 3, superseded: acl.MaxKeeps - 3},
		{name: "many superseded", current: 3, superseded: 2*acl.MaxKeeps + 5, leftOut: acl.MaxKeeps + 8},
		{name: "only the current ones fit", current: acl.MaxKeeps, superseded: 2, leftOut: 2},
		{name: "earlier lines count", text: oneKept, current: acl.MaxKeeps, refused: true},
		{name: "the size counts", text: almostFull, current: 1, superseded: 3, leftOut: 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			var p change
			if err := p.replace([]byte(c.text)); err != nil {
				t.Fatal(err)
			}
			var e effect
			var want acl.File
			for n := 1; n <= c.current+c.superseded; n++ { // the current versions are the oldest
				if err := e.voided.add(&apiv1.VoidedVersion{Version: version(n).String(), Superseded: n > c.current}); err != nil {
					t.Fatal(err)
				}
				if n <= c.current || n > c.current+c.leftOut {
					want.Keeps = append(want.Keeps, acl.Keep{Version: version(n)})
				}
			}
			var said strings.Builder
			text, err := keepVoided(&cli.Env{Stderr: &said}, &p, &e)
			if c.refused {
				if api.CodeOf(err) != api.CodeTooLarge {
					t.Fatalf("got %v, want a refusal", err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if err := p.replace(text); err != nil {
				t.Fatal(err)
			}
			if lacked := p.next.Lacks(&want).Keeps; len(lacked) > 0 || len(p.next.Keeps) != len(want.Keeps) {
				t.Errorf("kept %d versions, want %d; %d are missing", len(p.next.Keeps), len(want.Keeps), len(lacked))
			}
			if warned := strings.Contains(said.String(), "leaves out the oldest"); warned != (c.leftOut > 0) {
				t.Errorf("%d versions are left out, and it says: %s", c.leftOut, &said)
			}
		})
	}
}
