package crdtstore

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/compact"
	"syncagent/internal/record"
)

// The eraser drops the entries that accepted orders end, unless a mirror of this host needs them. It is no part of a turn, because it
// asks other processes. It sleeps while no path is open. Each drop asks for a purge, which takes the bytes off the disk.

const (
	// firstRound is the wait before paths that stay open are looked at again. It doubles up to lastRound.
	firstRound, lastRound = 250 * time.Millisecond, 10 * time.Second
	// roundWhenAsked is that wait while a member asks, at most.
	roundWhenAsked = time.Second
	// restAfterRound is the least wait, in multiples of the time that the turns of the last round took: there may be very many paths.
	restAfterRound = 10
	// askAtOnce is about how many paths the mirrors are asked at a time.
	askAtOnce = 10_000
)

// keepErased makes rounds whenever paths are open, until ctx ends.
func (s *Store) keepErased(ctx context.Context) {
	open := s.loop.Open
	for wait := firstRound; ctx.Err() == nil; {
		if len(open.Keys()) == 0 {
			open.Changed.Wait(ctx)
			wait = firstRound
			continue
		}
		var took time.Duration
		err := s.eraseRound(ctx, func(do func(*apply.Turn) error) error {
			began := time.Now()
			defer func() { took += time.Since(began) }()
			return s.loop.RunTask(ctx, do)
		})
		if err != nil && ctx.Err() == nil && !errors.Is(err, ErrDiskFull) { // that has its alarm
			s.log.Warn("erased values not dropped", "error", err)
		}
		wait = min(max(wait, restAfterRound*took), restAfterRound*lastRound)
		if s.awaitRound(ctx, wait) {
			wait = firstRound
		} else {
			wait = min(2*wait, lastRound)
		}
	}
}

// awaitRound waits for the next round, and reports whether something has changed.
func (s *Store) awaitRound(ctx context.Context, wait time.Duration) (changed bool) {
	select {
	case <-s.loop.Open.Changed:
		return true
	case <-s.asked:
		return s.loop.Open.Changed.WaitOr(ctx, time.After(min(wait, roundWhenAsked)))
	case <-time.After(wait):
	case <-ctx.Done():
	}
	return false
}

// eraseRound looks at all open paths once.
func (s *Store) eraseRound(ctx context.Context, do compact.Run) error {
	s.purging.dropping.Store(true)
	defer s.purging.dropping.Store(false)
	for paths := range slices.Chunk(s.loop.Open.Keys(), askAtOnce) {
		if err := erasePaths(do, paths, apply.EraseBy{SyncedAt: s.syncedAt()}); err != nil {
			return err
		}
		paths, answer := s.askMirrors(ctx, paths)
		if err := erasePaths(do, paths, answer); err != nil {
			return err
		}
	}
	return nil
}

func erasePaths(do compact.Run, paths []record.Tag, by apply.EraseBy) error {
	for len(paths) > 0 {
		var done int
		some := paths // the turn may come after this function has returned
		err := do(func(t *apply.Turn) (err error) {
			done, err = t.Erase(some, by)
			return err
		})
		if err != nil {
			return err
		}
		paths = paths[done:]
	}
	return nil
}

// askMirrors returns those of the paths that hold erased values, and which of these values the mirrors need.
func (s *Store) askMirrors(ctx context.Context, paths []record.Tag) (holding []record.Tag, answer apply.EraseBy) {
	answer.InUse = map[record.Version]bool{}
	for _, path := range paths {
		p, _ := s.loop.Open.Get(path)
		values := slices.Concat(p.Unasked, p.Spared)
		for _, v := range values {
			answer.InUse[v] = false
		}
		if len(values) > 0 {
			holding = append(holding, path)
		}
	}
	if len(holding) == 0 || s.options.InUse == nil {
		return holding, answer
	}
	used, complete := s.options.InUse(ctx, holding)
	if ctx.Err() != nil { // the mirrors may have stopped before they could answer
		return nil, answer
	}
	for _, v := range used {
		if _, asked := answer.InUse[v]; asked {
			answer.InUse[v] = true
		}
	}
	answer.Silent = !complete
	return holding, answer
}

// syncedAt returns the agent time at which the last complete sync began, or 0. The only member always has all that there is.
func (s *Store) syncedAt() int64 {
	if slices.Equal(s.Policy().Members(), []record.PublicKey{s.self}) {
		return math.MaxInt64
	}
	return s.compactor.SyncedAt()
}
