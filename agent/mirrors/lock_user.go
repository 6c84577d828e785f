package mirrors

import (
	"cmp"
	"context"
	"crypto/rand"
	"sync"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/internal/kv"
	"syncagent/internal/pause"
	"syncagent/internal/restartlock"
)

const (
	useLook   = 100 * time.Millisecond // between looks at a mirror that has the lock, or wants it
	useRepeat = 2 * time.Second        // between calls that say the same: the agent may have restarted, or lost the lock
	skipKept  = 5 * time.Second        // for a mirror to act on a confirmation; a skip that it has no use for ends then
)

// lockUser gets the restart lock of its host for one mirror, and gives it back. It runs in the process of that mirror, and implements
// restartlock.User. The agent records who has the lock, so nothing here has to outlast the process.
//
// A grant or a skip serves one change, with its rollback. The next change waits until the lock was given back, so that other hosts get
// their turn and are asked again. Only a repair does not: the lock cannot be given back before it.
type lockUser struct {
	prefix  string
	matters func(paths []string) bool // reports whether a change of these values runs a command
	wake    pause.Signal              // of run

	mu        sync.Mutex
	granted   bool
	grant     string        // names it, see Grant
	skipped   time.Time     // when an operator let it do without the lock; zero: no skip stands
	untold    bool          // the agent has not heard of the last skip, whose run may have failed by now
	used      bool          // a command has started since the lock was last given back, or since the skip
	fails     bool          // see restartlock.Use, as of the last look
	wanted    bool          // a command waits
	due       bool          // a change waits only for the lock
	requests  uint64        // counts the calls that may start something, so that run can tell whether its look is still true
	why       string        // from the agent
	permitted chan struct{} // closed and replaced when the answer of AtGate may have changed
}

func newLockUser(prefix string) *lockUser {
	return &lockUser{prefix: prefix, wake: pause.NewSignal(), permitted: make(chan struct{})}
}

// isPermitted needs mu, as does mayChange.
func (u *lockUser) isPermitted() bool { return u.granted || !u.skipped.IsZero() }
func (u *lockUser) mayChange() bool   { return (u.isPermitted() && !u.used) || (u.granted && u.fails) }

// MayRun implements restartlock.User.
func (u *lockUser) MayRun() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	ok := u.isPermitted()
	if !ok && !u.wanted {
		u.wake.Notify()
	}
	u.requests++
	u.wanted, u.used = !ok, u.used || ok
	return ok
}

// Grant is mirror.Options.Grant. A skip counts as a grant of its own.
func (u *lockUser) Grant() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case !u.skipped.IsZero():
		return "skip " + u.skipped.Format(time.RFC3339Nano)
	case u.granted:
		return u.grant
	}
	return ""
}

// isRefused reports whether the mirror wants the lock, and the agent has said why it cannot have it.
func (u *lockUser) isRefused() bool {
	why := u.Wait()
	return why != "" && why != restartlock.Asking(u.prefix)
}

// AtGate implements restartlock.User.
func (u *lockUser) AtGate(paths []string, due bool) bool {
	needs := len(paths) > 0 && u.matters(paths)
	due = due && needs
	u.mu.Lock()
	defer u.mu.Unlock()
	if due != u.due {
		u.wake.Notify()
	}
	u.due = due
	if due && u.mayChange() { // the caller lets it through
		u.requests++
		u.used = false
	}
	return !needs || u.mayChange()
}

// Wait implements restartlock.User.
func (u *lockUser) Wait() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	if (u.wanted && !u.isPermitted()) || (u.due && !u.mayChange()) {
		return cmp.Or(u.why, restartlock.Asking(u.prefix))
	}
	return ""
}

// Skip implements restartlock.User.
func (u *lockUser) Skip() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.skipped, u.untold, u.used = time.Now(), true, false
	u.wake.Notify()
	u.notify()
}

