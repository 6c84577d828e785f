package gates

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"sync"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/parallel"
	"syncagent/internal/holdup"
	"syncagent/internal/record"
	"syncagent/p2p"
	"syncagent/sync/wave"
)

// Relays is what a p2p.Node knows about members behind relays and slow lines.
type Relays interface {
	Relayed() map[record.PublicKey]p2p.Contact
	WithPatience(ctx context.Context, member record.PublicKey, usual time.Duration) (context.Context, context.CancelFunc)
}

// waveNetwork is the way of the waves to the other hosts. It is safe for concurrent use.
type waveNetwork struct {
	Options
	stopping stopping
	askers   askers

	mu    sync.Mutex
	ctx   context.Context //nolint:containedctx // ends all that Start has started; nil: the set does not run
	calls sync.WaitGroup
}

// Run lets Start work until ctx ends, and waits for what that has started.
func (n *waveNetwork) Run(ctx context.Context) {
	n.mu.Lock()
	n.ctx = ctx
	n.mu.Unlock()
	<-ctx.Done()
	n.mu.Lock()
	n.ctx = nil
	n.mu.Unlock()
	n.calls.Wait()
}

// Start talks to other hosts in the background; false if the set does not run.
func (n *waveNetwork) Start(talk func(context.Context)) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	ctx := n.ctx
	if ctx != nil {
		n.calls.Go(func() { talk(ctx) })
	}
	return ctx != nil
}

// place is the place of a host in the order of all.
func (n *waveNetwork) place(host record.PublicKey) wave.ID {
	return sha256.Sum256(slices.Concat(n.Network[:], host[:]))
}

// cannotAsk returns why other hosts cannot be asked: the store has yet to catch up, or this host is paused. Zero: they can.
func (n *waveNetwork) cannotAsk() holdup.Reason {
	select {
	case <-n.CaughtUp:
	default:
		return holdup.Reason{Kind: holdup.WaitStarting}
	}
	if n.Paused != nil && n.Paused() {
		return holdup.Reason{Kind: holdup.WaitPaused}
	}
	return holdup.Reason{}
}

// relayed returns the members that this host has reached through relays only.
func (n *waveNetwork) relayed() map[record.PublicKey]p2p.Contact {
	if n.Relays == nil {
		return nil
	}
	return n.Relays.Relayed()
}

// forQuestion returns the context of one question to a host.
func (n *waveNetwork) forQuestion(ctx context.Context, host record.PublicKey) (context.Context, context.CancelFunc) {
	return WithPatience(ctx, n.Relays, host)
}

// WithPatience returns a context that lasts as long as a host has to answer one question. Relays may be nil.
func WithPatience(ctx context.Context, relays Relays, host record.PublicKey) (context.Context, context.CancelFunc) {
	if relays == nil {
		return context.WithTimeout(ctx, AskTimeout)
	}
	return relays.WithPatience(ctx, host, AskTimeout)
}

// ErrUnanswered is the error of a host that has replied without an answer.
var ErrUnanswered = errors.New("it does not answer this question: upgrade it if it runs an earlier release")

// tell sends each member the message that is made for it, unless that is nil. It ignores answers and errors.
func (n *waveNetwork) tell(ctx context.Context, message func(p2p.PeerStatus) *apiv1.HostQuestion) {
	peers := n.Peers()
	parallel.Each(len(peers), func(i int) {
		q := message(peers[i])
		if peers[i].Member && q != nil {
			ctx, cancel := n.forQuestion(ctx, peers[i].Peer)
			defer cancel()
			_, _ = n.Ask(ctx, peers[i].Peer, q)
		}
	})
}

// TellConnected is tell for one message to all connected members. It gives up after a time.
func (n *waveNetwork) TellConnected(ctx context.Context, within time.Duration, q *apiv1.HostQuestion) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	n.tell(ctx, func(p p2p.PeerStatus) *apiv1.HostQuestion {
		if !p.Connected {
			return nil
		}
		return q
	})
}

// tellRelayed is TellConnected for the members behind relays.
func (n *waveNetwork) tellRelayed(ctx context.Context, within time.Duration, q *apiv1.HostQuestion) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	relayed := n.relayed()
	n.tell(ctx, func(p p2p.PeerStatus) *apiv1.HostQuestion {
		if p.Connected || !relayed[p.Peer].Reachable {
			return nil
		}
		return q
	})
}
