package nethost

import (
	"context"
	"errors"
	"time"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/peerstore"
	"github.com/libp2p/go-libp2p/core/sec"
	"github.com/libp2p/go-libp2p/core/transport"
	"github.com/libp2p/go-libp2p/p2p/transport/tcp"
	ma "github.com/multiformats/go-multiaddr"
)

// BalancerTries is how many connections are made to reach one host behind a load balancer, which leads to each of them in turn.
const BalancerTries = 8

// lastAnswerKey names the lastAnswer of a peer in the peerstore.
const lastAnswerKey = "syncagent/answer"

type lastAnswer struct {
	at   ma.Multiaddr
	when time.Time
}

// NoteAnswer notes that a peer has just answered at an address for TCP. If the next dial there reaches another host, it is repeated.
func NoteAnswer(h host.Host, id peer.ID, at ma.Multiaddr) {
	_ = h.Peerstore().Put(id, lastAnswerKey, lastAnswer{at, time.Now()}) // a store in memory does not fail
}

// repeating is the library's transport with these repeats. A caller of the swarm cannot make them: that remembers the failure at an
// address for as long as any other dial to the peer lasts.
type repeating struct {
	*tcp.TcpTransport
	peers peerstore.PeerMetadata
}

func (t repeating) DialWithUpdates(ctx context.Context, at ma.Multiaddr, id peer.ID, updates chan<- transport.DialUpdate) (transport.CapableConn, error) {
	for tries := 1; ; tries++ {
		c, err := t.TcpTransport.DialWithUpdates(ctx, at, id, updates)
		if !errors.As(err, new(sec.ErrPeerIDMismatch)) || tries == BalancerTries || !t.hasAnswered(id, at) {
			return c, err
		}
	}
}

func (t repeating) hasAnswered(id peer.ID, at ma.Multiaddr) bool {
	noted, _ := t.peers.Get(id, lastAnswerKey) // nil if it has not
	last, ok := noted.(lastAnswer)
	return ok && last.at.Equal(at) && time.Since(last.when) < DialTimeout
}
