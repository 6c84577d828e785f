package p2p

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	envelope "github.com/libp2p/go-libp2p/core/record"
	"github.com/libp2p/go-libp2p/core/sec"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
	"github.com/quic-go/quic-go"
	"golang.org/x/sys/unix"

	"syncagent/internal/peeraddr"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/p2p/internal/addrbook"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/internal/nethost"
)

func TestRedialAfterRestart(t *testing.T) {
	virtual(t, func(t *testing.T) {
		ka, kb := testKey(t), testKey(t)
		policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb)}}
		a := start(t, "a", newFake(ka, policy), Options{})
		b := start(t, "b", newFake(kb, policy), Options{Bootstrap: a.node.Addrs()})
		eventually(t, func() bool { return connectedPeers(a) == 1 && connectedPeers(b) == 1 }, "a and b connect")
		a.stop()
		eventually(t, func() bool { return connectedPeers(b) == 0 }, "b sees that a is gone")
		b.publish([]byte("v"), "/meanwhile")
		eventually(t, func() bool { return b.node.Peers()[0].DialError != "" }, "b tries in vain")
		a = start(t, "a", a.fakeReplica, a.o)
		eventually(t, equal(a, b), "b dials a again")
	})
}

func TestKnownPeersAreRemembered(t *testing.T) {
	file := filepath.Join(t.TempDir(), "peers.json")
	ka, kb := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb)}}
	a := start(t, "a", newFake(ka, policy), Options{})
	b := start(t, "b", newFake(kb, policy), Options{Bootstrap: a.node.Addrs(), PeersFile: file})
	eventually(t, func() bool { _, ok := b.node.book.Get(a.self.PeerID()); return ok }, "b learns a's address")
	b.stop()
	b = start(t, "b", newFake(kb, policy), Options{PeersFile: file})
	eventually(t, func() bool { return connectedPeers(b) == 1 }, "b dials a from memory")
}

// TestKnownPeersAreSavedAtOnce: agents that are killed soon after they met need no bootstrap peer.
func TestKnownPeersAreSavedAtOnce(t *testing.T) {
	virtual(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "peers.json")
		saved := func(id peer.ID) bool {
			book, err := addrbook.Open(file)
			if err != nil {
				return false
			}
			_, ok := book.Get(id)
			return ok
		}
		ka, kb := testKey(t), testKey(t)
		policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb)}}
		a := start(t, "a", newFake(ka, policy), Options{PeersFile: file})
		eventually(t, func() bool { return saved(a.self.PeerID()) }, "a saves what it knows, and would again after ten seconds")
		b := start(t, "b", newFake(kb, policy), Options{Bootstrap: a.node.Addrs()})
		eventually(t, func() bool { _, ok := a.node.book.Get(b.self.PeerID()); return ok }, "a learns b's address")
		eventuallyIn(t, 5*time.Second, func() bool { return saved(b.self.PeerID()) }, "a saves it")
	})
}

func TestAddressesTravel(t *testing.T) {
	// The other two know only the first one, which dials nobody. They must find each other.
	hs := cluster(t, 3)
	eventually(t, func() bool {
		return hs[1].node.host.Network().Connectedness(hs[2].self.PeerID()) == network.Connected
	}, "n1 and n2 find each other")
}

// TestNewAddressesAreTold holds that members hear of a new address while nothing else happens, from its owner and from others.
func TestNewAddressesAreTold(t *testing.T) {
	hs := cluster(t, 3)
	moved := ma.StringCast("/ip4/192.0.2.7/tcp/7424")
	first := map[*agent][]byte{}
	for _, h := range hs {
		r, _ := h.node.book.Get(h.self.PeerID())
		first[h] = r.Signed
	}
	known := func(by, of *agent) bool { // or a still later record: an owner that gets this one back signs its real addresses again
		r, ok := by.node.book.Get(of.self.PeerID())
		return ok && !bytes.Equal(r.Signed, first[of])
	}
	sign := func(of *agent) []byte {
		b, err := addrbook.Open("")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := b.SignOwn(libraryKey(of.key), of.self.PeerID(), []ma.Multiaddr{moved}, nil); err != nil {
			t.Fatal(err)
		}
		r, _ := b.Get(of.self.PeerID())
		return r.Signed
	}
	hs[1].node.addrs.forwardRecord(sign(hs[1]), hs[1].self.PeerID())
	eventually(t, func() bool { return known(hs[0], hs[1]) && known(hs[2], hs[1]) }, "the owner tells all")
	if err := hs[0].node.addrs.noteRecords(hs[2].self.PeerID(), codec.EncodeRecords([][]byte{sign(hs[2])})); err != nil {
		t.Fatal(err)
	}
	eventually(t, func() bool { return known(hs[1], hs[2]) }, "a member sends on what the owner told")
}

