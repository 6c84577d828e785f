package mirror

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"syncagent/internal/progress"
	"syncagent/internal/restartlock"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/statedir"
	"syncagent/sync/trigger"
)

// With Options.MayRun, no command starts without the restart lock. A change gets the lock while it waits for its turn. Everything else
// waits here, outside any timeout:
//
//	a trigger                 in its own goroutine, see package trigger
//	a run that is owed        until a later pass, and so does the retry of a refused change
//	the check of other steps  in its pass, with the old files, unless the step is urgent. It gives way to whatever else must be done
//	the trial of other steps  the same, with the files in place
//
// The lock is needed until the probe has passed, so the lookout probes after every command that no trial has probed. A command also
// needs its check, see lock_check.go.

const (
	lockLook = 100 * time.Millisecond
	// lockAfterCrash is how long an interrupted trial waits for the lock, which its host most likely has. The source is not watched meanwhile.
	lockAfterCrash = 5 * time.Second
)

// locker asks for the lock. It outlasts the sessions. A nil one permits everything. Only the goroutine of Run uses its plain flags.
type locker struct {
	permits   func() bool
	check     *clearance
	deferred  bool // this pass has left something undone for lack of the lock
	postponed bool // it has left a run that is owed, because the check fails
	waited    bool // its step has got the lock after a wait, and is to be planned again from the files as they are

	rests   atomic.Bool // no pass runs, and none waits for the lock
	lookout atomic.Pointer[lookout]
}

func newLocker(o *Options) *locker {
	if o.MayRun == nil {
		return nil
	}
	return &locker{permits: o.MayRun, check: newClearance(o)}
}

// mayRun reports whether a command may start. If not, a retry follows as soon as it may.
func (l *locker) mayRun() bool {
	if l == nil || l.permits() {
		return true
	}
	l.deferred = true
	return false
}

// open reads what the last run of the mirror has recorded.
func (l *locker) open(state statedir.State) {
	if l != nil {
		l.check.open(state)
	}
}

func (l *locker) defers() bool { return l != nil && (l.deferred || l.postponed) }

// mayResume reports whether a pass could do what the last one has left undone.
func (l *locker) mayResume() bool {
	return (l.postponed && !l.check.pauses()) || (l.deferred && l.permits())
}

// beginWork is called before a session or a pass. It reports whether that is to try again what the last one has left undone.
func (l *locker) beginWork() (again bool) {
	if l == nil {
		return false
	}
	l.rests.Store(false)
	pauses := l.check.pauses()
	again = l.deferred || (l.postponed && !pauses)
	l.deferred, l.postponed = false, l.postponed && pauses
	return again
}

// takeWaited reports whether the last pass has ended with a wait for the lock, in which it saw no local edits.
func (l *locker) takeWaited() bool {
	if l == nil || !l.waited {
		return false
	}
	l.waited = false
	return true
}

// endWork is called before the mirror waits.
func (l *locker) endWork() {
	if l != nil {
		l.rests.Store(!l.deferred && !l.waited)
	}
}

// nextLook receives when it is time to call mayResume; nil if nothing waits.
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
	passes := !m.lock.rests.Load() // first: a pass that has ended has left the rest of its work to commandUse
	if m.postponed.isOn() {        // the next change may have to go to another host first, which needs the lock
		probes := m.lock.lookout.Load().IsDue()
		return restartlock.Use{Works: passes, Probes: probes, Overtaken: probes}
	}
	if m.lock.check.pauses() {
		return restartlock.Use{Works: passes}
	}
	use = m.lock.commandUse(m.o.Triggers, j)
	use.Works = use.Works || passes
	use.Fails = use.Fails || m.lock.lookout.Load().keepsFailing()
	needsRepair := use.Fails || m.lock.check.lastFailure().Err != nil || m.o.Triggers.IsHeld()
	use.First = j.Standing().FirstRun && use.Works && !needsRepair
	return use
}

