package fleet

import (
	"context"
	"time"

	"syncagent/internal/record"
)

// forAnswer is the part of a caller's time that slow members may not use up.
const forAnswer = 2 * lastAnswer

// withPatience returns the context for questions to a member. It lasts for the time that is usual on a LAN, and longer for a member on a
// slow line or behind a relay.
func (q *Querier) withPatience(ctx context.Context, member record.PublicKey, usual time.Duration) (context.Context, context.CancelFunc) {
	end, ok := ctx.Deadline()
	if !ok {
		return q.own.Peers.WithPatience(ctx, member, usual)
	}
	ctx, cancelLimit := context.WithTimeout(ctx, max(usual, time.Until(end)-forAnswer))
	ctx, cancel := q.own.Peers.WithPatience(ctx, member, usual)
	return ctx, func() { cancel(); cancelLimit() }
}
