package apply

import (
	"context"

	"syncagent/crdtstore/internal/schema"
)

// Task is what the apply loop does for another goroutine, in a turn of its own. An error of do ends Run. If the turn stands and the
// caller is refused, Refuse says why.
type Task struct {
	do   func(*Turn) error
	Done chan error
}

// NewTask returns a task that has not been sent.
func NewTask(do func(*Turn) error) *Task { return &Task{do, make(chan error, 1)} }

// RunTask has the apply loop do something in a turn of its own, and waits until that is committed, and synced if it made blocks.
func (l *Loop) RunTask(ctx context.Context, do func(*Turn) error) error {
	return l.Do(ctx, NewTask(do))
}

// Do is RunTask for a task that is made already.
func (l *Loop) Do(ctx context.Context, r *Task) error {
	if err := l.Send(ctx, r); err != nil {
		return err
	}
	outcome, err := Await(ctx, l, r.Done)
	if err != nil {
		return err
	}
	return outcome
}

// Refuse gives the caller of a task an error, although the turn stands. The task returns what Refuse returns.
func (t *Turn) Refuse(reason error) error {
	t.refusal = reason
	return nil
}

// RequestScrub makes the next start rewrite the store.
func (t *Turn) RequestScrub() error {
	t.rows.Set(schema.ScrubKey, nil)
	return nil
}
