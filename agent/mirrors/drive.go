package mirrors

import "context"

// drive has the gates of the mirror decide about its changes, until ctx or the carrier ends. It is the only loop that does so, in the agent
// and in a service. carrier.go has the path of the data.
func (one *Mirror) drive(ctx context.Context, c carrier) {
	lock := lockGate{one: one}
	events := mirrorEvents{change: one.Changed()}
	if one.template != nil {
		events.render = one.template.Fails()
	}
	for ctx.Err() == nil {
		events.lock = one.ownLock.Changes() // before the lock is read, so that no change of it is missed
		at := one.Snapshot()
		change, aside := at.Waiting(), at.Aside()
		now := fullState{state: one.stateAt(at)}
		now.lacksLock = lock.lacks(change, aside)
		now.changes = one.changesAt(at)

		r, answered := c.Carry(ctx, now)
		if answered {
			one.Decide(lock.decision(r, change, aside)) // the restart lock may still keep a change back
		}

		events.hasLock = one.ownLock != nil && one.ownLock.Grant() != ""
		if !c.Await(ctx, events) {
			return
		}
	}
}
