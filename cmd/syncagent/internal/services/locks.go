//go:build linux && !client

package services

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/unit"
	"syncagent/internal/restartlock"
	"syncagent/sync/template"
)

// A trial takes the restart locks of its services before it stops any of them, and gives them back when it has ended. The agent keeps
// them over crashes, and shares them with the services of this host. So a new service never waits during its trial.
//
// Usually the follower has taken them already, while the file waited in its mirror (gate.go).

// waitError says that a trial cannot begin yet. Nothing has changed, and nothing is refused.
type waitError struct {
	Locks []string `json:"locks"` // all that the trial needs
	Why   string   `json:"why"`
}

func (e *waitError) Error() string { return e.Why }

func isWait(err error) bool {
	_, waits := errors.AsType[*waitError](err)
	return waits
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

// takeLocks asks for one lock after the other, for up to a second each. It returns nil if the follower has all of them.
func takeLocks(ctx context.Context, env *cli.Env, locks []string) *waitError {
	for _, lock := range locks {
		answer, err := askForTrial(ctx, env, lock, apiv1.LockRequest_NEED_WANT)
		switch {
		case api.CodeOf(err) == api.CodeBadRequest:
			return &waitError{locks, restartlock.Waits(lock) + ", which the running agent does not know: systemctl restart syncagent"}
		case err != nil:
			return &waitError{locks, fmt.Sprintf("%s: %s", restartlock.Waits(lock), api.ErrorOf(err).Message)}
		case !answer.GetGranted():
			return &waitError{locks, cmp.Or(answer.GetWhy(), restartlock.Waits(lock))}
		}
	}
	return nil
}

// releaseLocks gives back all locks of the follower. The state must be locked, or that could end the hold of a trial that is beginning.
func releaseLocks(ctx context.Context, env *cli.Env) error {
	_, err := askForTrial(ctx, env, "", apiv1.LockRequest_NEED_DONE)
	if api.CodeOf(err) == api.CodeBadRequest { // an earlier agent keeps no locks
		return nil
	}
	return err
}

// releaseUnused gives back the locks that were taken for a trial which has not begun, as when the check has refused its file.
func releaseUnused(ctx context.Context, env *cli.Env, g *gate) error {
	lock, err := lockState(ctx)
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // nothing is written to it
	m, err := readState[memory](memoryFile)
	r, _ := readState[report](reportFile) // a trial that waits asks again
	if err != nil || m.Trial != nil || r.Waits != nil || g.inUse() {
		return err
	}
	return releaseLocks(ctx, env)
}

// mayRun reports whether the undoing of a trial may run the commands of a service.
func (h *host) mayRun(ctx context.Context, t *trial, d *Definition) bool {
	lock := d.Lock()
	return lock == "" || (slices.Contains(t.Locks, lock) && takeLocks(ctx, h.env, []string{lock}) == nil)
}

// passLocks gives the locks of a trial that was taken back to the services that return. Each keeps its lock until its command and its
// probe have succeeded with the restored files.
func (h *host) passLocks(ctx context.Context, t *trial) error {
	for _, d := range without(t.Old, t.Frozen) {
		if !slices.Contains(t.Locks, d.Lock()) || findBy(h.Services, d.equal) == nil {
			continue
		}
		request := &apiv1.LockRequest{Prefix: d.Lock(), Dir: d.reportedAs(), Need: apiv1.LockRequest_NEED_WANT}
		if _, err := askLock(ctx, h.env, request); err != nil && api.CodeOf(err) != api.CodeBadRequest {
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

func askForTrial(ctx context.Context, env *cli.Env, lock string, need apiv1.LockRequest_Need) (*apiv1.LockAnswer, error) {
	return askLock(ctx, env, &apiv1.LockRequest{Prefix: lock, Dir: publishedDir(), Trial: true, Need: need})
}

func askLock(ctx context.Context, env *cli.Env, r *apiv1.LockRequest) (*apiv1.LockAnswer, error) {
	answer, err := cli.Ask(ctx, env, env.Agent().Mirrors.ReportMirror, &apiv1.ReportMirrorRequest{Prepare: &apiv1.MirrorPreparation{Lock: r}})
	return answer.GetLock(), err
}
