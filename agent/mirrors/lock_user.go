package mirrors

import (
	"context"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/hostlock"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/sync/mirror"
)

// This file connects a mirror that has the setting restart_lock with its hostlock.User, which gets that lock from the agent. It runs in
// the process of the mirror, which may be the agent or a service.

// runLock tells the agent what the mirror needs of its lock, until ctx ends. It returns at once for a mirror without the setting.
func (one *Mirror) runLock(ctx context.Context) {
	if one.ownLock == nil {
		return
	}
	one.ownLock.Run(ctx, hostlock.UserOptions{
		Dir:     func() string { return one.Status().Dir },
		Journal: func() string { return one.Snapshot().Identity.Journal },
		Use:     one.LockUse,
		Purpose: one.lockPurpose,
		Ask:     one.askLock,
		Rests:   one.Rests,
		Log:     one.log,
	})
}

// lockPurpose returns what the commands of the mirror are for. One that does not run has none, so it keeps no repair from its host.
func (one *Mirror) lockPurpose() *apiv1.LockPurpose {
	word := one.Status().State
	if !one.runs() || word == mirror.StateHalted || word == mirror.StateFailing {
		return nil
	}
	var change []mirror.Planned
	if !one.LockUse().First { // else the change waits for that command
		change = one.Snapshot().Locked()
	}
	state.SortNewestFirst(change)
	return &apiv1.LockPurpose{Values: state.WaitingValues(state.Remembered(change)), Probes: one.times.probe > 0}
}

// askLock sends a request about the lock to the agent.
func (one *Mirror) askLock(ctx context.Context, r *apiv1.LockRequest) (*apiv1.LockAnswer, error) {
	if one.prepare == nil {
		return nil, api.Errorf(api.CodePrecondition, "the mirror has no agent on this host")
	}
	answer, err := one.prepare(ctx, &apiv1.ReportMirrorRequest{Prepare: &apiv1.MirrorPreparation{Lock: r}})
	return answer.GetLock(), namingRight(err)
}