// TestSilentTCPAddressesLeaveRoomForQUIC holds that a host with many IP addresses is reached at once where only UDP passes.
func TestSilentTCPAddressesLeaveRoomForQUIC(t *testing.T) {
	t.Parallel()
	ka, kb := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb)}}
	a := start(t, "a", newFake(ka, policy), Options{Listen: []string{"/ip4/127.0.0.1/udp/0/quic-v1"}})
	b := start(t, "b", newFake(kb, policy), Options{})
	addrs := a.node.addrs.own()
	for range peeraddr.MaxPerPeer / 2 {
		l, err := net.Listen("tcp", "127.0.0.1:0") // it takes connections and says nothing
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close() //nolint:errcheck // nothing was sent
		silent, err := manet.FromNetAddr(l.Addr())
		if err != nil {
			t.Fatal(err)
		}
		addrs = append(addrs, silent)
	}
	eventually(t, func() bool {
		return b.node.gate.role(a.self.PeerID()) == member && a.node.gate.role(b.self.PeerID()) == member
	}, "both run")
	if err := b.node.dialer.Connect(t.Context(), a.self.PeerID(), addrs); err != nil {
		t.Error(err)
	}
}

// TestNameOfAllHosts holds that a bootstrap name that leads to this agent, too, leads to the others.
func TestNameOfAllHosts(t *testing.T) {
	ka, kb := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb)}}
	a := start(t, "a", newFake(ka, policy), Options{Listen: []string{"/ip4/127.0.0.2/tcp/0"}})
	_, port, err := net.SplitHostPort(hostPortOf(t, a))
	if err != nil {
		t.Fatal(err)
	}
	b := start(t, "b", newFake(kb, policy), Options{Listen: []string{"/ip4/127.0.0.3/tcp/" + port}})
	b.node.dialer.Lookup = func(context.Context, string, string) ([]net.IP, error) {
		return []net.IP{net.IPv4(127, 0, 0, 3), net.IPv4(127, 0, 0, 4), net.IPv4(127, 0, 0, 2)}, nil
	}
	for range 8 { // the order is random
		eventually(t, func() bool { // a refuses a connection while it has not yet closed the last eight
			id, _, err := b.node.dialer.FindPeer(t.Context(), ma.StringCast("/dns/all.test/tcp/"+port))
			if err == nil && id != a.self.PeerID() {
				t.Fatalf("found %v", id)
			}
			return err == nil
		}, "a is found")
	}
	a.stop()
	if id, _, err := b.node.dialer.FindPeer(t.Context(), ma.StringCast("/dns/all.test/tcp/"+port)); id != b.self.PeerID() || err == nil {
		t.Errorf("alone it found %v, %v", id, err)
	}
}

// TestPeersSayWhyOneCannotBeReached: Peers and Follow say in one line why a peer cannot be reached, until it can.
func TestPeersSayWhyOneCannotBeReached(t *testing.T) {
	ka, kb := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb)}}
	a := start(t, "a", newFake(ka, policy), Options{Listen: []string{"/ip4/127.0.0.1/tcp/0"}}) // by QUIC it would take 5 s
	b := start(t, "b", newFake(kb, policy), Options{Bootstrap: a.node.Addrs()})
	eventually(t, func() bool { return connectedPeers(b) == 1 }, "b connects")
	fault := func() string { return b.node.Peers()[0].DialError }
	if f := fault(); f != "" {
		t.Errorf("connected: %q", f)
	}
	a.stop()
	eventually(t, func() bool { return fault() != "" }, "the fault is told")
	if f := fault(); strings.Contains(f, "\n") || len(f) > 200 {
		t.Errorf("%q", f)
	}
	eventually(t, func() bool { // an attempt that just reached a before it ended takes the fault back
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		_, err := b.node.Follow(ctx, a.self, nil, progress.StageStored)
		return err != nil && strings.Contains(err.Error(), "not connected: ")
	}, "a follower gets the fault, too")
}

