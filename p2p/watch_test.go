package p2p

import (
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	manet "github.com/multiformats/go-multiaddr/net"

	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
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
	testkit.Slow(t)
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
	testkit.Slow(t)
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
	testkit.Slow(t)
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

func TestSilenceOfAPeer(t *testing.T) {
	const slow = 2 * limits.Dead
	for name, c := range map[string]struct {
		unanswered                     time.Duration
		acknowledges, loaded, returned bool
		want                           health
	}{
		"the pong is not due":        {unanswered: limits.Dead / 2, want: alive},
		"its power has failed":       {unanswered: slow, loaded: true, want: dead},
		"it is frozen":               {unanswered: slow, acknowledges: true, want: mute},
		"the network is loaded":      {unanswered: slow, acknowledges: true, loaded: true, want: alive},
		"it was only slow last time": {unanswered: slow, acknowledges: true, returned: true, want: alive},
		"it stays frozen":            {unanswered: slow + limits.Lull, acknowledges: true, returned: true, want: dead},
	} {
		w := &watch{loaded: func() bool { return c.loaded }, acknowledges: func(peer.ID) bool { return c.acknowledges }}
		s, now := newSession(record.PublicKey{1}, member), time.Now()
		s.rtt = time.Millisecond
		s.lastReceived.Store(int64(uptime() - limits.Silent - c.unanswered))
		s.notePing(now.Add(-c.unanswered))
		if c.returned {
			s.pings.returned = now
		}
		if got := w.judge(s, now, 0); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

// gatedWriter passes nothing on while its lock is held.
type gatedWriter struct {
	io.Writer
	gate *sync.RWMutex
}

func (w gatedWriter) Write(b []byte) (int, error) {
	w.gate.RLock()
	defer w.gate.RUnlock()
	return w.Writer.Write(b)
}

// freezable returns an address of an agent at which it seems frozen while the lock is held.
func freezable(t *testing.T, h *agent) (address string, frozen *sync.RWMutex) {
	to := hostPortOf(t, h)
	l, tcp := listener(t)
	frozen = &sync.RWMutex{}
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(gatedWriter{to, frozen}, from)
		_ = to.Close()
	}
	go func() {
		for {
			caller, err := l.Accept()
			if err != nil {
				return
			}
			called, err := tcp.DialContext(t.Context(), "tcp", to)
			if err != nil {
				_ = caller.Close()
				continue
			}
			go pass(called, caller)
			go pass(caller, called)
		}
	}()
	return must(manet.FromNetAddr(l.Addr())).String() + "/p2p/" + h.self.String(), frozen
}

// TestFrozenPeerIsSkippedAndKeepsItsConnection needs real sockets: the kernel says whether the peer takes our packets.
func TestFrozenPeerIsSkippedAndKeepsItsConnection(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	keys, policy := testMembers(t, 2)
	b := start(t, "b", newFake(keys[1], policy), Options{})
	address, frozen := freezable(t, b)
	a := start(t, "a", newFake(keys[0], policy), Options{Listen: []string{}, Bootstrap: []string{address}})
	eventually(t, func() bool {
		s := a.node.sessions.member(b.self)
		return s != nil && s.promptPongs.Load() > 0
	}, "b answers a ping")
	conns := a.node.host.Network().Conns()

	frozen.Lock()
	thaw := sync.OnceFunc(frozen.Unlock)
	defer thaw()
	eventuallyIn(t, limits.Lull, func() bool { return connectedPeers(a) == 0 && len(a.node.LastHeard()) == 1 }, "b counts as gone")
	if running := a.node.Undialled(t.Context()); len(running) > 0 {
		t.Error("a wait for connected hosts would wait for it")
	}
	listed, err := a.node.Peers()[0].DialError, a.node.querier.unreachableError(b.self)
	if !strings.HasPrefix(listed, "no answer in time") || err.Error() != "not connected: no answer in time" {
		t.Errorf("the reason is %q in the list of peers, and %q for a question", listed, err)
	}
	b.publish([]byte("v"), "/meanwhile")
	thaw()
	eventually(t, func() bool { return connectedPeers(a) == 1 && equal(a, b)() }, "b is back")
	if slices.ContainsFunc(conns, network.Conn.IsClosed) {
		t.Error("the connection was closed")
	}
}

func TestSilentPeerIsReportedUnlessManyHaveDoneSo(t *testing.T) {
	for reports, want := range map[int]int{0: 1, enoughReports: 0} {
		w := &watch{loaded: func() bool { return false }, sessions: newSessionTable(), closePeer: func(peer.ID) {},
			acknowledges: func(peer.ID) bool { return false }}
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

func TestG11_PartitionBehindAProxyHasAllPeersPinged(t *testing.T) {
	w := &watch{loaded: func() bool { return false }, sessions: newSessionTable(), acknowledges: func(peer.ID) bool { return true }}
	_, policy := testMembers(t, neighbours+1)
	for _, k := range policy.Keys {
		w.sessions.add(newSession(k, member))
	}
	members, _ := w.ring()
	silent, atRest := members[0], members[neighbours/2]
	silent.rtt = time.Millisecond
	silent.lastReceived.Store(int64(uptime() - limits.Silent - 2*limits.Dead))
	silent.notePing(time.Now().Add(-2 * limits.Dead))
	if muted := w.look(time.Now()); len(muted) != 1 || !atRest.signExpected.Load() {
		t.Errorf("%d peers are mute, and the one at rest is in doubt: %t", len(muted), atRest.signExpected.Load())
	}
}
