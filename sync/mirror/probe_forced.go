package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror/internal/check"
	"syncagent/sync/mirror/internal/statedir"
	"syncagent/sync/mirror/internal/step"
	"syncagent/sync/trigger"
)

// Nothing can refuse a forced step, but it can break the application. So the probe runs afterwards, only to report: in a goroutine of
// its own, for which no pass waits, and without a verdict. For its use with a restart lock, see lock.go. It also
// watches an application that a rollback has not brought back, since the retry of the change waits for that; see probe_retry.go.

const (
	// unprobedFile exists while that probe has yet to succeed, so that a restart hides no failure.
	unprobedFile = ".unprobed"
	// maxProbePause bounds the growing pauses of a probe that keeps failing.
	maxProbePause = 10 * time.Second
)

// lookout runs Options.Probe after forced steps. It is safe for concurrent use. A nil one does nothing.
type lookout struct {
	o     *Options
	state statedir.State
	board *board
	wake  chan struct{} // receives when it may run again
	retry func()        // has the mirror make a pass

	postponed *postponement // see postponed.go

	mu     sync.Mutex
	job    check.Job
	due    bool               // the probe has not passed since the last forced step
	up     bool               // it has run since then, and its last run has succeeded
	paused bool               // a pass changes files, or runs the probe itself
	cancel context.CancelFunc // ends the present series of runs

	down    bool // with due: the files of a rollback have failed the probe, so it has to succeed for all of the hold
	revived bool // it has done that since the last call of takeRevival
	wasDue  bool // before the postponement

	oldFiles map[string]step.OldFiles // as in oldFilesFile

	failsSince time.Time // the first of the failed runs in a row; zero: the last run has succeeded
	failedLast time.Time // the last of them; the time of a pause after it says nothing about the application
}

// newLookout returns nil for a mirror without a probe.
func (m *Mirror) newLookout() *lookout {
	if len(m.o.Probe) == 0 {
		return nil
	}
	_, err := m.state().ReadFile(unprobedFile)
	l := &lookout{
		o: &m.o, state: m.state(), board: m.board, wake: make(chan struct{}, 1), due: err == nil, paused: true, cancel: func() {},
		retry: m.RetryNow, postponed: &m.postponed, oldFiles: recall[step.OldFiles](m.state(), oldFilesFile),
		job: check.Job{Command: trigger.Command{Args: m.o.Probe, Timeout: m.o.Timeout}, Prefix: m.o.Prefix, Dir: m.o.Dir, Runner: m.run},
	}
	if l.hasOldFiles(step.OldFilesUnknown) {
		l.setDue(true)
	}
	l.down = l.due && l.hasOldFiles(step.OldFilesUnknown, step.OldFilesFailed)
	return l
}

// change calls fn with the lock.
func (l *lookout) change(fn func()) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	fn()
}

// pause stops the probe until resume. It does not wait for the end of the command.
func (l *lookout) pause() {
	l.change(func() {
		l.paused = true
		l.cancel()
	})
}

func (l *lookout) resume() {
	l.change(func() {
		if l.paused && l.due {
			pause.Wake(l.wake)
		}
		l.paused = false
	})
}

// forced is called during a pause, before a forced step changes these files.
func (l *lookout) forced(paths []string) {
	l.change(func() {
		l.job.Paths, l.up = nil, false
		for _, path := range paths {
			l.job.Paths = append(l.job.Paths, l.o.absolute(path))
		}
		l.setDue(true)
	})
}

// stayedDown is forced for the files of a rollback that have not passed the probe. Failure is nil if that was cut short.
func (l *lookout) stayedDown(paths []string, failure error) {
	l.forced(paths)
	l.change(func() {
		l.down = true
		if failure != nil { // the application has had its time to come up
			l.report(failure)
			l.failsSince = l.failedLast.Add(-l.o.Timeout)
		}
	})
}

// takeRevival reports whether such an application has come back since the last call.
func (l *lookout) takeRevival() (revived bool) {
	l.change(func() { revived, l.revived = l.revived, false })
	return revived
}

// passed is called during a pause, when the files in place have passed the probe.
func (l *lookout) passed() {
	l.change(func() {
		l.report(nil)
		l.setDue(false)
	})
}

// IsDue reports whether the probe has yet to pass.
func (l *lookout) IsDue() (due bool) {
	l.change(func() { due = l.due })
	return due
}

// isUp reports whether the application answers the probe since the last forced step, even if the hold is not over.
func (l *lookout) isUp() (up bool) {
	l.change(func() { up = l.up })
	return up
}

