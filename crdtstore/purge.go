package crdtstore

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/erasure"
	"syncagent/internal/sys/pause"
)

// An erasure drops entries, but their bytes stay in segments and in the files of the database. A purge rewrites both while the store
// runs. Writes wait while the rows are copied, so purges are rare: requests share one, and a failed one is not repeated at once.

const (
	// purgeQuiet is for how long no new request may have come before a purge begins, and purgeAtLatest when it begins anyway.
	purgeQuiet, purgeAtLatest = 500 * time.Millisecond, 5 * time.Second
	// purgeAfterDrops is for how long it waits beyond that while entries are being dropped. Each purge copies the whole store, so the
	// erasure of a large prefix must not cause one every few seconds.
	purgeAfterDrops = 2 * time.Minute
	// firstRetry is the wait after a failed purge. It doubles up to lastRetry.
	firstRetry, lastRetry = 5 * time.Second, 10 * time.Minute
	// restAfterPurge and restAfterFailure are the least waits before the next purge, in multiples of the time for which writes waited.
	restAfterPurge, restAfterFailure = 2, 10
	// segmentsLook is how often a purge looks whether the segments are rewritten.
	segmentsLook = 50 * time.Millisecond
)

// purging is what the purges share with the rest of a store.
type purging struct {
	rows     *schema.Rewritable               // Store.kv; nil for rows in memory
	replaced pause.Signal                     // for awaitDamage
	failure  atomic.Pointer[erasure.Obstacle] // of the last purge; nil: it succeeded
	dropping atomic.Bool                      // the eraser is in a round, which may bring more requests
}

// keepPurged makes a purge whenever one is due, until ctx ends.
func (s *Store) keepPurged(ctx context.Context) {
	retry := firstRetry
	for s.loop.AwaitRewriteDue(ctx) {
		s.awaitQuiet(ctx)
		paused, err := s.purge(ctx)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			s.purging.failure.Store(nil)
			s.log.Info("store rewritten, so that its files hold nothing that was erased", "writes_waited", paused.Round(time.Millisecond))
			retry = firstRetry
			pause.For(ctx, restAfterPurge*paused)
			continue
		}
		failure := obstacleOf(err)
		if before := s.purging.failure.Swap(&failure); before == nil || before.Reason != failure.Reason {
			s.log.Warn("erased values are still in the files of the store; the rewrite is tried again", "error", err)
		}
		if failure.Reason == erasure.NoRoom && paused == 0 {
			retry = firstRetry // such an attempt costs nothing, and the operator who frees space should not wait
		}
		pause.For(ctx, max(retry, restAfterFailure*paused))
		retry = min(2*retry, lastRetry)
	}
}

// awaitQuiet waits for the requests that come together.
func (s *Store) awaitQuiet(ctx context.Context) {
	for idle, dropping := time.Duration(0), time.Duration(0); idle < purgeAtLatest && dropping < purgeAfterDrops; {
		before, _ := s.loop.RewriteDue()
		if !pause.For(ctx, purgeQuiet) {
			return
		}
		now, _ := s.loop.RewriteDue()
		switch {
		case s.purging.dropping.Load():
			dropping += purgeQuiet
		case now == before:
			return
		default:
			idle += purgeQuiet
		}
	}
}

// obstacleOf returns what members are told about a failed purge.
func obstacleOf(err error) erasure.Obstacle {
	reason := erasure.Failed
	switch {
	case errors.Is(err, schema.ErrBusy):
		reason = erasure.Working
	case disk.IsFull(err):
		reason = erasure.NoRoom
	}
	return erasure.Obstacle{Reason: reason, Detail: err.Error()}
}

// purge rewrites the segments and the database once, and returns for how long writes waited. Sweep removes the files of the old segments.
func (s *Store) purge(ctx context.Context) (paused time.Duration, err error) {
	rows := s.purging.rows
	if rows == nil {
		return 0, s.purgeInMemory(ctx)
	}
	if err := rows.AwaitUsers(ctx); err != nil {
		return 0, err
	}
	release, err := s.compactor.Hold(ctx) // a compaction keeps a view open while it waits for turns
	if err != nil {
		return 0, err
	}
	defer release()
	requests, err := s.purgeSegments(ctx)
	if err != nil {
		return 0, err
	}
	if err := rows.Prepare(); err != nil {
		return 0, err
	}
	err = s.loop.Between(ctx, func() error {
		began := time.Now()
		defer func() { paused = time.Since(began) }()
		now, _ := s.loop.RewriteDue()
		return rows.Rewrite(ctx, now != requests) // what was dropped since may lie in a segment
	})
	s.purging.replaced.Notify()
	notTidied := rows.Tidy()
	if err := cmp.Or(err, notTidied); err != nil {
		return paused, err
	}
	s.loop.Rewritten(requests)
	return paused, nil
}

// purgeSegments moves the live entries out of all segments with dead ones. It returns the number of requests that this serves.
func (s *Store) purgeSegments(ctx context.Context) (requests uint64, err error) {
	requests, _ = s.loop.RewriteDue() // their turns end before the next task begins
	if err := s.loop.RunTask(ctx, (*apply.Turn).CondemnSegments); err != nil {
		return 0, err
	}
	for {
		var moving bool
		err := s.loop.RunTask(ctx, func(t *apply.Turn) error {
			var left error
			moving, left = t.MovesCondemned()
			return t.Refuse(left)
		})
		if err != nil || !moving {
			return requests, err
		}
		if !pause.For(ctx, segmentsLook) {
			return 0, ctx.Err()
		}
	}
}

// purgeInMemory is purge for the rows of a test, which keep nothing that is deleted.
func (s *Store) purgeInMemory(ctx context.Context) error {
	requests, err := s.purgeSegments(ctx)
	if err != nil {
		return err
	}
	return s.loop.RunTask(ctx, func(t *apply.Turn) error {
		if now, _ := s.loop.RewriteDue(); now != requests {
			return nil
		}
		return t.SkipRewrite()
	})
}
