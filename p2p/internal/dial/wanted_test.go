package dial

import (
	"maps"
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
	if n := len(w.running); n == 0 || n > 7 {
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
	w.revive(all[:settledFrom])
	w.members = all[:connections-1]
	w.run(5 * time.Minute)
	w.members = all
	w.live[newest.id] = true
	w.run(stallSettled + time.Second)
	if !w.connected[newest.id] {
		t.Error("it is not connected")
	}
}

// settledWorld is a partial network in which the host has its links, and no other member answers.
func settledWorld() *world {
	w := newWorld(250)
	w.revive(w.members[:links])
	w.run(time.Second)
	w.attempts = 0
	return w
}

func TestG11_LostGatewayIsDialledForAnHour(t *testing.T) {
	w := settledWorld()
	for i := range w.members[links:] { // most were connected once, and are dead
		w.members[links+i].met = 1
	}
	gateway := &w.members[200]
	gateway.met = 2
	w.tick = time.Second
	w.run(time.Hour)
	w.tick = step
	w.live[gateway.id] = true
	w.run(7 * time.Second)
	if !w.connected[gateway.id] {
		t.Error("it is not connected")
	}
}

func TestG11_MemberIsDialledAgainWhenItsWitnessIsGone(t *testing.T) {
	for name, lose := range map[string]func(w *world){
		"it does not answer": func(w *world) { delete(w.live, w.members[0].id) },
		"it is no member":    func(w *world) { w.members = w.members[1:] },
	} {
		w := settledWorld()
		witness, parted := w.members[0].id, w.members[200].id
		w.members[200].met, w.members[200].witness = 1, witness
		w.live[parted] = true
		w.run(time.Minute)
		if w.attempts > 0 {
			t.Fatal("a connection that was given up is made again")
		}
		delete(w.connected, witness)
		w.connected[w.members[100].id] = true // so that no stand-in is needed
		lose(w)
		w.run(silentFor + 2*time.Second)
		if !w.connected[parted] {
			t.Errorf("%s: not connected", name)
		}
	}
}

func TestMembersOfABookFileAreNotAllLost(t *testing.T) {
	w := newWorld(250)
	for i := range w.members {
		w.members[i].met, w.members[i].proof = uint64(1+i), neverMet
	}
	w.revive(w.members)
	w.run(time.Minute)
	if len(w.connected) != links {
		t.Errorf("%d connections", len(w.connected))
	}
}

func TestFailureOfAMemberThatIsNoLongerDialledIsForgotten(t *testing.T) {
	p := newWorld(0).plan
	p.others = 250
	p.state("link", time.Now(), 0)
	p.state("asked once", time.Now().Add(-2*staleAfter), 0)
	d := &Dialer{failures: map[peer.ID]failure{"link": {cause: "no answer"}, "asked once": {cause: "no answer"}}}
	d.forgetStale(p)
	if d.Failure("link") == "" || d.Failure("asked once") != "" {
		t.Errorf("failures: %v", d.failures)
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

func TestEachAttemptHasTheReasonOfItsRow(t *testing.T) {
	p := newPlan(connections, links, func(peer.ID) time.Time { return time.Time{} })
	p.others = 250
	p.members = []member{{id: "needed", needed: true, isLink: true}, {id: "link", isLink: true}, {id: "other"}}
	want := map[peer.ID]reason{"hub": asBootstrap, "needed": asNeeded, "link": asLink, "other": asStandIn}
	for i := range lostFew + 1 {
		id := peer.ID(rune('a' + i))
		p.members = append(p.members, member{id: id, met: 1, proof: proven})
		p.state(string(id), time.Now(), 0).fails = 1 // so it leaves room for a stand-in
		want[id] = asLostLast
		if i == lostFew {
			want[id] = asLost
		}
	}
	got := map[peer.ID]reason{}
	for _, a := range p.wanted([]peeraddr.Target{{ID: "hub", Text: "hub:7424"}}, nil, time.Now()) {
		got[a.ID] = a.why
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
