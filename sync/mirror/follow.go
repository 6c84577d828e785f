package mirror

import (
	"context"
	"errors"
	"fmt"
	"path"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror/internal/journal"
)

const (
	// watchWait is how long a pass waits for the watch if the source does not have all any more that it has shown.
	watchWait = 200 * time.Millisecond
	// rootCheckEvery is how often a mirror looks whether its directory was replaced, and for all else that has no event. While it
	// is idle, it looks once in pause.IdleBeat; see isIdle.
	rootCheckEvery = 2 * time.Second
	// fillAgain is how often a mirror whose first fill is held asks again what the others run.
	fillAgain = 5 * time.Second
	// maxPasses is how often a mirror looks again while the source moves on.
	maxPasses = 50
)

// once brings the directory to the state of the source and leaves.
func (m *Mirror) once(ctx context.Context, j *journal.Journal) (err error) {
	// To call Once is to ask for another try. But with waves it may leave the refused change out, which must then stay refused.
	if j.Summary().Refuses() && !m.o.onceFollowsOthers() {
		if err := j.ForgetRefusals(journal.Record{}); err != nil {
			return err
		}
	}
	m.outage = m.newOutage(j)
	defer m.outage.leases.Close()
	m.takeBackAlone(ctx, j, forOnce)
	if err := m.o.awaitOthers(ctx); err != nil {
		return err
	}
	s, _, err := m.open(ctx, j, forOnce)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.close(s)) }()
	if s.rootless {
		s.report("")
		return s.result()
	}
	for passes := 1; ; passes++ {
		if err := s.followOthers(ctx); err != nil {
			return err
		}
		if err := s.pass(ctx); err != nil {
			return err
		}
		if err := s.tidy(); err != nil {
			return err
		}
		s.conflicts.collect(ctx)
		complete := s.todo.outdatedWrites() == 0 && !s.settler.unsettled()
		givesUp := s.todo.outdatedWrites() > 0 && passes > maxPasses
		if complete || givesUp {
			break
		}
		if len(s.settler.waiting()) > 0 && !pause.For(ctx, m.settle) {
			return ctx.Err()
		}
		if _, err := s.list(ctx); err != nil {
			return err
		}
	}
	s.generations.unshareOld(func() bool { return ctx.Err() == nil })
	if s.todo.outdatedWrites() > 0 {
		return fmt.Errorf("mirror %s: %w: the source changes all the time", m.o.Dir, ErrIncomplete)
	}
	for _, p := range s.settler.waiting() {
		s.todo.setFailing(p, "it changes all the time")
	}
	err = errors.Join(s.tellChoice(), s.result())
	if output := s.commands.output(s.todo.found().failing); err != nil && output != "" {
		err = fmt.Errorf("%w: %s", err, output)
	}
	if err != nil && len(s.refill.endPass()) > 0 {
		err = fmt.Errorf("%w\n%s", err, howToRefillOnce)
	}
	return err
}

// session mirrors until an error ends it. Synced reports whether the first pass succeeded.
func (m *Mirror) session(ctx context.Context, j *journal.Journal) (synced bool, err error) {
	m.o.Triggers.Changing(ctx)
	if m.o.Await != nil {
		resume := m.work.Pause() // the agent reports a store that does not catch up
		err := m.outage.untilDue(ctx, m.o.Await)
		resume()
		if err != nil {
			return false, err
		}
	}
	s, cursor, err := m.open(ctx, j, forRun)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, m.close(s)) }()
	ctx, cancel := context.WithCancel(ctx)
	box := s.arrivals.open()
	ended := make(chan error, 1)
	go func() {
		err := s.watch(ctx, cursor)
		s.arrivals.ended.Store(true)
		ended <- err
	}()
	defer func() {
		cancel()
		<-ended //nolint:errcheck // follow has returned it, or ctx has ended
	}()
	if s.rootless {
		return true, s.awaitValue(ctx, box, ended)
	}
	synced, err = s.follow(ctx, box, ended)
	return synced, errors.Join(err, s.runPostponed(ctx))
}

