package dial

import (
	"slices"
	"testing"
	"time"

	"syncagent/internal/peeraddr"
)

func TestAttemptsStayPacedAfterARush(t *testing.T) {
	w := newWorld(connections)
	w.connected[w.members[0].id] = true
	var took stopwatch
	took.note(idleTakes, w.now.Add(-time.Hour))
	took.load(true, w.now.Add(-time.Second))
	w.plan.load = took.load(false, w.now)
	w.run(time.Second)
	if w.attempts == 0 || w.attempts > 4 {
		t.Errorf("%d attempts at once", w.attempts)
	}
}

func TestLargeRushLeavesRoomForFewAttempts(t *testing.T) {
	for _, times := range []int{2, 4} {
		w := newWorld(times * connections)
		w.revive(w.members)
		w.connected["bootstrap host"] = true
		w.plan.load.rush = true
		w.run(time.Duration(times) * 7 * rushGap)
		if w.attempts != 3 {
			t.Errorf("%d attempts among %d members", w.attempts, len(w.members))
		}
	}
}

func TestNewHostOfALargeRushWaitsUntilItIsKnown(t *testing.T) {
	w := newWorld(100)
	w.plan.load.rush = true
	w.connected["bootstrap host"] = true
	w.run(rushGap)
	if w.attempts > 0 {
		t.Errorf("%d attempts, which the members would refuse", w.attempts)
	}
}

func TestG11_LostMemberIsDialledDuringALargeRush(t *testing.T) {
	w := newWorld(250)
	w.revive(w.members)
	w.plan.load.rush = true
	w.connected["bootstrap host"] = true
	w.members[30].met = 1
	w.run(time.Second)
	if !w.connected[w.members[30].id] || w.attempts != 1 {
		t.Errorf("want one attempt, at the lost member; got %d, and the connections %v", w.attempts, w.connected)
	}
}

func TestOldestMemberIsNotDialledFirst(t *testing.T) {
	w := newWorld(100)
	w.revive(w.members)
	w.plan.load.rush = true
	w.connected["bootstrap host"] = true
	w.plan.lastQueued = w.now
	all := w.members
	w.members = all[50:51]
	w.run(time.Second)
	w.members = all
	w.run(2 * rushGap)
	if !w.connected[all[0].id] {
		t.Errorf("want the member of the best rank, got %v", w.connected)
	}
}

func TestHostsReachABootstrapHostInTurnAfterARush(t *testing.T) {
	target, err := peeraddr.ParseBootstrap("192.0.2.9:7424")
	if err != nil {
		t.Fatal(err)
	}
	const hosts = 100
	atOnce := 0
	for range hosts {
		w := newWorld(hosts)
		w.plan.setMembers(w.members)
		w.connected[w.members[0].id] = true
		dials := func(after time.Duration) bool {
			w.plan.load.rush = after == 0
			due, _ := w.plan.begin([]peeraddr.Target{target}, w.connected, w.now.Add(after))
			return slices.ContainsFunc(due, func(a attempt) bool { return a.Addr != nil })
		}
		switch {
		case dials(0), dials(time.Second):
			atOnce++
		case !dials(hosts * bootstrapGap):
			t.Fatal("a host does not dial it at all")
		}
	}
	if atOnce > hosts/4 {
		t.Errorf("%d hosts dial it within a second", atOnce)
	}
}

func TestG11_HostThatLosesItsLastConnectionInARushDialsABootstrapHost(t *testing.T) {
	target, err := peeraddr.ParseBootstrap("192.0.2.9:7424")
	if err != nil {
		t.Fatal(err)
	}
	w := newWorld(0)
	w.plan.others = 100
	w.plan.load.rush = true
	w.connected["first bootstrap host"] = true
	for want := range 2 {
		if due, _ := w.plan.begin([]peeraddr.Target{target}, w.connected, w.now); len(due) != want {
			t.Errorf("%d attempts with %d connections, want %d", len(due), len(w.connected), want)
		}
		clear(w.connected)
	}
}
