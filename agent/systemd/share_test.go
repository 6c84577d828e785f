//go:build linux && !client

package systemd

import (
	"slices"
	"testing"
)

func TestReaderGainsNobodyElseARight(t *testing.T) {
	owner, others := accessEntry{tagOwner, 6, noID}, accessEntry{tagOthers, 0, noID}
	agent, mask := accessEntry{tagUser, mayRead, 500}, accessEntry{tagMask, mayRead, noID}
	group := func(rights uint16) accessEntry { return accessEntry{tagOwningGroup, rights, noID} }
	for name, c := range map[string]struct{ before, want accessList }{
		"private":             {listOfMode(0o600), accessList{owner, agent, group(0), mask, others}},
		"shared with a group": {listOfMode(0o660), accessList{owner, agent, group(6), {tagMask, 6, noID}, others}},
		"closed by chmod": {
			accessList{owner, agent, {tagUser, 6, 1000}, group(4), {tagMask, 0, noID}, others},
			accessList{owner, agent, {tagUser, 0, 1000}, group(0), mask, others},
		},
		"another reader": {
			accessList{owner, {tagUser, 4, 7}, group(0), mask, others},
			accessList{owner, {tagUser, 4, 7}, agent, group(0), mask, others},
		},
	} {
		if got := parseList(c.before.withReader(500).encode()); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
