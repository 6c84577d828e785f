package p2p

import (
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/record"
	"syncagent/p2p/internal/addrbook"
)

func TestRushTakesManyNewHosts(t *testing.T) {
	for name, c := range map[string]struct {
		members, fresh int
		want           bool
	}{
		"small network": {rushAbove, rushAbove, false},
		"one new host":  {40, 1, false},
		"many":          {40, rushHosts, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			keys, policy := testMembers(t, c.members)
			r := &rush{replica: newFake(keys[0], policy), book: must(addrbook.Open(""))}
			for i, key := range keys {
				if i == c.members-c.fresh {
					time.Sleep(2 * rushWindow)
				}
				must(r.book.SignOwn(libraryKey(key), record.KeyOf(key).PeerID(), nil, nil))
			}
			r.noteMembers()
			if r.lasts() != c.want {
				t.Errorf("%s: want %t", name, c.want)
			}
			time.Sleep(rushLullMost)
			r.noteMembers()
			if r.lasts() {
				t.Errorf("%s: it lasts without a new member", name)
			}
		})
	}
}

// A new host learns of all members at once, and of further ones perhaps only by its next sync.
func TestNewHostStaysInALargeRushUntilItsNextSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := suddenRush(t, 250)
		time.Sleep(r.rest() + maxQuietWait)
		if !r.lasts() {
			t.Error("it has left the rush, and would dial all bootstrap hosts")
		}
	})
}

// Shops behind NAT get no hints during a rush, and many of them no gossip.
func TestRushOfAHundredHostsEndsSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := suddenRush(t, 100)
		if !r.lasts() {
			t.Fatal("no rush")
		}
		time.Sleep(8 * time.Second)
		if r.lasts() {
			t.Error("it still lasts")
		}
	})
}

// suddenRush returns the rush of a host that has just learnt of so many members.
func suddenRush(t *testing.T, members int) *rush {
	keys, policy := testMembers(t, members)
	r := &rush{replica: newFake(keys[0], policy), book: must(addrbook.Open(""))}
	for _, key := range keys[:rushHosts] {
		must(r.book.SignOwn(libraryKey(key), record.KeyOf(key).PeerID(), nil, nil))
	}
	r.noteMembers()
	return r
}

func TestLongRushOutlastsAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys, policy := testMembers(t, 100)
		all := policy.Keys
		r := &rush{replica: newFake(keys[0], policy), book: must(addrbook.Open(""))}
		for _, key := range keys[:rushHosts] { // later addresses do not spread in a rush
			must(r.book.SignOwn(libraryKey(key), record.KeyOf(key).PeerID(), nil, nil))
		}
		for i := range all {
			policy.Keys = all[:i+1]
			r.noteMembers()
			time.Sleep(time.Second / 2)
		}
		time.Sleep(r.rest())
		if !r.lasts() {
			t.Error("a short stall has ended it")
		}
		time.Sleep(rushLullMost - r.rest())
		if r.lasts() {
			t.Error("it does not end")
		}
	})
}
