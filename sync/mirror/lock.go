package mirror

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"syncagent/internal/pause"
	"syncagent/internal/progress"
	"syncagent/internal/restartlock"
	"syncagent/sync/mirror/internal/journal"
)

// With Options.MayRun, no command starts without the restart lock. A change gets the lock while it waits for its turn. Everything else
// waits here, outside any timeout:
//
//	a trigger                in its own goroutine, see package trigger
//	a run that is owed       until a later pass, and so does the retry of a refused change
//	the trial of other steps in its pass, with the files in place. It gives way to whatever else must be done
//
// The lock is needed until the probe has passed, so the lookout probes after every command that no trial has probed.

const (
	lockLook = 100 * time.Millisecond
	// lockAfterCrash is how long an interrupted trial waits for the lock, which its host most likely has. The source is not watched meanwhile.
	lockAfterCrash = 5 * time.Second
)

// locker asks for the lock. It outlasts the sessions. A nil one permits everything. Other goroutines read only its atomic fields.
type locker struct {
	permits  func() bool
	deferred bool // this pass has left something undone for lack of the lock

	rests   atomic.Bool // no pass runs, and none waits for the lock
	lookout atomic.Pointer[lookout]
}

func newLocker(o *Options) *locker {
	if o.MayRun == nil {
		return nil
	}
	return &locker{permits: o.MayRun}
}

// mayRun reports whether a command may start. If not, a retry follows as soon as it may.
func (l *locker) mayRun() bool {
	if l == nil || l.permits() {
		return true
	}
	l.deferred = true
	return false
}

func (l *locker) defers() bool { return l != nil && l.deferred }

// beginWork is called before a session or a pass. It reports whether the last one has left something undone.
func (l *locker) beginWork() (deferred bool) {
	if l == nil {
		return false
	}
	l.rests.Store(false)
	deferred, l.deferred = l.deferred, false
	return deferred
}

// endWork is called before the mirror waits.
func (l *locker) endWork() {
	if l != nil {
		l.rests.Store(!l.deferred)
	}
}

// nextLook receives when it is time to ask for the lock again; nil if nothing waits for it.
func (l *locker) nextLook() <-chan time.Time {
	if !l.defers() {
		return nil
	}
	return time.After(lockLook)
}

func (l *locker) setLookout(to *lookout) {
	if l != nil {
		l.lookout.Store(to)
	}
}

// oweProbe is called before a command runs for these files.
func (l *locker) oweProbe(paths []string) {
	if l != nil {
		l.lookout.Load().pause()
		l.lookout.Load().forced(paths)
	}
}

// LockUse reports what keeps a mirror with Options.MayRun from giving its lock back. It does not wait for the disk.
func (m *Mirror) LockUse() (use restartlock.Use) {
	if m.lock == nil {
		return use
	}
	j := m.opened()
	if j == nil {
		return restartlock.Use{Works: true}
	}
	use.Works = !m.lock.rests.Load() // first: a pass that has ended has left the rest of its work in the places below
	for _, t := range m.o.Triggers.Status() {
		use.Works = use.Works || (t.Pending && t.LastError == "")
		use.Fails = use.Fails || t.LastError != ""
	}
	use.Works = use.Works || m.o.Triggers.MayRecover()
	for _, v := range j.Standing().Unsettled {
		use.Works = use.Works || v.Result == progress.ResultOpen
		use.Fails = use.Fails || v.Result == progress.ResultRefused
	}
	use.Probes = m.lock.lookout.Load().isDue()
	use.Fails = use.Fails || m.board.get().ProbeFails != ""
	return use
}

// takeLock waits until the commands of a change on trial may run, and reports whether they are to. Otherwise the trial has ended without
// a verdict, or is left to the next session.
func (rb *rollback) takeLock(ctx context.Context, trial []journal.Undo) (runs bool, err error) {
	paths := undoPaths(trial)
	triggered := func(path string) bool { return len(rb.o.Triggers.Covering(rb.o.absolute(path))) > 0 }
	if rb.lock == nil || (len(rb.o.Trial) == 0 && !slices.ContainsFunc(paths, triggered)) {
		return true, nil
	}
	waitsForCommand := len(rb.o.Trial) > 0 || rb.probes(trial)
	if waitsForCommand && !rb.lock.permits() {
		if rb.arrivals.alone {
			return false, rb.keepUntried(paths)
		}
		granted, err := rb.awaitLock(ctx)
		if err != nil {
			return false, err
		}
		if !granted {
			return false, rb.giveWay(trial)
		}
	}
	rb.lock.oweProbe(paths)
	return true, nil
}

// awaitLock returns false if other work must not wait any longer, such as an expiry or the end of a rollout.
func (rb *rollback) awaitLock(ctx context.Context) (granted bool, err error) {
	rb.commands.board.markFilled() // a service may wait for these files
	rb.o.Triggers.Ignore()
	defer rb.o.Triggers.Changing(ctx)
	defer rb.work.Pause()()
	in, expiry := rb.arrivals, rb.stepper.Rest().Expiry
	counts := func(path string, _ Change) bool { return rb.filter.Takes(rb.o.relative(path)) }
	for began := time.Now(); !rb.lock.permits(); {
		switch {
		case !pause.For(ctx, lockLook):
			return false, ctx.Err()
		case in.box == nil:
			if time.Since(began) > lockAfterCrash {
				return false, nil
			}
		case in.ended.Load():
			return false, errStartAgain
		case in.box.Has(counts), in.rights.Load() && rb.stepper.Rest().Superseded, !expiry.IsZero() && time.Now().After(expiry):
			return false, nil
		}
	}
	return true, nil
}

// giveWay takes back a change whose commands have not started. The next pass tries it again. Before a crash they may have.
func (rb *rollback) giveWay(trial []journal.Undo) error {
	back := journal.Record{Back: true}
	if rb.arrivals.box == nil {
		back = rb.goesBack(trial)
	}
	rb.loader.filesChanged()
	rb.todo.outdate(1)
	if err := rb.j.Append(back); err != nil {
		return err
	}
	return rb.restorer.takeBack(trial)
}

// keepUntried ends the trial of a text that has lost expired values while the agent is away. They must not come back, and nobody can
// grant the lock, so the run is owed.
func (rb *rollback) keepUntried(paths []string) error {
	n := rb.loader.owe(paths)
	n.Decided = true
	rb.lock.oweProbe(paths)
	if err := rb.j.Append(n); err != nil {
		return err
	}
	return rb.restorer.clearBackup()
}
