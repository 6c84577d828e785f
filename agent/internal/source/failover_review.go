package source

import (
	"context"
	"maps"
	"slices"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/crdtstore/record"
	"syncagent/internal/pause"
	"syncagent/sync/mirror"
)

const (
	// The agents are asked about hidden values every reviewEvery, plus reviewPerPath for each of them.
	reviewEvery   = 2 * time.Second
	reviewPerPath = time.Millisecond
	// surveyTimeout, plus reviewPerPath for each path, is how long one agent may take to answer.
	surveyTimeout = 5 * time.Second
	// stayFor is the least time between two moves. Each of two agents may have a delete that the other lacks.
	stayFor = 10 * time.Second
)

// findings are what the agents say about some deletes.
type findings struct {
	ended    []string // paths whose delete is void, or that no agent has
	replaced []string // the agent in use knows the delete, and shows a value all the same
	arrived  []string // the agent in use shows the delete
	better   func()   // moves the client to an agent with a delete that the one in use lacks; nil: there is none
}

// survey asks one agent after the other about the deletes that none before it has. An agent that does not answer, or may not read a
// path, may be the one that has its delete.
func survey(ctx context.Context, c *client.Client, deletes map[string]record.Version) (f findings) {
	open := maps.Clone(deletes)
	lacking := map[string]int{} // agents, by path
	agents := 0
	for kv, use := range c.EachAgent() {
		agents++
		asked := knownRequest(open)
		limited, cancel := context.WithTimeout(ctx, surveyTimeout+time.Duration(len(asked))*reviewPerPath)
		answers, err := (&client.Client{KV: kv}).Known(limited, asked)
		cancel()
		if err != nil || len(answers) != len(asked) {
			continue
		}
		for i, a := range answers {
			path := asked[i].GetPath()
			switch {
			case a.GetWithdrawn():
				continue
			case a.GetRevoked():
				f.ended = append(f.ended, path)
			case !a.GetKnown():
				lacking[path]++
				continue
			case agents > 1:
				f.better = use
			case a.GetDeleted() != nil:
				f.arrived = append(f.arrived, path)
			default:
				f.replaced = append(f.replaced, path)
			}
			delete(open, path)
		}
	}
	for path, n := range lacking {
		if n == agents {
			f.ended = append(f.ended, path)
		}
	}
	return f
}

// hide takes outdated values, and returns those whose delete does not count. It leaves those that are hidden already to review.
func (t *forwardOnly) hide(ctx context.Context, old ...*apiv1.Entry) (shown []*apiv1.Entry) {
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
		ended := slices.Concat(f.ended, f.replaced) // an older value replaces a delete after a reset of the clock
		t.forget(asked, ended)
		if n := len(asked) - len(ended); n > 0 {
			t.log.Warn("the agent in use is behind: values that were deleted on another agent stay deleted", "values", n)
		}
	}
	return slices.DeleteFunc(old, t.outdated)
}

// review asks about the hidden values until ctx ends. It returns mirror.ErrReset when the mirror has to list again.
func (t *forwardOnly) review(ctx context.Context) error {
	for {
		asked := map[string]record.Version{}
		t.mu.Lock()
		for path := range t.hidden {
			asked[path] = t.deletes.last[path]
		}
		t.mu.Unlock()
		if len(asked) > 0 && t.conclude(asked, survey(ctx, t.Client, asked)) {
			t.released.Store(true)
			return mirror.ErrReset
		}
		if !pause.For(ctx, reviewEvery+time.Duration(len(asked))*reviewPerPath) {
			return ctx.Err()
		}
	}
}

// conclude acts on findings about hidden values, and reports whether a new list may differ.
func (t *forwardOnly) conclude(asked map[string]record.Version, f findings) bool {
	t.forget(asked, f.ended)
	t.mu.Lock()
	for _, path := range slices.Concat(f.arrived, f.replaced) {
		delete(t.hidden, path)
	}
	t.mu.Unlock()
	// The client may have left the agent of the watch, so even a delete that has arrived needs a list.
	return t.move(f.better) || len(f.ended)+len(f.replaced)+len(f.arrived) > 0
}

// forget drops the deletes of some paths, unless later ones have come since the question.
func (t *forwardOnly) forget(asked map[string]record.Version, paths []string) {
	defer t.save()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, path := range paths {
		delete(t.hidden, path)
		if t.deletes.last[path] == asked[path] {
			t.deletes.set(path, record.Version{})
		}
	}
}

// move calls findings.better, and reports whether it has.
func (t *forwardOnly) move(better func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if better == nil || time.Since(t.moved) < stayFor {
		return false
	}
	t.moved = time.Now()
	better()
	return true
}