// TestDialCauseIsPlain: the long texts of the library do not hide why a host is away.
func TestDialCauseIsPlain(t *testing.T) {
	other := record.KeyOf(testKey(t)).PeerID()
	for want, causes := range map[string][]swarm.TransportError{
		unix.ENETUNREACH.Error(): {
			{Cause: &quic.TransportError{ErrorCode: quic.InternalError, ErrorMessage: "write udp4 0.0.0.0:7424->192.0.2.1:7424: sendmsg: network is unreachable"}},
			{Cause: &net.OpError{Op: "dial", Err: unix.ENETUNREACH}}},
		"another host has its address now: " + other.String(): {{Cause: fmt.Errorf("handshake: %w", sec.ErrPeerIDMismatch{Actual: other})}},
		"this host has its address now":                       {{Cause: swarm.ErrDialToSelf}},
		unix.ECONNREFUSED.Error():                             {{Cause: swarm.ErrDialToSelf}, {Cause: unix.ECONNREFUSED}},
	} {
		if got := nethost.Cause(&swarm.DialError{DialErrors: causes}); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// TestDeadMembersHoldUpNoLiveOne: most members are off, and each attempt at one of them takes as long as it may. Two that are
// up find each other.
func TestDeadMembersHoldUpNoLiveOne(t *testing.T) {
	virtual(t, func(t *testing.T) {
		dead := ma.StringCast("/ip4/192.0.2.1/tcp/7424") // it takes no connections and refuses none
		ka, kb := testKey(t), testKey(t)
		policy := &fakePolicy{Number: 1}
		keys := make([]ed25519.PrivateKey, 40)
		for i := range keys {
			keys[i] = testKey(t)
			policy.Keys = append(policy.Keys, record.KeyOf(keys[i]))
		}
		policy.Keys = append(policy.Keys, record.KeyOf(ka), record.KeyOf(kb)) // after the dead ones
		b := start(t, "b", newFake(kb, policy), Options{})
		file := filepath.Join(t.TempDir(), "peers.json")
		book, err := addrbook.Open(file)
		if err != nil {
			t.Fatal(err)
		}
		know := func(key ed25519.PrivateKey, addrs []ma.Multiaddr) {
			t.Helper()
			if _, err := book.SignOwn(libraryKey(key), record.KeyOf(key).PeerID(), addrs, nil); err != nil {
				t.Fatal(err)
			}
		}
		know(kb, b.node.addrs.own())
		for _, key := range keys {
			know(key, []ma.Multiaddr{dead})
		}
		if err := book.Save(); err != nil {
			t.Fatal(err)
		}
		a := start(t, "a", newFake(ka, policy), Options{PeersFile: file, Connections: 4})
		eventually(t, func() bool { return connectedPeers(a) == 1 }, "the two that are up find each other")
	})
}

// TestUnspecifiedBootstrapAddressIsThisHost: libp2p dials no such address, so it is given the one that answered.
func TestUnspecifiedBootstrapAddressIsThisHost(t *testing.T) {
	keys, policy := testMembers(t, 2)
	a := start(t, "a", newFake(keys[0], policy), Options{})
	b := start(t, "b", newFake(keys[1], policy), Options{Bootstrap: []string{strings.Replace(hostPortOf(t, a), "127.0.0.1", "0.0.0.0", 1)}})
	eventually(t, func() bool { return connectedPeers(b) == 1 }, "b connects")
}

// TestAddressesSignedByAClockAheadAreReplaced: a host once signed its addresses with a clock that was ahead, and has lost its book.
func TestAddressesSignedByAClockAheadAreReplaced(t *testing.T) {
	keys, policy := testMembers(t, 2)
	id := record.KeyOf(keys[1]).PeerID()
	ahead := &peer.PeerRecord{PeerID: id, Addrs: []ma.Multiaddr{ma.StringCast("/ip4/127.0.0.1/tcp/0")}, Seq: uint64(time.Now().AddDate(1, 0, 0).UnixNano())}
	a := start(t, "a", newFake(keys[0], policy), Options{})
	_, old, err := a.node.book.Verify(must(must(envelope.Seal(ahead, libraryKey(keys[1]))).Marshal()))
	if err != nil || !a.node.book.Keep(id, old) {
		t.Fatal("the old record is not kept: ", err)
	}
	b := start(t, "b", newFake(keys[1], policy), Options{Bootstrap: a.node.Addrs()})
	eventually(t, func() bool {
		r, _ := a.node.book.Get(id)
		return slices.ContainsFunc(r.Addrs, b.node.addrs.own()[0].Equal)
	}, "a learns where b is")
}
