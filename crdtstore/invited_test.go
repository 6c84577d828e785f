package crdtstore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"syncagent/internal/record"
)

// inviting makes a policy with an invitation for so many hosts, until 30 days after the clocks of the tests begin.
func (n *testNet) inviting(hosts int, lines ...string) []byte {
	end := time.UnixMilli(1_790_000_000_000).Add(30 * 24 * time.Hour).UTC().Format(time.RFC3339)
	return n.policy([]string{"a", "b", "invitation"}, append(lines, "retired "+record.KeyOf(testKey("invitation")).String()+" "+end,
		"group @all a b", "@all peer", "@all / rw", fmt.Sprintf("invitation /.sys/invite/@all/20d/%d write", hosts))...)
}

// startInvited starts a host that has the key of an invitation, or of none.
func (n *testNet) startInvited(name, invitation string) *node {
	n.t.Helper()
	o := n.options(name)
	disk := newMemKV()
	o.kv, o.chunks, o.Name, o.Invitation = disk, disk.chunks, name, testKey(invitation)
	return n.run(name, o)
}

// invite starts a host that a member admits by an invitation for so many. The others have the same policy.
func (n *testNet) invite(hosts int, by *node, others ...*node) (host *node, policy []byte) {
	n.t.Helper()
	host, policy = n.startInvited("host", "invitation"), n.inviting(hosts)
	for _, nd := range append(others, by) {
		nd.apply(policy)
	}
	if err := by.admit(host); err != nil {
		n.t.Fatal(err)
	}
	return host, policy
}

// admit shows the first block of a host to a member.
func (nd *node) admit(host *node) error {
	nd.t.Helper()
	block, err := host.FirstBlock(context.Background())
	if err != nil {
		nd.t.Fatal(err)
	}
	return nd.Admit(context.Background(), host.self, block)
}

func TestInvitedHostIsMemberEverywhere(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a, b, host := n.start("a", nil), n.start("b", nil), n.startInvited("host", "invitation")
	policy := n.inviting(10)
	a.apply(policy)
	b.apply(policy)
	a.put("/x", "before")
	if err := a.admit(host); err != nil {
		t.Fatal(err)
	}
	host.apply(policy)
	host.pull(a)
	if got := host.tree(); got != "/x=before " {
		t.Errorf("the new host shows %q", got)
	}
	host.put("/y", "by the new host")
	meet(a, b, host)
	for _, nd := range []*node{a, b, host} {
		if got := nd.tree(); got != "/x=before /y=by the new host " {
			t.Errorf("%s shows %q", nd.name, got)
		}
		if nd.Rights().Hash() != a.Rights().Hash() || nd.Stats().ViewDigest != a.Stats().ViewDigest {
			t.Errorf("%s judges by something else than a", nd.name)
		}
		if got := nd.Stats().Withheld; got != 0 {
			t.Errorf("%s lacks %d values that it may not read", nd.name, got)
		}
	}
	disk := b.disk
	b.stop()
	b = n.start("b", disk)
	if !b.Policy().Member(host.self) || b.get("/y") != "by the new host" {
		t.Error("it is a stranger after a restart of b")
	}
}

// restored returns what a host shows that was restored from a backup of another one.
func (n *testNet) restored(of *node) string {
	n.t.Helper()
	t := n.t.(*testing.T)
	dir := t.TempDir()
	if _, err := restoreTo(n, dir, "a", backupOf(t, of, "a")); err != nil {
		t.Fatal(err)
	}
	return n.startOn("a", nil, dir).tree()
}

func TestG1_RestoreHasWhatInvitedHostsWrote(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	policy := n.inviting(10)
	a.apply(policy)
	for i := range 4 {
		host := n.startInvited(fmt.Sprint("host", i), "invitation")
		if err := a.admit(host); err != nil {
			t.Fatal(err)
		}
		host.apply(policy)
		for run := range 3 { // each begins a chain
			host.put(fmt.Sprintf("/%d/%d", i, run), "value")
			disk := host.disk
			host.stop()
			n.clock.advance(time.Millisecond)
			host = n.start(host.name, disk)
		}
		a.pull(host)
	}
	if got := n.restored(a); got != a.tree() || strings.Count(got, "value") != 12 {
		t.Errorf("restored %q, want %q", got, a.tree())
	}
}

func TestG1_InvitedHostThatReplacedItsHistoryIsRestored(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	host, policy := n.invite(10, a)
	host.apply(policy)
	for range 20 {
		host.put("/x", "value")
	}
	n.clock.advance(8 * 24 * time.Hour)
	host.caughtUpNow()
	host.forgetsOld()
	if blocks := host.compact(); blocks > 5 {
		t.Fatalf("%d blocks are left", blocks)
	}
	late := n.start("b", nil)
	late.apply(policy)
	late.pull(host)
	if got := n.restored(late); got != "/x=value " {
		t.Errorf("restored %q", got)
	}
}

