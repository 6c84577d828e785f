package source

import (
	"context"
	"slices"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror"
)

// This file decides how long the type failover hides a value. That transport serves a client with several agents. A value is outdated
// if the agent in use shows it, although the mirror has seen a later delete of its path on another agent.
//
// Usually the agent in use is only behind, and the value must stay hidden until the delete arrives there. But a delete can also stop
// counting: its author is revoked, or the only agent that had it loses its store. The function survey asks all agents which is the case.

const (
	// reviewEvery is the pause between two surveys about the hidden values.
	reviewEvery = 2 * time.Second
	// reviewPerPath is added to that pause for each hidden value, so that many of them do not keep the agents busy.
	reviewPerPath = time.Millisecond
	// stayFor is the least time between two moves to another agent. Without it, the client would swing between two agents that each
	// have a delete that the other lacks.
	stayFor = 10 * time.Second
)

// hide marks outdated values as hidden, and returns those that may be shown after all, because their delete does not count. It asks
// the agents only about values that were not hidden before; review asks about the others.
func (t *failover) hide(ctx context.Context, old ...*apiv1.Entry) (shown []*apiv1.Entry) {
	asked := map[string]record.Version{}
	t.mu.Lock()
	for _, e := range old {
		if t.hidden[e.GetPath()] == "" {
			asked[e.GetPath()] = t.deletes.last[e.GetPath()]
		}
		t.hidden[e.GetPath()] = e.GetVersion()
	}
	t.mu.Unlock()
	if len(asked) > 0 {
		f := survey(ctx, t.Client, asked)
		ended := slices.Concat(f.void, f.replaced) // after a reset of the clock, an older value can replace a delete
		t.forget(asked, ended)
		if n := len(asked) - len(ended); n > 0 {
			t.log.Warn("the agent in use is behind: values that were deleted on another agent stay deleted", "values", n)
		}
	}
	return slices.DeleteFunc(old, t.outdated)
}

// review asks the agents about the hidden values again and again, until ctx ends. It returns mirror.ErrReset when the mirror has to
// list all values again.
func (t *failover) review(ctx context.Context) error {
	for {
		asked := map[string]record.Version{}
		t.mu.Lock()
		for path := range t.hidden {
			asked[path] = t.deletes.last[path]
		}
		t.mu.Unlock()
		if len(asked) > 0 && t.conclude(asked, survey(ctx, t.Client, asked)) {
			t.mustRelist.Store(true)
			return mirror.ErrReset
		}
		if !pause.For(ctx, reviewEvery+time.Duration(len(asked))*reviewPerPath) {
			return ctx.Err()
		}
	}
}

// conclude acts on the findings of a survey about the deletes in asked. It reports whether a new list may differ from the last one.
func (t *failover) conclude(asked map[string]record.Version, f findings) bool {
	t.forget(asked, f.void)
	t.mu.Lock()
	for _, path := range slices.Concat(f.arrived, f.replaced) {
		delete(t.hidden, path)
	}
	t.mu.Unlock()
	// Even a delete that has arrived needs a new list: the watch may still follow an agent that the client has left.
	return t.move(f.better) || len(f.void)+len(f.replaced)+len(f.arrived) > 0
}

// move moves the client to another agent by calling better, and reports whether it did. It does nothing if better is nil, or if the
// last move was less than stayFor ago.
func (t *failover) move(better func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if better == nil || time.Since(t.lastMove) < stayFor {
		return false
	}
	t.lastMove = time.Now()
	better()
	return true
}
