package dial

import (
	"slices"
	"testing"
	"time"

	ma "github.com/multiformats/go-multiaddr"

	"syncagent/internal/test/testkit"
)

// afterTenMinutes returns a world whose members have not answered for that long, except for the first ones.
func afterTenMinutes(members, live int, p proof) *world {
	w := newWorld(members)
	for i := range w.members[live:] {
		w.members[live+i].proof = p
	}
	w.revive(w.members[:live])
	w.run(10 * time.Minute)
	w.attempts = 0
	return w
}

func TestDialsThatNeverSucceedBecomeRare(t *testing.T) {
	testkit.Slow(t)
	for name, w := range map[string]*world{
		"a shop":                    afterTenMinutes(40, 2, neverMet),
		"a hub whose shops are off": afterTenMinutes(40, 0, metElsewhere),
	} {
		const watched = 15 * time.Minute
		w.run(watched)
		if w.attempts == 0 || w.attempts > int(watched/unprovenGap) {
			t.Errorf("%s: %d attempts", name, w.attempts)
		}
	}
}

func TestG11_SomeMembersNeverRest(t *testing.T) {
	moved := afterTenMinutes(12, 1, neverMet)
	moved.members[1].addrs = []ma.Multiaddr{ma.StringCast("/ip4/192.0.2.2/tcp/7424")}
	for name, w := range map[string]*world{
		"it was reached at this address": afterTenMinutes(12, 1, proven),
		"this host has no other way":     afterTenMinutes(2, 0, neverMet),
		"it has a new address":           moved,
	} {
		w.revive(w.members[1:2])
		w.run(7 * time.Second)
		if !w.connected[w.members[1].id] {
			t.Errorf("%s: not connected", name)
		}
	}
}

func TestQUICIsAddedWhereOnlyTCPIsKnown(t *testing.T) {
	got := missingQUIC([]ma.Multiaddr{
		ma.StringCast("/dns/hub.test/tcp/7000"), ma.StringCast("/ip4/192.0.2.1/tcp/7424"), ma.StringCast("/ip4/192.0.2.1/udp/7425/quic-v1"),
	})
	if !slices.EqualFunc(got, []ma.Multiaddr{ma.StringCast("/dns/hub.test/udp/7000/quic-v1")}, ma.Multiaddr.Equal) {
		t.Error(got)
	}
}
