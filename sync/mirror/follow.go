package mirror

import (
	"context"
	"errors"
	"fmt"
	"path"
	"sync"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/internal/pause"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
)

const (
	// watchWait is how long a pass waits for the watch if the source does not have all any more that it has shown.
	watchWait = 200 * time.Millisecond
	// rootCheckEvery is how often a mirror looks whether its directory was replaced, which no watch of it reports.
	rootCheckEvery = 2 * time.Second
	// maxPasses is how often a mirror looks again while the source moves on.
	maxPasses = 50
	// retryMin and retryMax bound the delay after which paths that failed are tried again.
	retryMin = time.Second
	retryMax = time.Minute
)

// once brings the directory to the state of the source and leaves.
func (m *Mirror) once(ctx context.Context, j *journal.Journal) (err error) {
	if j.Summary().Refusals.Any() { // to call Once is to ask for another try
		if err := j.Append(journal.Record{Refused: &journal.Refusals{}}); err != nil {
			return err
		}
	}
	s, _, err := m.open(ctx, j, true)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	s.publisher.openFor = plan.MaxSettling
	for passes := 1; ; passes++ {
		if err := s.pass(ctx); err != nil {
			return err
		}
		if s.outdated == 0 && !s.publisher.unsettled() || s.outdated > 0 && passes > maxPasses {
			break
		}
		if len(s.publisher.settling) > 0 && !pause.For(ctx, m.settle) {
			return ctx.Err()
		}
		if _, err := s.list(ctx); err != nil {
			return err
		}
	}
	if s.outdated > 0 {
		return fmt.Errorf("mirror %s: %w: the source changes all the time", m.o.Dir, ErrIncomplete)
	}
	for p := range s.publisher.settling {
		s.failing[p] = "it changes all the time"
	}
	err = s.result()
	if output := s.output(); err != nil && output != "" {
		err = fmt.Errorf("%w: %s", err, output)
	}
	return err
}

// session mirrors until an error ends it. Synced reports whether the first pass succeeded.
func (m *Mirror) session(ctx context.Context, j *journal.Journal) (synced bool, err error) {
	m.o.Triggers.Changing(ctx)
	if m.o.Await != nil {
		if err := m.o.Await(ctx); err != nil {
			return false, err
		}
	}
	s, cursor, err := m.open(ctx, j, false)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	ctx, cancel := context.WithCancel(ctx)
	box, ended := newInbox(), make(chan error, 1)
	box.complete, s.inbox = m.o.Triggers.Complete, box
	go func() { ended <- m.src.Watch(ctx, m.o.Prefix, cursor, box.put) }()
	defer func() {
		cancel()
		<-ended //nolint:errcheck // follow has returned it, or ctx has ended
	}()
	return s.follow(ctx, box, ended)
}

