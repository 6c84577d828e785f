package p2p

import (
	"context"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/limits"
)

const (
	// A question through a relay takes five round trips of a line, and may be queued there. This host cannot measure the far line.
	relayedWait  = limits.Lull
	patiencePoll = 100 * time.Millisecond
)

// WithPatience returns a context for questions to a member. It ends after the time that is usual on a LAN, or up to 30 seconds later if
// the member is on a slow line, is behind a relay, or is still being searched. A member that is off gets no more time.
func (n *Node) WithPatience(ctx context.Context, member record.PublicKey, usual time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, usual+relayedWait)
	go func() {
		defer cancel()
		end := time.Now().Add(usual)
		for wait := usual; pause.For(ctx, wait); wait = patiencePoll {
			if time.Since(end) >= n.querier.delayOf(member) {
				return
			}
		}
	}()
	return ctx, cancel
}

// delayOf returns how much longer than on a LAN the answer of a member may take.
func (q *querier) delayOf(member record.PublicKey) time.Duration {
	if s := q.sessions.member(member); s != nil {
		return s.delay()
	}
	if q.relayed.relay(member) != nil || q.routes.isSought(member) || q.onDemand.isShakingHands(member) {
		return relayedWait
	}
	if q.onDemand.isAwaited(member) { // a search follows
		return demandWait
	}
	return 0
}

// delay is querier.delayOf for a connected member.
func (s *session) delay() time.Duration {
	if s.line.Slow() {
		return limits.Lull
	}
	return s.answersWithin() - limits.Dead
}
