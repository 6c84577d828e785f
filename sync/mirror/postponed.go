package mirror

import (
	"sync/atomic"
	"time"

	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/step"
)

// When a later change overtakes a probe, the last good files come back at once, so the next trial has its way back. But the application
// may only be coming up, and a restart with these files would be wasted. So their commands are postponed, and the application keeps what
// it has loaded. The commands of the next step then stand in for them.
//
// While that step waits for its turn, the lookout watches the application. The old files are loaded after all if:
//   - the application does not come up within the timeout;
//   - the next change is refused or stopped, or takes back a value of the overtaken one;
//   - maxPostponed has passed, or the session ends.
//
// The journal has these runs as due all along, so a crash loses none.

// maxPostponed is how long an application may run other files than those on the disk.
const maxPostponed = 5 * time.Minute

// postponement holds the commands for the files of such a rollback. Only isOn is safe for concurrent use.
type postponement struct {
	on        atomic.Bool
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

// yield takes a change back whose probe was overtaken. Nothing is refused. The probe had begun at a time.
func (rb *rollback) yield(trial []journal.Undo, began time.Time) error {
	rb.loader.filesChanged()
	rb.todo.outdate(1)
	rb.prober.gaveWay()
	if err := rb.j.Append(rb.goesBack(trial)); err != nil {
		return err
	}
	if rb.arrivals.box != nil { // after a crash, it is not known which values the change had
		rb.lookout.postpone(undoPaths(trial), began)
	}
	err := rb.restorer.takeBack(trial)
	rb.postponed.overtaken, rb.postponed.until = rb.stepper.Overtaken(), time.Now().Add(maxPostponed)
	return err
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

// postpone begins a postponement, during a pause. The application has been coming up since a time.
func (l *lookout) postpone(paths []string, since time.Time) {
	l.change(func() {
		l.postponed.on.Store(true)
		l.wasDue = l.due
		l.failsSince, l.failedLast = since, since
	})
	l.forced(paths)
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
		l.setDue(l.wasDue)
	})
}