func TestG6_RevokedInvitationVoidsWhatCameByIt(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	host, policy := n.invite(10, a)
	host.apply(policy)
	host.put("/x", "1")
	a.pull(host)
	a.apply(n.inviting(10, "revoke "+record.KeyOf(testKey("invitation")).String()))
	if a.Policy().Member(host.self) || a.tree() != "" {
		t.Errorf("member %v, shown %q", a.Policy().Member(host.self), a.tree())
	}
	a.apply(n.inviting(10, "identity host "+host.self.String(), "group @all host"))
	if a.get("/x") != "1" {
		t.Error("an admin named the host, and what it wrote does not count")
	}
}

func TestInvitationsNotTaken(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, invitation string
		hosts            int
		lines            []string
		now, ahead       time.Duration
		want             string
	}{
		{name: "of another key", invitation: "stranger", hosts: 1, want: "it is revoked, or not known here yet"},
		{name: "revoked", hosts: 1, lines: []string{"revoke " + record.KeyOf(testKey("invitation")).String()}, want: "it is revoked, or not known here yet"},
		{name: "full", hosts: 1, want: "all 1 hosts of it are there"},
		{name: "ended", hosts: 2, now: 31 * 24 * time.Hour, want: "it ended on 2026-10-"},
		{name: "ahead", hosts: 2, ahead: 47 * time.Minute, want: "this host's clock is 47m0s ahead; set it"},
		{name: "behind", hosts: 2, ahead: -21 * 24 * time.Hour, want: "this host's clock is 504h0m0s behind; set it"},
		{name: "former", hosts: 2, lines: []string{"former " + record.KeyOf(testKey("former")).String()}, want: "the policy names this host"},
	} {
		t.Run(c.name, func(t *testing.T) {
			net := newTestNet(t, 1)
			a := net.start("a", nil)
			a.apply(net.inviting(c.hosts, c.lines...))
			if c.name == "full" {
				if err := a.admit(net.startInvited("first", "invitation")); err != nil {
					t.Fatal(err)
				}
			}
			net.clock.advance(c.now)
			net.offset = c.ahead
			key := c.invitation
			if key == "" {
				key = "invitation"
			}
			host := net.startInvited(c.name, key)
			err := a.admit(host)
			if !errors.Is(err, ErrInvitation) || !strings.Contains(err.Error(), c.want) || a.Policy().Member(host.self) {
				t.Errorf("%v, want %q", err, c.want)
			}
		})
	}
}

// Two wiped hosts of a fleet may sync with each other before they learn that their invitation has ended.
func TestNewStoreThatIsLeftOutBelievesMembers(t *testing.T) {
	t.Parallel()
	net := newTestNet(t, 1)
	member, policy := net.invite(3, net.start("a", nil))
	member.apply(policy)
	net.clock.advance(15 * 24 * time.Hour)
	if _, err := member.FirstBlock(t.Context()); err != nil {
		t.Fatal(err)
	}
	net.clock.advance(16 * 24 * time.Hour)
	wiped, named := net.startInvited("wiped", "invitation"), net.start("b", nil)
	for _, nd := range []*node{wiped, named} {
		nd.apply(policy)
		nd.CaughtUp(nd.AgentTime())
	}
	if err := wiped.admit(member); err != nil {
		t.Errorf("a host that is left out: %v", err)
	}
	if err := named.admit(member); !errors.Is(err, ErrInvitation) {
		t.Errorf("a member that has synced: %v", err)
	}
	if err := wiped.admit(net.startInvited("late", "invitation")); !errors.Is(err, ErrInvitation) {
		t.Errorf("an admission after the end: %v", err)
	}
}

func TestG10_HostWithoutAPolicyAdmitsNobody(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	if err := n.start("a", nil).admit(n.startInvited("host", "invitation")); !errors.Is(err, ErrInvitation) {
		t.Errorf("got %v, want %v", err, ErrInvitation)
	}
}

