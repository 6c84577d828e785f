package fleet

import (
	"context"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/p2p"
)

// patient is Peers that know which members are slow; see p2p.Node for the method.
type patient interface {
	WithPatience(ctx context.Context, member record.PublicKey, usual time.Duration) (context.Context, context.CancelFunc)
}

var _ patient = (*p2p.Node)(nil)

// forAnswer is the part of a caller's time that slow members may not use up.
const forAnswer = 2 * lastAnswer

// withPatience returns the context for questions to a member. It lasts for the time that is usual on a LAN, and longer for a member on a
// slow line or behind a relay.
func (q *Querier) withPatience(ctx context.Context, member record.PublicKey, usual time.Duration) (context.Context, context.CancelFunc) {
	peers, ok := q.own.Peers.(patient)
	if !ok {
		return context.WithTimeout(ctx, usual)
	}
	end, ok := ctx.Deadline()
	if !ok {
		return peers.WithPatience(ctx, member, usual)
	}
	ctx, cancelLimit := context.WithTimeout(ctx, max(usual, time.Until(end)-forAnswer))
	ctx, cancel := peers.WithPatience(ctx, member, usual)
	return ctx, func() { cancel(); cancelLimit() }
}
