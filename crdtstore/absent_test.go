package crdtstore

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"syncagent/internal/record"
)

func TestInvitedHostThatIsAwayIsRetired(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a, host, gone := n.start("a", nil), n.startInvited("host", "invitation"), n.startInvited("gone", "invitation")
	policy := n.inviting(2)
	a.apply(policy)
	for _, nd := range []*node{host, gone} {
		if err := a.admit(nd); err != nil {
			t.Fatal(err)
		}
		nd.apply(policy)
	}
	for range 21 {
		n.clock.advance(24 * time.Hour)
		if err := host.publishHeartbeat(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
	a.pull(host)
	eventually(t, "the retirement", func() bool {
		a.settle() // makes a turn
		return !a.Policy().Member(gone.self)
	})
	if !a.Policy().Member(host.self) {
		t.Error("the host that lives was retired")
	}
	if blocks := host.Stats().Blocks; blocks > 26 {
		t.Errorf("%d blocks for 21 days", blocks)
	}
	next := n.startInvited("next", "invitation")
	if err := a.admit(next); err != nil {
		t.Errorf("the place of the retired host is not free: %v", err)
	}
}

// TestInvitedHostReturnsFromALongCut: its agent ran all the time, and takes the host for a member.
func TestInvitedHostReturnsFromALongCut(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	host, policy := n.invite(2, a)
	host.apply(policy)
	n.clock.advance(21 * 24 * time.Hour)
	eventually(t, "the retirement", func() bool {
		a.settle()
		return !a.Policy().Member(host.self)
	})
	if absent := a.Policy().Absent(); !slices.Equal(absent, []record.PublicKey{host.self}) {
		t.Errorf("absent: %v", absent)
	}
	if err := a.admit(host); err != nil {
		t.Error(err)
	}
}

// TestInvitedHostWhoseClockWasAhead: at its first start, until the time service set it.
func TestInvitedHostWhoseClockWasAhead(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	a.apply(n.inviting(2))
	for ahead, name := range map[time.Duration]string{2 * time.Hour: "zone", 10 * 365 * 24 * time.Hour: "years"} {
		n.offset = ahead
		host := n.startInvited(name, "invitation")
		if err := a.admit(host); !errors.Is(err, ErrInvitation) {
			t.Errorf("%s ahead: %v", ahead, err)
		}
		host.clock.setOffset(0)
		n.clock.advance(time.Second)
		host.settle()
		if err := a.admit(host); err != nil {
			t.Errorf("%s ahead before: %v", ahead, err)
		}
	}
}

// TestKeptHeartbeatReplacesNoAdmission: a policy may name any version to keep.
func TestKeptHeartbeatReplacesNoAdmission(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	host, _ := n.invite(2, a)
	host.apply(n.inviting(2))
	n.clock.advance(5 * 24 * time.Hour)
	heartbeat := record.Version{HLC: n.heartbeat(host).HLC, Write: n.heartbeat(host).ID()}
	if err := host.publishHeartbeat(t.Context()); err != nil {
		t.Fatal(err)
	}
	a.pull(host)
	policy := n.inviting(2, "keep "+heartbeat.String())
	a.apply(policy)
	host.apply(policy)
	host.caughtUpNow()
	host.compact()
	a.pull(host)
	a.compact()
	for _, nd := range []*node{a, host} {
		disk := nd.disk
		nd.stop()
		nd = n.start(nd.name, disk)
		if !nd.Policy().Member(host.self) {
			t.Errorf("%s does not know the host any more", nd.name)
		}
	}
}

// TestHeartbeatsAreReplaced: of a host that lives for long, only the last one is kept, and its admission.
func TestHeartbeatsAreReplaced(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	host, policy := n.invite(2, a)
	host.apply(policy)
	for range 20 {
		n.clock.advance(5 * 24 * time.Hour)
		if err := host.publishHeartbeat(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	host.caughtUpNow()
	if blocks := host.compact(); blocks > 4 {
		t.Errorf("%d blocks are left", blocks)
	}
	late := n.start("b", nil)
	late.apply(policy)
	late.pull(host)
	if !late.Policy().Member(host.self) {
		t.Error("the host is none for those that come later")
	}
}

// TestG1_InvitedHostThatWasOffForLong: it may be the last one that has a value. An agent that runs through a cut is no different.
func TestG1_InvitedHostThatWasOffForLong(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a, host := n.start("a", nil), n.startInvited("host", "invitation")
	policy := n.inviting(2)
	a.apply(policy)
	a.put("/x", "1")
	if err := a.admit(host); err != nil {
		t.Fatal(err)
	}
	host.apply(policy)
	host.pull(a)
	disk := host.disk
	host.stop()
	n.clock.advance(31 * 24 * time.Hour) // the invitation has ended, too
	host = n.start("host", disk)
	host.settle()
	host.put("/y", "2")
	if got := host.tree(); got != "/x=1 /y=2 " {
		t.Errorf("it shows %q", got)
	}
}

// TestHostsThatSleptTogether: all were off for longer than each of them may be away. They get an hour to show up.
func TestHostsThatSleptTogether(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	host, _ := n.invite(2, a)
	disk := a.disk
	a.stop()
	n.clock.advance(31 * 24 * time.Hour)
	for start, off := range []time.Duration{0, time.Minute, 3 * time.Hour} {
		n.clock.advance(off)
		a = n.start("a", disk)
		if !a.Policy().Member(host.self) {
			t.Errorf("a host that slept takes the others for gone at start %d", start+1)
		}
		a.stop()
	}
	a = n.start("a", disk)
	eventually(t, "the retirement of a host that does not show up", func() bool {
		n.clock.advance(30 * time.Minute)
		a.settle()
		return !a.Policy().Member(host.self)
	})
}
