package dial

import (
	"net"
	"slices"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"syncagent/internal/peeraddr"
	"syncagent/p2p/internal/nethost"
)

// cutOffWorld returns a settled host that has lost its three bootstrap hosts and seven other members.
func cutOffWorld() (w *world, lost []member) {
	w = settledWorld()
	lost = w.members[100:110]
	for i := range lost {
		lost[i].met = 1
	}
	for _, m := range lost[:3] {
		w.bootstrap = append(w.bootstrap, peeraddr.Target{Text: string(m.id) + ":7424", ID: m.id, Addr: m.addrs[0]})
	}
	return w, lost
}

// handshakes returns the attempts under way that are more than a knock.
func (w *world) handshakes() []attempt {
	return slices.DeleteFunc(slices.Clone(w.running), func(a attempt) bool { return a.knocks })
}

func TestG11_CutOfAPartialNetworkEndsWithOneHandshakeAtATime(t *testing.T) {
	w, lost := cutOffWorld()
	w.run(time.Minute)
	if open := len(w.handshakes()); open > 0 || len(w.running) < len(w.bootstrap) {
		t.Errorf("%d attempts in the cut, of which %d would begin a handshake", len(w.running), open)
	}
	w.revive(lost)
	for range 5 * time.Second / step {
		w.run(step)
		if open := len(w.handshakes()); open > 1 {
			t.Fatalf("%d handshakes at a time", open)
		}
	}
	if back := len(w.connected) - links; back < len(w.bootstrap)+lostFew {
		t.Errorf("%d members are connected again", back)
	}
}

func TestSettledHostOfAPartialNetworkSparesAnOverloadedBootstrapHost(t *testing.T) {
	const watched = 20 * time.Minute
	w, lost := cutOffWorld()
	w.bootstrap = w.bootstrap[:1]
	for i := range lost {
		lost[i].met = 0
	}
	w.slow, w.tick = true, time.Second
	w.run(watched)
	if most := 2 * int(watched/(slowRestMost/2)); w.attempts > most || w.attempts < most/4 {
		t.Errorf("%d knocks and dials, want at most %d", w.attempts, most)
	}
}

func TestG11_SlowMemberIsDialledSteadilyByTheSideThatMadeTheConnection(t *testing.T) {
	const watched = 20 * time.Minute
	for _, isCaller := range []bool{false, true} {
		w := settledWorld()
		gateway := &w.members[100]
		gateway.met, w.plan.callers[gateway.id] = 1, isCaller
		w.slow, w.tick = true, time.Second
		w.run(watched)
		if steady := int(watched / (silentFor + redialMax + w.tick)); (w.attempts < steady) != isCaller {
			t.Errorf("it has called: %t; %d attempts", isCaller, w.attempts)
		}
	}
}

func TestG11_FalseAnswersHoldUpNoBootstrapHost(t *testing.T) {
	for _, after := range []time.Duration{10 * time.Second, 2 * time.Minute} {
		w, lost := cutOffWorld()
		w.proxied = map[peer.ID]bool{}
		for i := 200; i < 230; i++ {
			w.members[i].met, w.proxied[w.members[i].id] = 1, true
		}
		w.run(after)
		w.revive(lost[:1])
		w.run(stallSettled + time.Second)
		if !w.connected[lost[0].id] {
			t.Errorf("after %s it is not connected", after)
		}
	}
}

// listeningHost only knows where it listens.
type listeningHost struct {
	host.Host
	at []ma.Multiaddr
}

func (h listeningHost) Network() network.Network { return listeningNetwork{at: h.at} }

type listeningNetwork struct {
	network.Network
	at []ma.Multiaddr
}

func (n listeningNetwork) ListenAddresses() []ma.Multiaddr { return n.at }

func TestKnockFindsAListenerAndNamesARefusal(t *testing.T) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	at, err := manet.FromNetAddr(l.Addr())
	if err != nil {
		t.Fatal(err)
	}
	other := ma.StringCast("/ip4/127.0.0.1/udp/1/quic-v1")
	d, a := &Dialer{}, attempt{ID: "peer", addrs: []ma.Multiaddr{at, other}, ways: tcpAndKnock, knocks: true}
	d.o.Host = listeningHost{at: []ma.Multiaddr{at}}
	if r := d.try(t.Context(), a); r.there {
		t.Error("this host has answered its own knock")
	}
	d.o.Host = listeningHost{}
	if r := d.try(t.Context(), a); !r.there {
		t.Errorf("the listener is not found: %v", r.err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if r := d.try(t.Context(), a); r.there || nethost.Cause(r.err) != "connection refused" {
		t.Errorf("found: %t, %v", r.there, r.err)
	}
}
