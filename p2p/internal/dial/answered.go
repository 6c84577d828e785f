package dial

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"syncagent/internal/peeraddr"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/nethost"
)

// Bootstrap addresses and announced ones usually name TCP only, and behind NAT the peer's record has no other way to that place. If a
// firewall or a proxy takes the connection and passes nothing on, the handshake hangs. QUIC then joins the dial, at the same port.

const hangsAfter = 10 * time.Second // a dial that nobody takes has failed by then, and one over a slow line has connected

// ConnectAt dials a peer at the address at which it has just answered a handshake. That address may be a load balancer.
func (d *Dialer) ConnectAt(ctx context.Context, id peer.ID, at ma.Multiaddr) error {
	nethost.NoteAnswer(d.o.Host, id, at)
	return d.Connect(ctx, id, []ma.Multiaddr{at})
}

// orByQUIC calls dial. If that hangs, it also dials QUIC wherever the addresses have only TCP.
func (d *Dialer) orByQUIC(ctx context.Context, id peer.ID, addrs []ma.Multiaddr, dial func() error) error {
	more := d.moreQUIC(addrs)
	if len(more) == 0 {
		return dial()
	}
	hanging, returned := context.WithCancel(ctx)
	var byQUIC sync.WaitGroup
	byQUIC.Go(func() {
		if pause.For(hanging, hangsAfter) && !d.isConnected(id) {
			_ = d.Connect(ctx, id, more) // the error of TCP says more
		}
	})
	err := dial()
	returned()
	byQUIC.Wait()
	if d.isConnected(id) {
		return nil
	}
	return err
}

// moreQUIC is missingQUIC, except in a network in memory, which must not get a real socket.
func (d *Dialer) moreQUIC(addrs []ma.Multiaddr) []ma.Multiaddr {
	if d.o.TCP.Dial != nil {
		return nil
	}
	return missingQUIC(addrs)
}

// missingQUIC returns an address for QUIC for each host that has only one for TCP.
func missingQUIC(addrs []ma.Multiaddr) (more []ma.Multiaddr) {
	byTCP, byQUIC := peeraddr.ByTransport(addrs)
	for _, a := range byTCP {
		if len(a) != 2 || slices.ContainsFunc(byQUIC, func(q ma.Multiaddr) bool { return q[:1].Equal(a[:1]) }) {
			continue
		}
		if port, err := ma.NewMultiaddr("/udp/" + a[1].Value() + "/quic-v1"); err == nil {
			more = append(more, slices.Concat(a[:1], port))
		}
	}
	return more
}