// keepsFailing reports whether the probe has failed for longer than a trial gives the application to come up. Until then a restart lock
// must not take the next change of the host for a repair.
func (l *lookout) keepsFailing() (fails bool) {
	l.change(func() { fails = l.isPastTimeout() })
	return fails
}

// isPastTimeout is keepsFailing, and needs the lock.
func (l *lookout) isPastTimeout() bool {
	return !l.failsSince.IsZero() && l.failedLast.Sub(l.failsSince) >= l.o.Timeout
}

// setDue needs the lock.
func (l *lookout) setDue(due bool) {
	var err error
	switch {
	case due == l.due:
	case due:
		err = l.state.WriteFile(unprobedFile, nil)
	default:
		err = l.state.RemoveFile(unprobedFile)
	}
	l.due = due
	if !due && !l.postponed.isOn() { // else the overtaken files have passed
		l.postponed.textBack.Store(false)
	}
	if l.down && !due {
		l.down, l.revived = false, true
		l.judgeOldFiles(step.OldFilesPassed)
		l.retry()
	}
	if err != nil {
		l.o.Log.Warn("cannot record for a restart whether the probe is due", "dir", l.o.Dir, "error", err)
	}
}

// report posts the result of a run. It needs the lock.
func (l *lookout) report(failure error) {
	l.up = failure == nil
	switch postponed := l.postponed.isOn(); {
	case postponed && failure != nil: // after the timeout, one failure has the old files loaded
		l.failedLast = time.Now()
		if l.isPastTimeout() {
			l.retry()
		}
		return
	case postponed: // a success does not extend the time to come up
	case failure == nil:
		l.failsSince, l.failedLast = time.Time{}, time.Time{}
	default:
		l.failedLast = time.Now()
		l.failsSince = cmp.Or(l.failsSince, l.failedLast)
	}
	l.board.set(func(s *Status) {
		switch {
		case failure != nil && s.ProbeFails == "" && l.down:
			l.o.Log.Warn("the probe still fails after a rollback", "dir", l.o.Dir, "error", failure)
		case failure != nil && s.ProbeFails == "":
			l.o.Log.Warn("the probe fails after a forced step, which is not rolled back", "dir", l.o.Dir, "error", failure)
		case failure == nil && s.ProbeFails != "":
			l.o.Log.Info("the probe succeeds again", "dir", l.o.Dir)
		}
		s.ProbeFails = ""
		if failure != nil && (l.o.MayRun != nil || l.down) {
			s.ProbeFails = fmt.Sprintf("the probe fails: %v; look at the application", failure)
		} else if failure != nil {
			s.ProbeFails = fmt.Sprintf("the probe fails after a forced step: %v; look at the application, since such a step is not rolled back", failure)
		}
	})
}

// run probes whenever that is due, until ctx ends.
func (l *lookout) run(ctx context.Context) {
	if l == nil {
		return
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.wake:
			l.probe(ctx)
		}
	}
}

// probe runs the command until it succeeds after the hold, or until a pause. An earlier success may be that of the old files.
func (l *lookout) probe(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var job check.Job
	var down bool
	l.change(func() {
		job, down = l.job, l.down
		l.cancel = cancel
		if l.paused || !l.due {
			cancel()
		}
	})
	hold := min(l.o.Hold, DefaultHold) // a longer one is meant for waves
	between := min(hold/4, time.Second)
	loads := func(t trigger.Status) bool { return t.Pending && (t.LastError == "" || l.o.MayRun != nil) }
	postponed := l.postponed.isOn() // then it continues the probe of a trial, and no further trigger starts
	if postponed {
		l.awaitRunningTriggers(ctx, between)
	}
	for ctx.Err() == nil && !postponed && (l.o.Triggers.MayRecover() || slices.ContainsFunc(l.o.Triggers.Status(), loads)) {
		pause.For(ctx, between)
	}
	first, failed := between, false
	for began := time.Now(); ctx.Err() == nil; pause.For(ctx, between) {
		if (down || postponed) && failed { // one success would not do: an application that fails now and then would have the change blamed
			began = time.Now()
		}
		held := time.Since(began) >= hold
		r := job.Run(ctx)
		failed = r.Err != nil
		l.change(func() {
			if ctx.Err() != nil {
				return
			}
			l.report(r.Err)
			if l.isPastTimeout() && !postponed {
				l.judgeOldFiles(step.OldFilesFailed)
			}
			if held && r.Err == nil {
				l.setDue(false)
				if !postponed || time.Since(began) >= l.o.Hold { // the application may be running a change that has not had its hold
					cancel()
				}
			}
		})
		switch {
		case postponed, down && !failed:
			between = first
		case down, held:
			between = min(2*between, maxProbePause)
		}
	}
}
