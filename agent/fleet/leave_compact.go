package fleet

import (
	"context"
	"slices"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/sys/pause"
)

// Only its owner can compact a chain, so whatever a host leaves in it stays on all others for good.

const (
	// fetchedWithin ends the wait for a member with the same blocks: in a busy network, some are always on their way.
	fetchedWithin = 15 * time.Second
	fetchedPoll   = 100 * time.Millisecond
)

// compactUntil compacts the chains of a host that has left, and waits until a member has fetched the result. The values are safe by
// then, so a failure costs only room, and is only logged.
func (o Responder) compactUntil(ctx context.Context, end time.Time) {
	ctx, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	if ctx.Err() != nil || len(o.connectedMembers()) == 0 || !o.Leaver.CompactToLeave(ctx) {
		return
	}
	ctx, cancelWait := context.WithTimeout(ctx, fetchedWithin)
	defer cancelWait()
	hasAll := func(p *apiv1.Peer) bool { return p.GetConnected() && p.GetEqual() }
	for !slices.ContainsFunc(o.Peers.Peers(), hasAll) {
		members := o.connectedMembers()
		if len(members) == 0 {
			return
		}
		o.Peers.Hear(members[0])
		if !pause.For(ctx, fetchedPoll) {
			return
		}
	}
}