// follow passes over what is dirty, then waits for more, until the watch ends or a pass fails.
func (s *session) follow(ctx context.Context, box *inbox, ended chan error) (synced bool, err error) {
	recheck := time.NewTimer(jitter(s.o.Recheck))
	defer recheck.Stop()
	if s.stepper.Standing().FillHeld != "" {
		recheck.Reset(jitter(min(s.o.Recheck, fillAgain)))
	}
	touched := s.watchLocal()
	defer s.local.Close()
	var retry retries
	checkEvery := rootCheckEvery
	began := time.Now()
	s.generations.unshareLater() // the last session may not have finished that
	for waits := 0; ; {
		refused, planned := s.j.Summary().Refused.Change, time.Now()
		if s.lock.beginWork() {
			s.stepper.RetryNext()
		}
		if s.lock.takeWaited() {
			s.markAll()
		}
		allowed, err := s.stepper.AllowRetry()
		if err != nil {
			return synced, err
		}
		if s.lookout.takeRevival() || allowed {
			s.retryFailed()
		}
		s.markKept()
		if err := s.pass(ctx); err != nil {
			return synced, err
		}
		if s.j.Summary().Refused.Change != refused {
			retry.startOver()
		}
		synced = true
		s.backlog.onlyRetries = false
		if err := s.trySettings(ctx); err != nil {
			return synced, err
		}
		// A trial of settings runs the probe itself, but only if there are files. A deferred command has yet to run.
		if trialProbes := s.settings.undecided() && s.j.FileCount() > 0; !trialProbes && !s.lock.defers() {
			s.lookout.resume()
		}
		if s.todo.outdatedWrites() == 0 {
			box.Placed()
		}
		if err := s.tidy(); err != nil {
			return synced, err
		}
		var again <-chan time.Time // the pass has left work that is neither done nor failed
		switch {
		case s.settler.unsettled():
			again = time.After(max(s.settleFor, watchWait))
		case s.todo.outdatedWrites() > 0 && waits == maxPasses:
			return synced, fmt.Errorf("%w: the source does not have what it shows", ErrReset)
		case s.todo.outdatedWrites() > 0:
			waits++
			again = time.After(watchWait)
		case s.settings.undecided():
			waits, again = 0, time.After(watchWait)
		default:
			waits = 0
		}
		retryDue := retry.after(len(s.todo.found().failing) > 0 || s.loader.lastFailure() != "" || s.stepper.RetriesAside())
		var expired <-chan time.Time
		now := s.stepper.Standing()
		if !now.NextExpiry.IsZero() {
			expired = time.After(time.Until(now.NextExpiry))
		}
		keptExpired := s.keptExpiry(planned)
		look := s.delayer.nextLook()
		s.lock.endWork()
		if !s.isQuiet() {
			checkEvery = rootCheckEvery
		}
	wait:
		s.conflicts.collect(ctx)
		s.work.Allow(rootCheckEvery) // also for the longer wait of an idle mirror, so that a mount that hangs is noticed no later
		select {
		case <-expired:
		case <-keptExpired:
		case <-s.lastFiles.timeIsUp():
		case <-s.postponed.timeIsUp():
		case <-look:
			if s.delayer.isUnchanged(ctx) {
				look = s.delayer.nextLook()
				goto wait
			}
		case <-s.lock.nextLook():
			if !s.lock.mayResume() {
				goto wait
			}
		case <-s.lockCheck.triggerWaits():
			s.lockCheck.clearTriggers(ctx)
			goto wait
		case <-touched:
			checkEvery = rootCheckEvery
			goto wait
		case <-pause.Beat(checkEvery):
			wasIdle := checkEvery == pause.IdleBeat
			checkEvery = rootCheckEvery
			if s.isIdle() && (wasIdle || s.local.WatchRoot()) { // before the check, so that no change lies between them
				checkEvery = pause.IdleBeat
			}
			if err := s.checkExpiries(began); err != nil {
				return synced, err
			}
			if !wasIdle { // else a change of its settings would have touched it
				s.root.note()
			}
			rootIsFine := s.dir.root.Check() == nil // else the next pass meets the error
			if rootIsFine && !s.openFilesChanged() && !s.markFreed() {
				goto wait
			}
		case <-s.generations.unshareTime():
			s.generations.unshareOld(func() bool { return ctx.Err() == nil && len(box.Wakes())+len(s.wake) == 0 })
			goto wait
		case <-s.generations.dropTime():
			s.generations.dropRetired(s.dir.root.Dir)
			goto wait
		case <-ctx.Done():
			return synced, ctx.Err()
		case err := <-ended:
			return synced, s.watchEnded(ended, err)
		case <-box.Wakes():
			box.Wake() // for the look below
		case <-s.wake:
			// the next plan looks at what was confirmed, or has its turn
		case <-s.local.Wake():
			s.takeLocal()
		case <-again:
			s.takeLocal()
			if s.todo.outdatedWrites() > 0 { // the pass may have been a retry
				s.retryFailed()
			}
		case <-retryDue:
			retry.begin()
			s.backlog.onlyRetries = now.NextExpiry.IsZero() || time.Now().Before(now.NextExpiry)
			s.takeLocal()
			s.retryFailed()
		case <-recheck.C:
			if now.Pinned || now.FillHeld != "" { // other hosts may have moved on
				return synced, errStartAgain
			}
			s.keeper.findReplaced()
			s.local.Rescan()
			s.takeLocal()
			s.markAll()
			recheck.Reset(jitter(s.o.Recheck))
		}
		// Whatever has ended the wait, such as the files of a rollback, the pass must not try a change that the source has replaced.
		select {
		case <-box.Wakes():
		default:
			continue
		}
		// What has come would go into a first fill without a turn, so other hosts are asked again. Values with a TTL may come faster than
		// they answer, and count only after a wait.
		outdatesFill := s.stepper.FillsAsOthers() && (now.FillWaited || !s.arrivals.onlyExpiring())
		if now.Pinned || now.Unsure || outdatesFill {
			return synced, errStartAgain
		}
		s.o.Triggers.Changing(ctx)
		s.take()
		if !s.stepper.IsStopped() { // else a repair is a new state, and a value with a TTL must cause no retry
			s.stepper.RetryNext()
			retry.startOver()
		}
	}
}

