package crdtstore

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/acl"
	"syncagent/internal/record"
)

// learnStop pulls the last heartbeat of a host that has left. A store judges heartbeats one turn after they have arrived.
func (nd *node) learnStop(host *node) {
	nd.t.Helper()
	nd.pull(host)
	eventually(nd.t, nd.name+": the host has stopped", func() bool {
		g, _ := nd.Policy().Guest(host.self)
		return g.Stopped
	})
}

func TestStoppedHostFreesItsPlaceUntilItStarts(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	host, policy := n.invite(1, a)
	host.apply(policy)
	if err := host.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	host.settle()
	a.learnStop(host)
	if err := a.admit(n.startInvited("next", "invitation")); err != nil || !a.Policy().Member(host.self) {
		t.Errorf("the next host: %v; the stopped one is a member: %v", err, a.Policy().Member(host.self))
	}
	disk := host.disk
	host.stop()
	n.clock.advance(time.Second)
	host = n.start("host", disk)
	eventually(t, "the host says that it runs", func() bool {
		a.pull(host)
		return !a.Policy().Stopped(host.self)
	})
}

// TestG1_InvitedHostKeepsItsName: with another name it would lose what it wrote below {self}. On a new disk it does not know the first one.
func TestG1_InvitedHostKeepsItsName(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	host, policy := n.invite(2, a)
	name := a.Policy().Alias(host.self)
	host.stop()
	n.clock.advance(time.Hour)

	o, disk := n.options("host"), newMemKV()
	o.kv, o.chunks, o.Name, o.Invitation = disk, disk.chunks, "shop", testKey("invitation")
	host = n.run("host", o)
	if _, err := host.FirstBlock(t.Context()); err != nil {
		t.Fatal(err)
	}
	host.apply(policy)
	meet(a, host)
	host.caughtUpNow()
	host.compact()
	late := n.start("b", nil)
	late.apply(policy)
	late.pull(host)
	for _, nd := range []*node{a, host, late} {
		nd.settle()
		if got := nd.Policy().Alias(host.self); got != name || !strings.HasPrefix(got, "host-") {
			t.Errorf("%s calls it %q, want %q", nd.name, got, name)
		}
	}
}

// TestAdmissionAfterTheEnd: a host shows an admission from the time of an invitation that has ended. Only a store that cannot know
// the host believes the date.
func TestAdmissionAfterTheEnd(t *testing.T) {
	t.Parallel()
	const month = 31 * 24 * time.Hour
	for name, c := range map[string]struct {
		member func(n *testNet) *node // lets the month pass
		taken  bool
	}{
		"new disk": {func(n *testNet) *node {
			n.clock.advance(month)
			return n.start("a", nil)
		}, true},
		"was off": {func(n *testNet) *node {
			a := n.start("a", nil)
			a.stop()
			n.clock.advance(month)
			return n.start("a", a.disk)
		}, true},
		"ran all the time": {func(n *testNet) *node {
			a := n.start("a", nil)
			n.clock.advance(month)
			return a
		}, false},
		"new disk that has synced": {func(n *testNet) *node {
			n.clock.advance(month)
			a := n.start("a", nil)
			a.caughtUpNow()
			return a
		}, false},
		"new disk, synced and restarted": {func(n *testNet) *node {
			n.clock.advance(month)
			return syncAndRestart(n.start("a", nil), n)
		}, false},
		"was off, synced and restarted": {func(n *testNet) *node {
			a := n.start("a", nil)
			a.stop()
			n.clock.advance(month)
			return syncAndRestart(n.start("a", a.disk), n)
		}, false},
		"only host, made after the date": {func(n *testNet) *node {
			n.clock.advance(time.Hour)
			a := n.start("a", nil)
			n.clock.advance(month)
			return a
		}, false},
		"new disk with later blocks": {func(n *testNet) *node {
			n.clock.advance(month)
			a, b := n.start("a", nil), n.start("b", nil)
			b.apply(n.inviting(1))
			b.put("/x", "1")
			a.take(record.Parcel{Block: b.published()[0].Block})
			return a
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNet(t, 1)
			host := n.startInvited("host", "invitation")
			if _, err := host.FirstBlock(t.Context()); err != nil {
				t.Fatal(err)
			}
			a := c.member(n)
			a.apply(n.inviting(1))
			if err := a.admit(host); (err == nil) != c.taken || err != nil && !errors.Is(err, ErrInvitation) {
				t.Errorf("%v, want it taken: %v", err, c.taken)
			}
		})
	}
}

func syncAndRestart(a *node, n *testNet) *node {
	a.apply(n.inviting(1))
	a.caughtUpNow()
	if err := a.Leave(n.t.Context()); err != nil {
		n.t.Fatal(err)
	}
	a.stop()
	return n.start(a.name, a.disk)
}

// TestStoppedHostsAreBounded: a thief who says that each host has stopped must not turn an invitation for one host into one for thousands.
func TestStoppedHostsAreBounded(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	a.apply(n.inviting(1))
	invitation, now := a.Policy().File().Invitations()[0], a.AgentTime()
	var seen []record.Sighting
	for stopped := 1; stopped <= stoppedPerPlace; stopped++ {
		host := record.PublicKey{byte(stopped)}
		seen = append(seen, record.Sighting{By: invitation.Key, Host: host, At: record.HLCFromMilli(now.UnixMilli())},
			record.Heartbeat(host, "host", now.UnixMilli()+1, record.Stops))
		p := a.Policy().WithHosts(a.network, seen, acl.Observer{Self: a.self, Now: now})
		if err := a.checkRoom(p, invitation, record.PublicKey{}); (err == nil) != (stopped < stoppedPerPlace) {
			t.Fatalf("with %d stopped hosts: %v", stopped, err)
		}
	}
}

func TestOwnWritesComeLastFirst(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a, b := n.start("a", nil), n.start("b", nil)
	policy := n.inviting(1)
	a.apply(policy)
	b.apply(policy)
	a.put("/first", "1")
	b.put("/foreign", "1")
	a.pull(b)
	a.stop()
	n.clock.advance(time.Second)
	a = n.start("a", a.disk)
	a.put("/second", "1")
	a.put("/third", "1")
	for limit, want := range map[int][]string{2: {"/third", "/second"}, 9: {"/third", "/second", "/first"}} {
		var got []string
		err := a.OwnWrites(t.Context(), func(values []Item) bool {
			got = append(got, values[0].Path)
			return len(got) < limit
		})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%v, %v; want %v", got, err, want)
		}
	}
}
