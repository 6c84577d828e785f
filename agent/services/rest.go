//go:build linux && !client

package services

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror"
)

// A trial waits while a service that it would stop is testing values. Its savepoint would keep files that have no verdict, and an undo
// would have the application load them after they were refused. The stop would also cost a good value another restart.
//
// The wait has a limit, because the new definition may be the repair of a service that never comes to rest.

// restLook is how often a trial that waits looks at its services.
const restLook = 250 * time.Millisecond

// errNotAtRest says that a service has begun to test values just before it was stopped.
var errNotAtRest = errors.New("a service was testing values")

// timeToRest returns how long some services may need to try a change and to roll it back, up to maxStart.
func timeToRest(all []Definition) (longest time.Duration) {
	for i := range all {
		hold := cmp.Or(time.Duration(all[i].AsMirror().Hold), mirror.DefaultHold)
		longest = max(longest, 2*(2*all[i].timeout()+hold)) // the command, the time to come up and the hold; twice
	}
	return min(longest, maxStart)
}

// awaitRest waits until none of the services that a trial stops is testing values, and returns those that are known to be at rest. There
// are none after the deadline.
func (h *host) awaitRest(ctx context.Context, t *trial, deadline time.Time) ([]Definition, error) {
	testers := slices.DeleteFunc(without(t.Old, t.Frozen), func(d Definition) bool { return !d.testsValues() })
	for noted := false; len(testers) > 0 && time.Now().Before(deadline); {
		status, _ := ask(ctx, h.env, h.env.Agent.Agent.Status, &apiv1.StatusRequest{}) // without it, the journals decide
		// A service that lacks its restart lock runs no command. The trial may be what removes that lock.
		able := slices.DeleteFunc(slices.Clone(testers), func(d Definition) bool { return reportOf(status, &d.Service).GetLockWait() != "" })
		busy := slices.IndexFunc(able, func(d Definition) bool { return isTesting(reportOf(status, &d.Service)) || hasFilesOnTrial(d) })
		if busy < 0 {
			return able, nil
		}
		if !noted {
			h.env.Log.Note("the new services wait until %s has tested its values", &able[busy])
			noted = true
		}
		if !pause.For(ctx, restLook) {
			return nil, ctx.Err()
		}
	}
	return nil, nil
}

// testsValues reports whether the service may roll a change of values back after its application has loaded it.
func (d *Definition) testsValues() bool {
	m := d.AsMirror()
	return !m.Paused && (m.Rollback || len(m.Probe) > 0)
}

// isTesting reports whether the commands or the probe of a service are at work, also for a rollback. The report may be nil.
func isTesting(report *apiv1.Mirror) bool {
	return report.GetProbing() || report.GetVerdict().GetResult() == apiv1.Verdict_RESULT_OPEN
}

// hasFilesOnTrial asks the journal of the service, which is ahead of its report by up to a second.
func hasFilesOnTrial(d Definition) bool {
	onTrial, _ := stateOf(d.To).HasFilesOnTrial() // the savepoint meets the same error
	return onTrial
}