// changes is closed when the answer of AtGate may have changed. It is nil for no user.
func (u *lockUser) changes() <-chan struct{} {
	if u == nil {
		return nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.permitted
}

// notify needs mu.
func (u *lockUser) notify() {
	close(u.permitted)
	u.permitted = make(chan struct{})
}

// need looks at the mirror, and returns what to tell the agent. Before it returns NEED_DONE, it stops permitting commands.
func (u *lockUser) need(look func() restartlock.Use) (need apiv1.LockRequest_Need, fails bool) {
	u.mu.Lock()
	before := u.requests
	u.mu.Unlock()
	use := look()
	u.mu.Lock()
	defer u.mu.Unlock()
	if use.Fails != u.fails {
		u.fails = use.Fails
		u.notify()
	}
	rests := u.requests == before && !use.Works
	awaitsChange := u.due && !u.used
	if rests && !awaitsChange && (u.used || (!use.Fails && time.Since(u.skipped) > skipKept)) {
		u.skipped = time.Time{}
	}
	switch {
	case !u.skipped.IsZero(), u.untold:
		need = apiv1.LockRequest_NEED_SKIP
	case rests && !awaitsChange && use == restartlock.Use{}:
		need = apiv1.LockRequest_NEED_DONE
		u.granted, u.used, u.wanted, u.why = false, false, false, ""
	case u.wanted, u.due:
		need = apiv1.LockRequest_NEED_WANT
	}
	return need, use.Fails
}

// take notes the answer of the agent. While that is away, a grant stands: nothing expires.
func (u *lockUser) take(need apiv1.LockRequest_Need, answer *apiv1.LockAnswer, err error) (granted bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case err != nil:
		u.why = restartlock.Hindered(u.prefix, "its agent cannot be asked", kv.ErrorOf(err).Message)
	case answer == nil:
		u.why = restartlock.Hindered(u.prefix, "its agent does not know the setting", "upgrade and restart it")
	default:
		u.why = answer.GetWhy()
		u.untold = u.untold && need != apiv1.LockRequest_NEED_SKIP
		if answer.GetGranted() != u.granted {
			u.granted, u.grant = answer.GetGranted(), rand.Text() // an earlier agent names no grants
			u.notify()
		}
		u.grant = cmp.Or(answer.GetGrant(), u.grant)
	}
	return u.granted
}

// runLock tells the agent what the mirror needs of its lock, until ctx ends. It leaves the lock as it is then.
func (one *Mirror) runLock(ctx context.Context) {
	u := one.ownLock
	if u == nil {
		return
	}
	for one.Identity().Journal == "" { // it names the user
		if !pause.For(ctx, useLook) {
			return
		}
	}
	var told *apiv1.LockRequest
	var toldAt time.Time
	granted, logged := false, ""
	for {
		r := &apiv1.LockRequest{Prefix: u.prefix, Journal: one.Identity().Journal}
		r.Need, r.Fails = u.need(one.LockUse)
		waits := r.GetNeed() == apiv1.LockRequest_NEED_WANT && !granted
		if waits || r.GetNeed() != told.GetNeed() || r.GetFails() != told.GetFails() || time.Since(toldAt) >= useRepeat {
			r.Dir = one.Status().Dir
			answer, err := one.askLock(ctx, r)
			granted = u.take(r.GetNeed(), answer, err)
			told, toldAt = r, time.Now()
		}
		if why := u.Wait(); why != logged && why != restartlock.Asking(u.prefix) && ctx.Err() == nil {
			logged = why
			if why != "" {
				one.log.Info("a command waits", "reason", why)
			}
		}
		next := useLook
		if r.GetNeed() == apiv1.LockRequest_NEED_DONE && !u.isDue() {
			next = useRepeat
		}
		if !u.wake.WaitOr(ctx, time.After(next)) {
			return
		}
	}
}

func (u *lockUser) isDue() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.due
}

// askLock returns no answer and no error if the agent knows no locks.
func (one *Mirror) askLock(ctx context.Context, r *apiv1.LockRequest) (*apiv1.LockAnswer, error) {
	if one.prepare == nil {
		return nil, api.Errorf(api.CodePrecondition, "the mirror has no agent on this host")
	}
	answer, err := one.prepare(ctx, &apiv1.ReportMirrorRequest{Prepare: &apiv1.MirrorPreparation{Lock: r}})
	return answer.GetLock(), err
}
