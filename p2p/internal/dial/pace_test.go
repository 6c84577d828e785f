package dial

import (
	"slices"
	"testing"
	"time"

	"syncagent/internal/peeraddr"
)

func TestAttemptsStayPacedAfterARush(t *testing.T) {
	for name, c := range map[string]struct {
		addresses, connected int
		after                time.Duration
	}{
		"just after it":              {100, 1, time.Second},
		"no connection came of late": {100, connsForGossip, 2 * paceFor},
		"most addresses are missing": {pacedAbove, 1, time.Second},
	} {
		w := newWorld(c.addresses)
		w.plan.others = 100
		for _, m := range w.members[:c.connected] {
			w.connected[m.id] = true
		}
		var p pace
		p.noteRush(w.now.Add(-c.after))
		w.plan.load = p.load(w.now)
		w.run(time.Second)
		if w.attempts == 0 || w.attempts > atOnceAtFirst {
			t.Errorf("%s: %d attempts at once", name, w.attempts)
		}
	}
}

func TestLargeRushLeavesRoomForFewAttempts(t *testing.T) {
	for _, times := range []int{2, 4} {
		w := newWorld(times * connections)
		w.revive(w.members)
		w.plan.rush = true
		w.run(time.Duration(times) * (connsForGossip*rushGap + 2*busyGap))
		if n := len(w.connected); n <= connsForGossip || n > connsForGossip+2 {
			t.Errorf("%d connections among %d members", n, len(w.members))
		}
	}
}

func TestNewHostOfALargeRushWaitsUntilItIsKnown(t *testing.T) {
	w := newWorld(100)
	w.plan.rush = true
	w.connected["bootstrap host"] = true
	w.run(rushGap)
	if w.attempts > 0 {
		t.Errorf("%d attempts, which the members would refuse", w.attempts)
	}
}

func TestG11_LostMemberIsDialledDuringALargeRush(t *testing.T) {
	w := newWorld(250)
	w.revive(w.members)
	w.plan.rush = true
	w.connected["bootstrap host"] = true
	w.members[30].met = 1
	w.run(time.Second)
	if !w.connected[w.members[30].id] || w.attempts != 1 {
		t.Errorf("want one attempt, at the lost member; got %d, and the connections %v", w.attempts, w.connected)
	}
}

func TestG11_HostIsCalmOnlyWhileNobodyFails(t *testing.T) {
	w := newWorld(100)
	w.plan.rush = true
	w.connected["bootstrap host"] = true
	w.run(time.Second)
	if !w.plan.isCalm(1) || w.plan.isCalm(0) {
		t.Error("want it calm with a connection, and only then")
	}
	w.run(w.plan.gapInRush(1))
	for range 3 { // during the attempt, and after it
		if w.plan.isCalm(1) {
			t.Error("calm although a member does not answer")
		}
		w.run(silentFor / 2)
	}
}

func TestOldestMemberIsNotDialledFirst(t *testing.T) {
	w := newWorld(100)
	w.revive(w.members)
	w.plan.rush = true
	w.connected["bootstrap host"] = true
	w.plan.lastPaced = w.now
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
			w.plan.rush = after == 0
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
	w.plan.rush = true
	w.connected["first bootstrap host"] = true
	for want := range 2 {
		if due, _ := w.plan.begin([]peeraddr.Target{target}, w.connected, w.now); len(due) != want {
			t.Errorf("%d attempts with %d connections, want %d", len(due), len(w.connected), want)
		}
		clear(w.connected)
	}
}
