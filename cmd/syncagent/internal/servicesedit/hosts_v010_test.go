package servicesedit

import (
	"testing"

	"syncagent/sync/spec"
)

func TestWhatHostsOfV010WouldGetWrong(t *testing.T) {
	for _, c := range []struct {
		entry  spec.Registration
		tooNew bool
	}{
		{spec.Registration{Path: "/a/{self}", Text: `{"user": "DOMAIN\{self}"}`}, false},
		{spec.Registration{Path: "/a/{self}", Text: `/users/\{id}`}, true},
		{spec.Registration{Path: `/a/\{id}/{self}`}, true},
		{spec.Registration{Path: "/a/{self}", ProbeSelectsRole: true}, true},
	} {
		if fault, _ := tooNewForV010([]spec.Registration{c.entry}); (fault != "") != c.tooNew {
			t.Errorf("%+v: got the fault %q", c.entry, fault)
		}
	}
}