func TestG10_OnlyAdmissionsAreTakenOfStrangers(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a, host, other := n.start("a", nil), n.startInvited("host", "invitation"), n.startInvited("other", "invitation")
	policy := n.inviting(10)
	a.apply(policy)
	blocks := a.Stats().Blocks
	foreign, err := other.FirstBlock(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	b := n.start("b", nil)
	b.apply(policy)
	b.put("/x", "1")
	for name, block := range map[string][]byte{
		"nothing": nil, "garbage": []byte("garbage"), "too long": make([]byte, maxFirstBlock+1), "of another host": foreign, "of a member": b.published()[0].Block,
	} {
		if err := a.Admit(context.Background(), host.self, block); err == nil {
			t.Errorf("%s: taken", name)
		}
	}
	if got := a.Stats().Blocks; got != blocks {
		t.Errorf("%d blocks were stored", got-blocks)
	}
}

func TestJoiningHostHasNothingJudgedAgain(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	a.apply(n.inviting(10))
	a.put("/x", "1")
	passes := a.loop.InForce().Generation
	for i := range 3 {
		host := n.startInvited(fmt.Sprint("host", i), "invitation")
		if err := a.admit(host); err != nil {
			t.Fatal(err)
		}
	}
	if got := a.loop.InForce().Generation - passes; got != 0 {
		t.Errorf("all paths were judged again %d times", got)
	}
}

// TestG2_WritesFromBeforeTheAdmission: what an invited host wrote may come before what admits it, over another member.
func TestG2_WritesFromBeforeTheAdmission(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a, b := n.start("a", nil), n.start("b", nil)
	host, policy := n.invite(10, b, a)
	host.apply(policy)
	disk := host.disk
	host.stop()
	later := n.start("host", disk) // it begins another chain
	later.put("/y", "1")
	out := later.published()[0]
	if r, err := a.Ingest(context.Background(), b.self, []record.Parcel{{Block: out.Block, Entries: [][]byte{out.Entries[0].Bytes}}}); err != nil || r.Invalid != nil {
		t.Fatal(err, r.Invalid)
	}
	if got := a.tree(); got != "" {
		t.Fatalf("a shows %q of a stranger", got)
	}
	a.pull(b)
	a.pull(later)
	if got := a.get("/y"); got != "1" {
		t.Errorf("a shows %q", got)
	}
}

// TestG2_SightingBesideAValue: an invited host may put a value into the write in which it says that it lives.
func TestG2_SightingBesideAValue(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a, b := n.start("a", nil), n.start("b", nil)
	host, _ := n.invite(10, b, a)
	e := &record.Entry{Kind: record.KindPut, Path: "/y", Value: []byte("1")}
	w := n.heartbeat(host)
	w.Slots = append(w.Slots, record.Slot{Entry: e.ID(), Tags: n.id.Tags("/y")})
	both := record.Parcel{Block: n.forge(testKey("host"), 1, 1, record.Digest{}, 2, []record.Digest{n.genesisDigest()}, w), Entries: [][]byte{e.Encode()}}
	a.take(both) // before it knows the host
	b.take(both)
	a.pull(b)
	if got, want := a.tree(), b.tree(); got != want || want != "/y=1 " {
		t.Errorf("a shows %q, b shows %q", got, want)
	}
}

func TestOlderPolicyThatRevokesGoesOn(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	o := n.options("a")
	disk := newMemKV()
	o.kv, o.chunks = disk, disk.chunks
	var news atomic.Int32
	o.OnPolicy = func() { news.Add(1) }
	a := n.run("a", o)
	older := n.policy([]string{"a", "b"}, "revoke "+record.KeyOf(testKey("b")).String())
	a.apply(n.policy([]string{"a", "b"}))
	before := news.Load()
	a.apply(older)
	if news.Load() == before {
		t.Error("the others are not told of it")
	}
}

// heartbeat returns the write by which a host says now that it lives.
func (n *testNet) heartbeat(host *node) *record.Write {
	alive := record.Heartbeat(host.self, host.options.Name, n.clock.wall, record.Runs)
	return alive.Write(n.id)
}

func TestHostThatLeftKeepsItsPlace(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name      string
		lines     []string
		connected bool
		free      bool
	}{
		{"gone", nil, false, true},
		{"still connected", nil, true, false},
		{"permanent", []string{"invitation /.sys/invite/permanent write"}, false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			n := newTestNet(t, 1)
			o, disk := n.options("a"), newMemKV()
			o.kv, o.chunks, o.Connected = disk, disk.chunks, func(record.PublicKey) bool { return c.connected }
			a, host, policy := n.run("a", o), n.startInvited("host", "invitation"), n.inviting(1, c.lines...)
			a.apply(policy)
			if err := a.admit(host); err != nil {
				t.Fatal(err)
			}
			host.apply(policy)
			if err := host.Leave(context.Background()); err != nil {
				t.Fatal(err)
			}
			a.learnStop(host)
			if err := a.admit(n.startInvited("next", "invitation")); (err == nil) != c.free {
				t.Errorf("the next host: %v", err)
			}
		})
	}
}
