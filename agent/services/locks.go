//go:build linux && !client

package services

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"syncagent/agent/api"
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/services/unit"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/restartlock"
	"syncagent/sync/template"
)

// A trial takes the restart locks of its services before it stops any of them, and gives them back when it has ended. The agent keeps
// them over crashes, and shares them with the services of this host. So a new service never waits during its trial.
//
// Usually the follower has taken them already, while the file waited in its mirror (gate.go).

// waitError says that a trial cannot begin yet. Nothing has changed, and nothing is refused.
type waitError struct {
	Locks  []string      `json:"locks"` // all that the trial needs
	Reason holdup.Reason `json:"reason,omitzero"`
	Why    string        `json:"why"` // Reason as a follower of 0.10.0 writes and reads it
	// Blocked is the one of Locks that another host has or blocks. The trial keeps no other lock until it has that one.
	Blocked string `json:"blocked,omitempty"`
}

func (e *waitError) Error() string { return e.reason().String() }

func isWait(err error) bool {
	_, waits := errors.AsType[*waitError](err)
	return waits
}

// checkError is the failure of a trial that has started no command, because the check of a service with a lock has failed. That may be
// due to a member that is down and needs the file, so it does not stop the other hosts of the lock.
type checkError struct{ error }

func (e checkError) Unwrap() error { return e.error }

// failedOnlyLockedCheck reports whether the failure of a trial is a checkError. The trial must not have ended.
func (t *trial) failedOnlyLockedCheck(err error) bool {
	failed, _ := errors.AsType[culpritError](err)
	if failed.culprit.Lock() == "" {
		return false
	}
	mayHaveLoaded := func(destination string) bool {
		loaded, err := stateOf(destination).HasLoaded()
		return loaded || err != nil
	}
	tried, _ := readTrial(stateOf(failed.culprit.To)) // after an error it has no verdict
	return tried.Verdict.Failure == progress.FailureCheck && !slices.ContainsFunc(t.Destinations, mayHaveLoaded)
}

// locksBetween returns the locks for a trial that leads from one list of services to another. They are sorted, so hosts that need several
// cannot block each other. A service that is removed or loses its lock needs none: that is the way out for a cluster that is wholly down.
func locksBetween(before, after []Definition) []string {
	added := without(after, before)
	stillLocked := slices.DeleteFunc(without(before, after), func(old Definition) bool {
		return keeperOf(added, old.To).Lock() == "" && find(added, old.Unit()).Lock() == ""
	})
	return LocksOf(slices.Concat(added, stillLocked))
}

// takeLocks asks for one lock after the other, for a trial that has not begun. It returns nil if the follower has all of them. Last is the
// result of the call before, or nil.
//
// A host that blocks one lock may be a holder that fails, and may need the others for the file that repairs it. So takeLocks then calls
// giveBack, and from then on asks for that lock first.
func takeLocks(ctx context.Context, env *Env, locks []string, last *waitError, giveBack func() error) *waitError {
	order, blocked := locks, ""
	if last != nil && slices.Contains(locks, last.Blocked) {
		blocked = last.Blocked
		others := slices.DeleteFunc(slices.Clone(locks), func(lock string) bool { return lock == blocked })
		order = append([]string{blocked}, others...)
	}
	for _, lock := range order {
		answer := takeLock(ctx, env, lock)
		if answer.GetGranted() {
			continue
		}
		why := cmp.Or(reasons.Of(answer.GetReason()), restartlock.Asking(lock))
		waits := &waitError{Locks: locks, Why: why.V010(), Reason: why}
		if lock == blocked || (answer.GetBlocked() && giveBack() == nil) { // after an error, the next call tries again
			waits.Blocked = lock
		}
		return waits
	}
	return nil
}

// takeLock asks for a lock for up to a second.
func takeLock(ctx context.Context, env *Env, lock string) *apiv1.LockAnswer {
	answer, err := askForTrial(ctx, env, lock, apiv1.LockRequest_NEED_WANT)
	if err != nil {
		return &apiv1.LockAnswer{Reason: reasons.Message(restartlock.Hindered(lock, "its agent cannot be asked", api.ErrorOf(err).Message))}
	}
	return answer
}

// releaseLocks gives back all locks of the follower. The state must be locked, or that could end the hold of a trial that is beginning.
func releaseLocks(ctx context.Context, env *Env) error {
	_, err := askForTrial(ctx, env, "", apiv1.LockRequest_NEED_DONE)
	return err
}

// errLocksNeeded says that the locks have not been given back, since a trial has begun or may be about to.
var errLocksNeeded = errors.New("a trial needs the restart locks")

// releaseUnless locks the state, and gives back all locks unless a trial has begun or they are needed.
func releaseUnless(ctx context.Context, env *Env, needed func() bool) error {
	lock, err := lockState(ctx)
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // nothing is written to it
	m, err := readState[memory](memoryFile)
	if err != nil {
		return err
	}
	if m.Trial != nil || needed() {
		return errLocksNeeded
	}
	return releaseLocks(ctx, env)
}

// releaseUnused gives back the locks that were taken for a trial which has not begun, as when the check has refused its file.
func releaseUnused(ctx context.Context, env *Env, g *gate) error {
	return releaseUnless(ctx, env, func() bool { return lastWait() != nil || g.inUse() }) // a trial that waits asks again
}

// lastWait returns why the last attempt at a trial could not begin; nil if it did not wait.
func lastWait() *waitError {
	r, _ := readState[report](reportFile) // amend reports that error
	return r.Waits
}

// mayRun reports whether the undoing of a trial may run the commands of a service.
func (h *host) mayRun(ctx context.Context, t *trial, d *Definition) bool {
	lock := d.Lock()
	return lock == "" || (slices.Contains(t.Locks, lock) && takeLock(ctx, h.env, lock).GetGranted())
}

// passLocks gives the locks of a trial that was taken back to the services that return. Each keeps its lock until its command and its
// probe have succeeded with the restored files.
func (h *host) passLocks(ctx context.Context, t *trial) error {
	for _, d := range without(t.Old, t.Frozen) {
		if !slices.Contains(t.Locks, d.Lock()) || findBy(h.Services, d.equal) == nil {
			continue
		}
		request := &apiv1.LockRequest{Prefix: d.Lock(), Dir: d.reportedAs(), Need: apiv1.LockRequest_NEED_WANT}
		if _, err := askLock(ctx, h.env, request); err != nil {
			return hidden(fmt.Sprintf("%s cannot take over its restart lock", &d), err)
		}
	}
	return nil
}

// reportedAs returns the directory or file by which the agent knows a service that has run.
func (d *Definition) reportedAs() string {
	if d.Kind == unit.Mirror {
		return d.root()
	}
	if file, err := template.Behind(d.To); err == nil {
		return file
	}
	return d.To
}

func askForTrial(ctx context.Context, env *Env, lock string, need apiv1.LockRequest_Need) (*apiv1.LockAnswer, error) {
	return askLock(ctx, env, &apiv1.LockRequest{Prefix: lock, Dir: publishedDir(), Trial: true, Need: need})
}

func askLock(ctx context.Context, env *Env, r *apiv1.LockRequest) (*apiv1.LockAnswer, error) {
	answer, err := ask(ctx, env, env.Agent.Mirrors.ReportMirror, &apiv1.ReportMirrorRequest{Prepare: &apiv1.MirrorPreparation{Lock: r}})
	return answer.GetLock(), err
}
