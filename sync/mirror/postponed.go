package mirror

import (
	"context"
	"sync/atomic"
	"time"

	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/step"
)

// When a later change overtakes a probe, the last good files come back at once, so the next trial has its way back. But the application
// may only be coming up, and a restart with these files would be wasted. So their commands are postponed, and the application keeps what
// it has loaded. The commands of the next step then stand in for them.
//
// While that step waits for its turn, the lookout watches the application. The old files are loaded after all if:
//   - the probe fails after the time to come up, as in the trial;
//   - the next change is refused or stopped, or takes back a value of the overtaken one;
//   - maxPostponed has passed, or the session ends.
//
// Nothing is postponed if the check fails with the old files. It may ask the application, and would refuse the repair for what that has loaded.
//
// If the later change brings back the last good text of a template, it gets no trial, because a text is its own version. The application
// has to start with that text all the same. So the lookout probes it, and waits for that change end only when the probe has passed.
//
// The journal has these runs as due all along, so a crash loses none.

// maxPostponed is how long an application may run other files than those on the disk.
const maxPostponed = 5 * time.Minute

// postponement holds the commands for the files of such a rollback. Only on and textBack are safe for concurrent use.
type postponement struct {
	on        atomic.Bool
	textBack  atomic.Bool // the last good text is wanted again; it stays set after the postponement, until the probe has passed
	overtaken step.Overtaken
	until     time.Time
}

func (p *postponement) isOn() bool { return p.on.Load() }

// timeIsUp receives after maxPostponed; nil if nothing is postponed.
func (p *postponement) timeIsUp() <-chan time.Time {
	if !p.isOn() {
		return nil
	}
	return time.After(time.Until(p.until))
}

// yield takes a change back whose probe was overtaken. Nothing is refused.
func (rb *rollback) yield(ctx context.Context, trial []journal.Undo) error {
	rb.loader.filesChanged()
	rb.todo.outdate(1)
	rb.prober.gaveWay()
	if err := rb.j.Append(rb.goesBack(trial)); err != nil {
		return err
	}
	if err := rb.restorer.takeBack(trial); err != nil {
		return err
	}
	paths := undoPaths(trial)
	crashed := rb.arrivals.box == nil // then it is not known which values the change had
	if crashed || (len(rb.o.Check) > 0 && rb.commands.checkLive(ctx, paths).Err != nil) {
		return ctx.Err()
	}
	rb.postponed.overtaken, rb.postponed.until = rb.stepper.Overtaken(), time.Now().Add(maxPostponed)
	rb.lookout.postpone(paths, rb.prober.loadedAt)
	rb.holdCommands()
	return nil
}

// noteTextBack is called before a step, which may record the values of an unchanged text as passed.
func (s *session) noteTextBack() {
	if !s.postponed.isOn() || s.kind.composer == nil {
		return
	}
	wanted, _ := s.desired.At(s.o.File)
	had, hasFile := s.j.Base(s.o.File)
	s.postponed.textBack.Store(hasFile && wanted.Version == had.Version && s.stepper.Supersedes(s.postponed.overtaken))
}

// reviewPostponement is called at the end of a pass, before the runs that are owed.
func (s *session) reviewPostponement() {
	if !s.postponed.isOn() {
		return
	}
	plansAgain := s.todo.outdatedWrites() > 0
	waits := s.stepper.WaitsWith(s.postponed.overtaken) && !s.settings.undecided() // a trial of settings pauses the lookout
	goesOn := (plansAgain || waits) && !s.lookout.keepsFailing() && time.Now().Before(s.postponed.until)
	if !goesOn {
		s.lookout.endPostponement()
	}
}

// runPostponed is called at the end of a session. The next one needs the source, which may be away for long.
func (s *session) runPostponed(ctx context.Context) error {
	if !s.postponed.isOn() {
		return nil
	}
	s.lookout.endPostponement()
	s.holdCommands()
	if isIntact := s.dir.root.Check() == nil; isIntact && ctx.Err() == nil {
		return s.loader.runOwed(ctx)
	}
	return nil
}

// postpone begins a postponement, during a pause. The application has been coming up since a time.
func (l *lookout) postpone(paths []string, since time.Time) {
	l.change(func() {
		l.postponed.on.Store(true)
		l.wasDue = l.due
		l.failsSince, l.failedLast = since, since
	})
	l.forced(paths)
}

// awaitRunningTriggers waits for those that had started before a postponement. The time to come up begins at their end.
func (l *lookout) awaitRunningTriggers(ctx context.Context, between time.Duration) {
	for l.o.Triggers.IsRunning() && pause.For(ctx, between) {
		l.change(func() {
			if ctx.Err() == nil {
				l.failsSince = time.Now()
			}
		})
	}
}

// endPostponement ends it, if there is one, and begins a pause. What the probe has found says nothing about the files that are loaded
// next. The commands stay held until holdCommands or a trial lets them start.
func (l *lookout) endPostponement() {
	l.change(func() {
		if !l.postponed.on.Swap(false) {
			return
		}
		l.paused = true
		l.cancel()
		l.failsSince, l.failedLast = time.Time{}, time.Time{}
		textBack := l.postponed.textBack.Load()
		l.up = l.up && !textBack
		l.setDue(l.wasDue || textBack)
	})
}
