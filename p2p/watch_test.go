package p2p

import (
	"slices"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/crdtstore/record"
	"syncagent/internal/testslow"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
	"syncagent/test/wire"
)

// resting returns the hosts that are no neighbours of one, by their numbers.
func resting(h *agent, all []*agent) (numbers []int) {
	members, isNeighbour := h.node.watch.ring()
	for i, s := range members {
		if !isNeighbour(i) {
			numbers = append(numbers, slices.IndexFunc(all, func(other *agent) bool { return other.self == s.key }))
		}
	}
	return numbers
}

// cutOff drops all packets between the first host and some others.
func cutOff(t *testing.T, others ...int) {
	t.Helper()
	links := map[wire.Link]bool{}
	for _, other := range others {
		links[wire.Link{From: 0, To: other}] = true
		links[wire.Link{From: other, To: 0}] = true
	}
	simulationOf(t).Set(links, 0)
}

// restingCluster has more hosts than neighbours, and nothing left to say.
func restingCluster(t *testing.T) []*agent {
	t.Helper()
	hs := cluster(t, neighbours+5)
	time.Sleep(2 * syncEvery)
	return hs
}

func TestConnectionsRestAndLast(t *testing.T) {
	testslow.Mark(t)
	virtual(t, func(t *testing.T) {
		hs := restingCluster(t)
		conns := hs[0].node.host.Network().Conns()
		for _, h := range hs {
			if n := len(h.node.host.Network().Conns()); n != len(hs)-1 {
				t.Errorf("%s has %d connections to %d peers", h.name, n, len(hs)-1)
			}
		}
		var longest time.Duration
		for range 2 * limits.Idle / time.Second {
			time.Sleep(time.Second)
			for _, i := range resting(hs[0], hs) {
				longest = max(longest, hs[0].node.sessions.member(hs[i].self).silentFor())
			}
		}
		if longest < 2*syncEvery {
			t.Errorf("no connection was silent for more than %s", longest)
		}
		if slices.ContainsFunc(conns, network.Conn.IsClosed) {
			t.Error("a connection at rest was closed")
		}
	})
}

func TestAllHostsNoticeOneThatIsGone(t *testing.T) {
	testslow.Mark(t)
	virtual(t, func(t *testing.T) {
		hs := restingCluster(t)
		var others []int
		for i := range hs[1:] {
			others = append(others, i+1)
		}
		cutOff(t, others...)
		time.Sleep(15 * time.Second)
		for _, h := range hs[1:] {
			if h.node.Connected(hs[0].self) || hs[0].node.Connected(h.self) || connectedPeers(h) != len(hs)-2 {
				t.Errorf("%s has %d peers, and the host that is cut off %d", h.name, connectedPeers(h), connectedPeers(hs[0]))
			}
		}
	})
}

// TestQuestionFindsADeadConnectionAtRest: `--wait connected` must not wait for it until its timeout.
func TestQuestionFindsADeadConnectionAtRest(t *testing.T) {
	testslow.Mark(t)
	virtual(t, func(t *testing.T) {
		hs := restingCluster(t)
		other := resting(hs[0], hs)[0]
		cutOff(t, other)
		timeout := time.After(10 * time.Second)
		if _, err := hs[0].node.Report(t.Context(), hs[other].self); err == nil {
			t.Error("it answers")
		}
		<-timeout
		if hs[0].node.Connected(hs[other].self) {
			t.Error("it is still connected")
		}
	})
}

// TestSlowPeerIsNotDroppedInALoop needs real sockets: the kernel says whether the peer takes our packets.
func TestSlowPeerIsNotDroppedInALoop(t *testing.T) {
	hs := cluster(t, 2)
	loaded := false
	w := &watch{loaded: func() bool { return loaded }, net: hs[0].node.host.Network(), closePeer: func(peer.ID) {}, dropped: map[peer.ID]time.Time{}}
	now := time.Now()
	unanswered := func(d time.Duration) *session {
		s := newSession(hs[1].self, member)
		s.rtt = time.Millisecond
		s.lastReceived.Store(int64(uptime() - limits.Silent - d))
		s.notePing(now.Add(-d))
		return s
	}
	const slow = 2 * limits.Dead
	if !w.isDead(unanswered(slow), now, 0) {
		t.Fatal("a silent peer is not dropped the first time")
	}
	loaded = true
	eventuallyIn(t, time.Minute, func() bool { return !w.isDead(unanswered(slow), now, 0) }, "it gets more time in a loaded network")
	loaded = false
	w.drop(unanswered(slow), now)
	eventuallyIn(t, time.Minute, func() bool { return !w.isDead(unanswered(slow), now, 0) }, "it gets more time after that")
	if !w.isDead(unanswered(slow+limits.Lull), now, 0) {
		t.Error("a peer that hangs is never dropped")
	}
}

func TestSilentPeerIsReportedUnlessManyHaveDoneSo(t *testing.T) {
	for reports, want := range map[int]int{0: 1, enoughReports: 0} {
		w := &watch{loaded: func() bool { return false }, sessions: newSessionTable(), closePeer: func(peer.ID) {}, dropped: map[peer.ID]time.Time{}}
		_, policy := testMembers(t, neighbours+1)
		for _, k := range policy.Keys {
			w.sessions.add(newSession(k, member))
		}
		members, _ := w.ring()
		silent := members[neighbours/2] // the one that is no neighbour
		silent.lastReceived.Store(int64(uptime() - time.Hour))
		silent.notePing(time.Now().Add(-time.Hour))
		for range reports {
			if err := w.noteSilent(codec.EncodeKeys([]record.PublicKey{silent.key})); err != nil {
				t.Fatal(err)
			}
		}
		w.look(time.Now())
		if got := len(members[0].notes.take()); got != want {
			t.Errorf("after %d reports it sends %d, want %d", reports, got, want)
		}
	}
}