// follow passes over what is dirty, then waits for more, until the watch ends or a pass fails.
func (s *session) follow(ctx context.Context, box *inbox, ended chan error) (synced bool, err error) {
	recheck := time.NewTimer(jitter(s.m.o.Recheck))
	defer recheck.Stop()
	s.watchLocal()
	defer s.local.Close()
	retry := time.NewTimer(time.Hour)
	defer retry.Stop()
	guard := time.NewTicker(rootCheckEvery)
	defer guard.Stop()
	for waits, failures := 0, 0; ; {
		if err := s.pass(ctx); err != nil {
			return synced, err
		}
		synced = true
		if s.outdated == 0 {
			box.placed()
		}
		switch {
		case s.publisher.unsettled():
			retry.Reset(max(s.m.settle, watchWait))
		case s.outdated > 0 && waits == maxPasses:
			return synced, fmt.Errorf("%w: the source does not have what it shows", ErrReset)
		case s.outdated > 0:
			waits++
			retry.Reset(watchWait)
		case len(s.failing) > 0, s.rollback.failure != "":
			waits, failures = 0, failures+1
			retry.Reset(jitter(min(retryMin<<min(failures-1, 10), retryMax)))
		default:
			waits, failures = 0, 0
			retry.Stop()
		}
		var expired <-chan time.Time
		if !s.stepper.NextExpiry.IsZero() {
			expired = time.After(time.Until(s.stepper.NextExpiry))
		}
	wait:
		select {
		case <-expired:
		case <-guard.C:
			if s.root.Check() == nil { // else the next pass meets the error
				goto wait
			}
		case <-ctx.Done():
			return synced, ctx.Err()
		case err := <-ended:
			ended <- err // for session, which waits for the end of the watch
			if err == nil {
				err = errors.New("it ended")
			}
			return synced, fmt.Errorf("watch %s: %w", s.m.o.Prefix, err)
		case <-box.wake:
			if s.stepper.Pinned {
				return synced, errStartAgain
			}
			s.m.o.Triggers.Changing(ctx)
			s.take(box)
			s.stepper.Retry, failures = true, 0 // it may be the repair
		case <-s.m.wake:
			// the next plan looks at what was confirmed, or has its turn
		case <-s.local.Wake():
			s.takeLocal()
		case <-retry.C:
			s.takeLocal()
			s.stepper.Retry = true
			for p := range s.failing {
				s.mark(p)
			}
		case <-recheck.C:
			if s.stepper.Pinned || s.stepper.FillHeld != "" { // other hosts may have moved on
				return synced, errStartAgain
			}
			s.m.findReplaced()
			s.local.Rescan()
			s.takeLocal()
			s.markAll()
			recheck.Reset(jitter(s.m.o.Recheck))
		}
	}
}

// take makes the changes that have come part of what is wanted.
func (s *session) take(box *inbox) {
	for p := range s.retained { // the right to read them may be back
		s.mark(p)
	}
	for _, c := range box.take() {
		dirty := func(path string) { s.dirty[path] = c.Version }
		if c.Deleted && record.Confirms(c.Path) {
			s.mark(s.desired.Relative(path.Dir(c.Path)))
		} else if c.Deleted {
			s.desired.Remove(c.Path, dirty)
		} else {
			s.show(c.File, dirty)
		}
	}
}

// inbox collects the changes of a watch during a pass. A later change of a path replaces the one before, so that it
// never holds more changes than the prefix has paths. It hands on the changes of a write when all of them are there.
type inbox struct {
	wake     chan struct{}      // receives when there is something to take
	complete func(state uint64) // called when the files have all changes up to a state of the source

	mu      sync.Mutex
	open    []Change // of a write that is not complete yet
	ready   map[string]Change
	done    bool   // what was taken is in place, as far as it can be
	reached uint64 // Change.Reached of the last message without a path
	whole   bool   // no change has come since that message
}

func newInbox() *inbox {
	return &inbox{wake: make(chan struct{}, 1), complete: func(uint64) {}, ready: map[string]Change{}}
}

// put adds a change. It does not block.
func (b *inbox) put(c Change) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if c.Rights {
		pause.Wake(b.wake)
		return nil
	}
	b.whole = c.Path == ""
	if b.whole {
		b.reached = c.Reached
		b.conclude()
		return nil
	}
	b.open = append(b.open, c)
	if c.More {
		return nil
	}
	for _, c := range b.open {
		b.ready[c.Path] = c
	}
	b.open = nil
	pause.Wake(b.wake)
	return nil
}

// take empties the inbox.
func (b *inbox) take() map[string]Change {
	b.mu.Lock()
	defer b.mu.Unlock()
	ready := b.ready
	b.ready, b.done = map[string]Change{}, false
	return ready
}

// has reports whether a change has come for a path that matches.
func (b *inbox) has(matches func(path string) bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for path := range b.ready {
		if matches(path) {
			return true
		}
	}
	return false
}

// changing says that files change until placed is called, although nothing may have come. The inbox may be nil.
func (b *inbox) changing() {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.done = false
}

// placed says that what was taken is in place.
func (b *inbox) placed() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.done = true
	b.conclude()
}

// conclude calls complete if everything up to a known state is in place.
func (b *inbox) conclude() {
	if b.done && b.whole && len(b.open)+len(b.ready) == 0 {
		b.complete(b.reached)
	}
}
