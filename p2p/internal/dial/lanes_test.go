package dial

import (
	"slices"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/peeraddr"
)

func TestG11_CutOfALargeNetworkEndsWithFewHandshakes(t *testing.T) {
	w := newWorld(connections)
	for i := range w.members {
		w.members[i].met = 1
		if i%2 == 0 {
			w.connected[w.members[i].id] = true
		}
	}
	w.run(5 * time.Minute)
	if n := len(w.running); n == 0 || n > 4 {
		t.Errorf("%d attempts are open when the cut ends", n)
	}
	w.revive(w.members)
	w.run(10 * time.Second)
	if len(w.connected) != connections {
		t.Errorf("%d connections after it", len(w.connected))
	}
}

// Only the gateways of two sites reach each other. After a restart, the others of the far site count as met, too.
func TestG11_GatewayIsFoundAmongUnreachableMembers(t *testing.T) {
	for extra := range 20 {
		w := newWorld(connections)
		for i := range w.members {
			w.members[i].met = uint64(1 + i)
		}
		w.revive(w.members[:connections/2])
		w.run(time.Minute + time.Duration(extra)*time.Second)
		gateway := w.members[connections-1].id
		w.live[gateway] = true
		w.run(7 * time.Second)
		if !w.connected[gateway] {
			t.Errorf("not connected after a cut of %d s", 60+extra)
		}
	}
}

func TestDeadMembersDoNotHoldUpANewOne(t *testing.T) {
	w := newWorld(connections)
	all, newest := w.members, w.members[connections-1]
	w.revive(all[:connsForLanes])
	w.members = all[:connections-1]
	w.run(5 * time.Minute)
	w.members = all
	w.live[newest.id] = true
	w.run(time.Second)
	if !w.connected[newest.id] {
		t.Error("it is not connected")
	}
}

func TestBusyNetworkPutsOffConnectionsOnlyIfItIsPartial(t *testing.T) {
	for members, putsOff := range map[int]bool{connections: false, 100: true} {
		w := newWorld(members)
		w.revive(w.members)
		var p pace
		p.note(busyFrom, w.now)
		w.plan.load = p.load(w.now.Add(paceFor))
		w.run(2 * busyGap)
		if n := len(w.connected); n <= connsWhenBusy || (n < connections/2) != putsOff {
			t.Errorf("%d members: %d connections", members, n)
		}
		w.plan.load = p.load(w.now.Add(busyFor))
		w.run(10 * time.Second)
		if len(w.connected) != connections {
			t.Errorf("%d members: %d connections after the busy time", members, len(w.connected))
		}
	}
}

func TestEndOfACutLeavesOlderFailures(t *testing.T) {
	cut := time.Now()
	d := &Dialer{failures: map[peer.ID]failure{
		"answers":    {"no answer", cut},
		"same site":  {"no answer", cut.Add(-silentFor)},
		"firewalled": {"no answer", cut.Add(-time.Hour)},
	}}
	d.forgetOutage("answers")
	if d.Failure("same site") != "" || d.Failure("firewalled") == "" {
		t.Errorf("failures: %v", d.failures)
	}
}

func TestBusyNetworkSparesFurtherBootstrapHosts(t *testing.T) {
	target, err := peeraddr.ParseBootstrap("192.0.2.9:7424")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ busy, connected, want bool }{{true, true, false}, {true, false, true}, {false, true, true}} {
		w := newWorld(connections)
		w.plan.setMembers(w.members)
		w.plan.load = load{gap: time.Second, busy: c.busy}
		if c.connected {
			w.connected[w.members[0].id] = true
		}
		due, _ := w.plan.begin([]peeraddr.Target{target}, w.connected, w.now)
		if dialled := slices.ContainsFunc(due, func(a attempt) bool { return a.Addr != nil }); dialled != c.want {
			t.Errorf("%+v: dialled is %t", c, dialled)
		}
	}
}