// isQuiet reports whether no file waits for another program, which no event would announce.
func (s *session) isQuiet() bool {
	hasOpenFiles := !s.settler.rests.IsZero() || (s.openFiles != nil && len(s.openFiles.held) > 0) || (s.writers != nil && len(s.writers.files) > 0)
	return !hasOpenFiles && len(s.todo.found().taken) == 0
}

// isIdle reports whether the routine check has nothing to find within a pause.IdleBeat, unless the root is touched.
func (s *session) isIdle() bool {
	return s.isQuiet() && len(s.outage.expired(time.Now().Add(pause.IdleBeat))) == 0
}

// openFilesChanged reports whether a pass has to look at open files. No event says that one has rested, or that an old one is closed.
func (s *session) openFilesChanged() bool {
	return s.settler.mayHaveRested() || s.openFiles.needPass() || s.writers.dropEnded()
}

// watchEnded returns the error of the session for one that was received from its watch.
func (s *session) watchEnded(ended chan<- error, err error) error {
	ended <- err // for session, which waits for the end of the watch
	if err == nil {
		err = errors.New("it ended")
	}
	return fmt.Errorf("watch %s: %w", s.o.Prefix, err)
}

// retryFailed has the next pass try again what has failed.
func (s *session) retryFailed() {
	s.stepper.RetryNext()
	s.todo.markFailing()
}

// take makes the changes that have come part of what is wanted.
func (s *session) take() {
	s.backlog.onlyRetries = false
	for p := range s.todo.found().retained { // the right to read them may be back
		s.todo.mark(p)
	}
	if s.arrivals.takeRights() {
		for p := range s.todo.found().held { // no change says that the author of a deleted value was revoked
			s.todo.mark(p)
		}
	}
	for _, c := range s.arrivals.take() {
		s.delayer.took(c)
		dirty := func(path string) { s.todo.markChanged(path, c.Version) }
		if c.Deleted && record.Confirms(c.Path) {
			s.todo.mark(s.desired.Relative(path.Dir(c.Path)))
		} else if c.Deleted {
			s.desired.Remove(c.Path, dirty)
		} else {
			s.show(c.File, dirty)
		}
	}
}
