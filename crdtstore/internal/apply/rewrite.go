package apply

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/sys/pause"
)

// After an erasure, dropped bytes must leave the segments and the files of the database. Row mq says that this is due. Another goroutine
// leads that work (crdtstore/purge.go); this file has its steps in the apply loop.

// rewrites counts the requests for a rewrite in this run. One is due while the counts differ. Only the apply loop raises requested.
type rewrites struct {
	requested, served atomic.Uint64
	wake              pause.Signal
}

func (r *rewrites) request() {
	r.requested.Add(1)
	r.wake.Notify()
}

// loadRewrite reads row mq.
func (l *Loop) loadRewrite(v disk.View) error {
	_, due, err := v.Get(schema.RewriteKey)
	if due {
		l.rewrites.request()
	}
	return err
}

// requestRewrite asks that no byte stays on the disk of what this turn and earlier ones have dropped.
func (t *Turn) requestRewrite() {
	t.rows.Set(schema.RewriteKey, nil)
	t.loop.rewrites.request()
}

// RewriteDue returns the number of requests for a rewrite so far, and whether any of them is not served.
func (l *Loop) RewriteDue() (requests uint64, due bool) {
	served := l.rewrites.served.Load()
	requests = l.rewrites.requested.Load()
	return requests, requests != served
}

// AwaitRewriteDue waits until a rewrite is due. It returns false if ctx ends first. Only one goroutine may call it.
func (l *Loop) AwaitRewriteDue(ctx context.Context) bool {
	for ctx.Err() == nil {
		if _, due := l.RewriteDue(); due {
			return true
		}
		l.rewrites.wake.Wait(ctx)
	}
	return false
}

// Rewritten notes that a rewrite has served so many requests.
func (l *Loop) Rewritten(requests uint64) { l.rewrites.served.Store(requests) }

// SkipRewrite serves all requests without a rewrite, for rows in memory.
func (t *Turn) SkipRewrite() error {
	t.rows.Delete(schema.RewriteKey)
	t.loop.Rewritten(t.loop.rewrites.requested.Load())
	return nil
}

// CondemnSegments has the next turns move the live entries out of all segments that have dead ones.
func (t *Turn) CondemnSegments() error {
	t.condemnSegments()
	return nil
}

// condemnSegments is CondemnSegments as a part of another task.
func (t *Turn) condemnSegments() {
	all := &t.loop.segments
	for number, g := range all.all {
		if g.Live < g.Size {
			g.Withdrawn, all.withdrawn = true, true
			t.segments[number] = true
		}
	}
}

// MovesCondemned reports whether the turns are still emptying condemned segments. It fails if they have had to leave one.
func (t *Turn) MovesCondemned() (bool, error) {
	for _, g := range t.loop.segments.all {
		switch {
		case !g.Withdrawn:
		case t.loop.hasGarbage():
			return true, nil
		case t.loop.segments.withdrawn:
			return false, fmt.Errorf("%w: no space to move values out of a segment", disk.ErrFull)
		default:
			return false, errors.New("a damaged value keeps a segment in use")
		}
	}
	return false, nil
}

// between is a function that runs between two turns.
type between struct {
	do   func() error
	done chan error
}

func (r *between) enqueue(q *queue) { q.between = append(q.between, r) }

// Between runs do on the goroutine of the loop, when all turns are synced and none holds a view. Requests wait meanwhile. It returns the
// error of do, and one that wraps schema.ErrNotReopened also ends Run. Once the loop has the request, Between waits even if ctx ends, so
// do never outlasts it.
func (l *Loop) Between(ctx context.Context, do func() error) error {
	r := &between{do, make(chan error, 1)}
	if err := l.Send(ctx, r); err != nil {
		return err
	}
	outcome, err := Await(context.WithoutCancel(ctx), l, r.done)
	return errors.Join(err, outcome)
}

// runBetween runs the functions that wait for Between.
func (l *Loop) runBetween() error {
	for len(l.queue.between) > 0 {
		if err := l.Sync(); err != nil {
			return err
		}
		r := l.queue.between[0]
		l.queue.between = l.queue.between[1:]
		err := r.do()
		r.done <- err
		if errors.Is(err, schema.ErrNotReopened) {
			return err
		}
	}
	return nil
}
