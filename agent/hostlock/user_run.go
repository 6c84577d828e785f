package hostlock

import (
	"context"
	"log/slog"
	"time"

	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/internal/holdup"
	"syncagent/internal/restartlock"
	"syncagent/internal/sys/pause"
)

// This file is the loop in which a User talks to its agent. It looks at the mirror, tells the agent whether the mirror wants the restart
// lock, skips it or is done with it, and notes the answer.

const (
	// lookInterval is the time between two looks at a mirror that has the lock, or wants it.
	lookInterval = 100 * time.Millisecond
	// repeatInterval is the time between two requests that say the same. The agent may have restarted, or lost the lock.
	repeatInterval = 2 * time.Second
	// skipKept is how long a mirror has to act on an operator's skip. A skip for which it has no use ends then.
	skipKept = 5 * time.Second
)

// UserOptions are what a User needs from its mirror. All fields are required.
type UserOptions struct {
	// Dir returns the directory of the mirror.
	Dir func() string
	// Journal returns the name of the mirror's journal, which is empty until the mirror has started. With Dir, it identifies the user.
	Journal func() string
	// Use returns what the mirror is doing at present.
	Use func() restartlock.Use
	// Purpose returns what the mirror's commands are for, or nil.
	Purpose func() *apiv1.LockPurpose
	// Ask sends a request to the agent.
	Ask func(context.Context, *apiv1.LockRequest) (*apiv1.LockAnswer, error)
	// Rests returns a channel that is closed when the mirror stops being idle, or its agent restarts. It returns nil if the mirror is at
	// work, or cannot tell.
	Rests func() <-chan struct{}
	// Log gets each new reason of a wait.
	Log *slog.Logger
}

// Run tells the agent what the mirror needs of its lock, until ctx ends. It does not give the lock back then: the application may be down.
func (u *User) Run(ctx context.Context, o UserOptions) {
	for o.Journal() == "" {
		if !pause.For(ctx, lookInterval) {
			return
		}
	}
	var told *apiv1.LockRequest
	var toldAt time.Time
	var granted, heard bool
	var logged holdup.Reason
	for {
		rest := o.Rests()
		r := &apiv1.LockRequest{Prefix: u.prefix, Journal: o.Journal()}
		r.Need, r.Fails = u.need(o.Use)
		waits := r.GetNeed() == apiv1.LockRequest_NEED_WANT && !granted
		isNews := r.GetNeed() != told.GetNeed() || r.GetFails() != told.GetFails()
		if waits || isNews || time.Since(toldAt) >= repeatInterval {
			r.Dir = o.Dir()
			if r.GetNeed() != apiv1.LockRequest_NEED_DONE {
				r.Purpose = o.Purpose()
			}
			answer, err := o.Ask(ctx, r)
			granted = u.noteAnswer(r.GetNeed(), answer, err)
			told, toldAt, heard = r, time.Now(), err == nil
		}
		if why := u.Wait(); why != logged && why.Kind != holdup.LockAsking && ctx.Err() == nil {
			logged = why
			if !why.IsZero() {
				o.Log.Info("a command waits", "reason", why.String())
			}
		}
		var next <-chan time.Time
		switch {
		case r.GetNeed() != apiv1.LockRequest_NEED_DONE || u.isChangeDue():
			next = time.After(lookInterval)
		case rest == nil || !heard:
			next = time.After(repeatInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-u.wake:
		case <-next:
		case <-rest:
		}
	}
}

// need looks at the mirror, and returns what to tell the agent. NEED_UNSPECIFIED keeps things as they are. Before need returns NEED_DONE,
// it stops permitting commands, so that none can start after the agent has given the lock back.
func (u *User) need(look func() restartlock.Use) (need apiv1.LockRequest_Need, fails bool) {
	u.mu.Lock()
	startsBefore := u.starts
	u.mu.Unlock()
	use := look() // without mu, because look takes the mirror's mutexes
	u.mu.Lock()
	defer u.mu.Unlock()
	if use.Fails != u.fails || use.Overtaken != u.overtaken || use.First != u.first {
		u.fails, u.overtaken, u.first = use.Fails, use.Overtaken, use.First
		u.notify()
	}
	awaitsChange := u.changeDue && !u.used
	rests := u.starts == startsBefore && !use.Works && !awaitsChange
	skipIsStale := !use.Fails && time.Since(u.skippedAt) > skipKept
	if rests && (u.used || skipIsStale) {
		u.skip = skipTransitions.after(u.skip, skipSpent)
	}
	switch {
	case u.skip != skipNone:
		need = apiv1.LockRequest_NEED_SKIP
	case rests && use == restartlock.Use{}:
		need = apiv1.LockRequest_NEED_DONE
		u.granted, u.used, u.commandWaits, u.why = false, false, false, holdup.Reason{}
	case u.commandWaits, u.changeDue:
		need = apiv1.LockRequest_NEED_WANT
	}
	return need, use.Fails
}

// noteAnswer notes the agent's answer to a need, and reports whether the mirror has the lock. A grant stays valid while the agent cannot
// be asked, because the agent keeps the lock across its restarts.
func (u *User) noteAnswer(need apiv1.LockRequest_Need, answer *apiv1.LockAnswer, err error) (granted bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if err != nil {
		u.why = restartlock.Hindered(u.prefix, "its agent cannot be asked", kv.ErrorOf(err).Message)
		return u.granted
	}
	u.why, u.grant = reasons.Of(answer.GetReason()), answer.GetGrant()
	if need == apiv1.LockRequest_NEED_SKIP {
		u.skip = skipTransitions.after(u.skip, agentHeard)
	}
	if answer.GetGranted() != u.granted {
		u.granted = answer.GetGranted()
		u.notify()
	}
	return u.granted
}

// isChangeDue reports whether a change lacks nothing but the lock.
func (u *User) isChangeDue() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.changeDue
}
