package nethost

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/p2p/transport/quicreuse"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
)

// listenForQUIC returns the address of a new host on loopback.
func listenForQUIC(t *testing.T, options ...quicreuse.Option) netip.AddrPort {
	t.Helper()
	key, _, err := crypto.GenerateEd25519Key(nil)
	if err != nil {
		t.Fatal(err)
	}
	h, err := New(key, nil, "test", nil, TCP{}, options, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { h.Close() })
	if err := h.Network().Listen(ma.StringCast("/ip4/127.0.0.1/udp/0/quic-v1")); err != nil {
		t.Fatal(err)
	}
	at, err := manet.ToNetAddr(h.Network().ListenAddresses()[0][:2])
	if err != nil {
		t.Fatal(err)
	}
	return netip.MustParseAddrPort(at.String())
}

func TestG11_HostAnswersAKnock(t *testing.T) {
	t.Parallel()
	peer := listenForQUIC(t)
	listening := &Knocker{}
	listenForQUIC(t, listening.Option())
	for name, k := range map[string]*Knocker{"that listens": listening, "without a socket": {}} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		if !k.Knock(ctx, []netip.AddrPort{peer}) {
			t.Errorf("a host %s got no answer", name)
		}
		cancel()
	}
}

func TestKnockIsSmallAndComesFromThePortOfQUIC(t *testing.T) {
	t.Parallel()
	silent, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	k := &Knocker{}
	own := listenForQUIC(t, k.Option())
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	answered := make(chan bool, 1)
	go func() {
		answered <- k.Knock(ctx, []netip.AddrPort{netip.MustParseAddrPort(silent.LocalAddr().String())})
	}()
	size, from, err := silent.ReadFromUDPAddrPort(make([]byte, 2000))
	if err != nil || size > 50 || from != own {
		t.Errorf("%d bytes from %s, not %s: %v", size, from, own, err)
	}
	cancel()
	if <-answered {
		t.Error("silence counts as an answer")
	}
}