// commandUse returns what the commands and the probe have yet to do for the files in place.
func (l *locker) commandUse(triggers *trigger.Runner, j *journal.Journal) (use restartlock.Use) {
	for _, t := range triggers.Status() {
		use.Works = use.Works || (t.Pending && t.LastError == "")
		use.Fails = use.Fails || t.LastError != ""
	}
	use.Works = use.Works || triggers.MayRecover()
	for _, v := range j.Standing().Unsettled {
		use.Works = use.Works || v.Result == progress.ResultOpen
		use.Fails = use.Fails || v.Result == progress.ResultRefused
	}
	use.Probes = l.lookout.Load().IsDue()
	return use
}

// runsCommandFor reports whether a command follows the change of a file.
func (o *Options) runsCommandFor(path string) bool {
	return len(o.Trial) > 0 || len(o.Triggers.Covering(o.absolute(path))) > 0
}

// lockForCheck is called before the check of a step that changes these files, and reports whether the step goes on. Outside the lock,
// a check could fail only because another host restarts, and its pass would be old by the time of the command.
//
// A step that has waited does not go on either. Its commands would test it with the local edits of that time, which are reverted next.
func (a *applier) lockForCheck(ctx context.Context, paths []string) (goesOn bool, err error) {
	if !a.lockCheck.applies() {
		return true, nil
	}
	paths = slices.DeleteFunc(paths, func(path string) bool { return !a.o.runsCommandFor(path) })
	if len(paths) > 0 {
		a.lockCheck.beforeStep()
	}
	skipsCheck := func(path string) bool { return a.stepper.SkipsCheck(path) || a.edits.board.mayUndo(path) }
	if a.stepper.Forced() && slices.ContainsFunc(paths, skipsCheck) {
		a.lockCheck.excuse()
	}
	if len(paths) > 0 && !a.stepper.IsUrgent() && !a.lock.permits() {
		a.lock.waited, err = a.rollback.awaitLock(ctx)
		a.todo.outdate(1) // the next pass plans the step again
		return false, err
	}
	a.lockCheck.beforeCheck()
	return true, nil
}

// takeLock waits until the commands of a change on trial may run, and reports whether they are to. Otherwise the trial has ended without
// a verdict, or is left to the next session.
func (rb *rollback) takeLock(ctx context.Context, trial []journal.Undo) (runs bool, err error) {
	paths := undoPaths(trial)
	if rb.lock == nil || !slices.ContainsFunc(paths, rb.o.runsCommandFor) {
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
	if waitsForCommand && !rb.lockCheck.clears(ctx, paths) {
		switch {
		case ctx.Err() != nil:
			return false, ctx.Err()
		case rb.arrivals.box == nil: // after a crash; the next pass checks the change like a new one
			return false, rb.giveWay(trial)
		}
		return false, rb.keepUntried(paths)
	}
	rb.lock.oweProbe(paths)
	return true, nil
}

// awaitLock returns false if other work must not wait any longer, such as an expiry or the end of a rollout.
//
// A first fill with the files of other hosts keeps waiting if it can, since an application may have started with them.
func (rb *rollback) awaitLock(ctx context.Context) (granted bool, err error) {
	rb.commands.board.markFilled() // a service may wait for these files
	rb.o.Triggers.Ignore()
	defer rb.o.Triggers.Changing(ctx)
	defer rb.work.Pause()()
	in, expiry := rb.arrivals, rb.stepper.Rest().Expiry
	keepsFill := rb.stepper.FillsAsOthers()
	counts := func(path string, c Change) bool {
		return rb.filter.Takes(rb.o.relative(path)) && (!keepsFill || in.mayEndValue(c))
	}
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
	if len(rb.o.Trial) == 0 { // the triggers still run for these files, once the host has the lock
		rb.lock.oweProbe(undoPaths(trial))
	}
	rb.stepper.GaveWay()
	rb.loader.filesChanged()
	rb.todo.outdate(1)
	if err := rb.j.Append(back); err != nil {
		return err
	}
	return rb.restorer.takeBack(trial)
}

// keepUntried ends the trial of an urgent step whose command cannot start: the check fails now, or the agent is away and cannot grant
// the lock. Expired values must not come back, so the files stay and the run is owed.
func (rb *rollback) keepUntried(paths []string) error {
	n := rb.loader.owe(paths)
	n.Decided = true
	rb.lock.oweProbe(paths)
	if err := rb.j.Append(n); err != nil {
		return err
	}
	return rb.restorer.clearBackup()
}
