package mirrors

import (
	"context"

	"syncagent/agent/mirrors/internal/state"
)

// drive has the gates of the mirror decide about its changes, until ctx or the carrier ends. It is the only loop that does so, in the agent
// and in a service. carrier.go in package state has the path of the data.
func (one *Mirror) drive(ctx context.Context, c state.Carrier) {
	lock := lockGate{one: one}
	events := state.MirrorEvents{Change: one.Changed()}
	if one.template != nil {
		events.Render = one.template.Fails()
	}
	for ctx.Err() == nil {
		events.Lock = one.ownLock.Changes() // before the lock is read, so that no change of it is missed
		at := one.Snapshot()
		change, aside := at.Waiting(), at.Aside()
		now := state.Full{Mirror: one.stateAt(at)}
		now.LacksLock = lock.lacks(change, aside)
		now.Changes = one.changesAt(at)

		r, answered := c.Carry(ctx, now)
		if answered {
			one.Decide(lock.decision(r, change, aside)) // the restart lock may still keep a change back
		}

		events.HasLock = one.ownLock != nil && one.ownLock.Grant() != ""
		if !c.Await(ctx, events) {
			return
		}
	}
}
