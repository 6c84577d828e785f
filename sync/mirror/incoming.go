package mirror

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/step"
)

// A large value is a write of its own, and later small ones overtake it. So the source may show a page before the script that it names.
// This file decides whether a change waits for such a value; step/delay.go says what passes meanwhile.

// Receiver is a Source that knows which large values are on their way. It sets Change.Incoming.
type Receiver interface {
	// Incoming returns those below a prefix that can be expected, and those whose arrival Watch may have yet to report.
	Incoming(ctx context.Context, prefix string) ([]Incoming, error)
}

// Incoming is a large value on its way. At most one of its flags is set.
type Incoming struct {
	Path    string
	Version record.Version
	NoRoom  bool // the source does not fetch it until it has more room
	Arrived bool // the source shows this version now
	Flowing bool // the source's downloads make progress
}

const (
	// maxFetchDelay is how long a change waits for values none of which is Flowing. It is well below the default of --wait.
	maxFetchDelay = 5 * time.Second
	// maxAwaited is for how many versions of one path a change waits. A file may be replaced faster than it can be fetched.
	maxAwaited = 2
	// incomingAgain is how often a mirror asks about the values that it waits for. Only their arrival is an event.
	incomingAgain = time.Second
)

// whyNoRoom is the fault of a path that waits for room. It names no other path, which the asking host may not be allowed to read.
const whyNoRoom = "the change waits for a large file, and the disk of data_dir has no room for that"

// fetchWait is the part of a delay that outlasts a session.
type fetchWait struct {
	began   time.Time                   // when a change began to wait; zero: none waits
	flowed  time.Time                   // when it last saw progress, or else began
	awaited map[string][]record.Version // since it began, by path
	overdue map[record.Version]bool     // values that have had their time, and delay no further change
}

// end ends the wait of a change.
func (w *fetchWait) end() { *w = fetchWait{overdue: w.overdue} }

// admits reports whether the change waits for a version, as far as earlier ones of its path go.
func (w *fetchWait) admits(v Incoming) bool {
	earlier := w.awaited[v.Path]
	if w.began.IsZero() || slices.Contains(earlier, v.Version) {
		return true
	}
	if len(earlier) == maxAwaited {
		return false
	}
	w.awaited[v.Path] = append(earlier, v.Version)
	return true
}

// isLong reports whether a change has waited for longer than a start of the mirror's service should.
func (w *fetchWait) isLong() bool { return !w.began.IsZero() && time.Since(w.began) >= maxFetchDelay }

// delayer finds the large values that the next plan has to wait for.
type delayer struct {
	site
	source   Receiver // nil: nothing waits
	stepper  *step.Stepper
	arrivals *arrivals
	releases *releases
	wait     *fetchWait

	mustAsk bool // something may be on its way; an ordinary change costs no question
	awaited awaited
	wasLong bool // see fetchWait.isLong, as of the last pass
}

// awaited is what a plan waits for. The zero value is nothing.
type awaited struct {
	delay  step.Delay
	values []Incoming // sorted by path
}

// took notes a change that has become part of the desired files.
func (d *delayer) took(c Change) { d.mustAsk = d.mustAsk || c.Incoming }

// beforeFill reports whether a change would wait. A refill does not, but takes the last good state then.
func (d *delayer) beforeFill(ctx context.Context) (delayed bool, err error) {
	now, err := d.find(ctx)
	d.stepper.SetDelay(now.delay)
	return now.delay != step.NoDelay, err
}

// beforePlan sets the delay of the next plan. The desired files must not change in between.
func (d *delayer) beforePlan(ctx context.Context) (err error) {
	if !d.stepper.MayDelay() {
		d.stepper.SetDelay(step.NoDelay)
		return nil
	}
	waited := d.delay() != step.NoDelay
	d.awaited, err = d.find(ctx)
	d.stepper.SetDelay(d.awaited.delay)
	if err != nil || !waited || d.awaited.delay != step.NoDelay {
		return err
	}
	if d.waves() && d.stepper.Fills() {
		return errStartAgain // a first fill waits for no turn, so it has to ask again what the others run
	}
	d.wait.end()
	d.arrivals.changing() // the delay may have ended without a change of the source
	d.o.Triggers.Changing(ctx)
	return nil
}

func (d *delayer) find(ctx context.Context) (awaited, error) {
	if d.source == nil || !d.mustAsk {
		return awaited{}, nil
	}
	values, err := d.source.Incoming(ctx, d.o.Prefix)
	if err != nil {
		return awaited{}, fmt.Errorf("ask for large values on their way below %s: %w", d.o.Prefix, err)
	}
	values = slices.DeleteFunc(values, func(v Incoming) bool { return !d.lacks(v) })
	slices.SortStableFunc(values, func(a, b Incoming) int { return strings.Compare(a.Path, b.Path) })
	d.mustAsk = len(values) > 0
	for _, v := range values {
		if !v.NoRoom && !d.wait.overdue[v.Version] && d.wait.admits(v) && v.Flowing {
			d.wait.flowed = time.Now()
		}
	}
	timeIsUp := !d.wait.began.IsZero() && time.Since(d.wait.flowed) >= maxFetchDelay
	overdue := map[record.Version]bool{}
	var noRoom, fetched []Incoming
	for _, v := range values {
		switch {
		case d.releases.has(d.state, v.Version):
		case v.NoRoom:
			noRoom = append(noRoom, v)
		case timeIsUp, d.wait.overdue[v.Version], !v.Arrived && !d.wait.admits(v):
			overdue[v.Version] = true
		default:
			fetched = append(fetched, v)
		}
	}
	d.wait.overdue = overdue
	switch {
	case len(noRoom) > 0:
		return awaited{step.LongDelay, noRoom}, nil
	case len(fetched) > 0:
		return awaited{step.BriefDelay, fetched}, nil
	}
	return awaited{}, nil
}

// lacks reports whether a value would become a file, and is not among the desired ones yet.
func (d *delayer) lacks(v Incoming) bool {
	rel := d.o.relative(v.Path)
	return layout.CheckName(rel) == "" && d.filter.Takes(rel) && d.desired.Files[rel].Version != v.Version
}

// delay returns why the last plan has left paths undone.
func (d *delayer) delay() step.Delay {
	if len(d.stepper.Standing().Delayed) == 0 {
		return step.NoDelay
	}
	return d.awaited.delay
}

// afterPass starts or stops the clock of the delay, and says what a confirmation would release.
func (d *delayer) afterPass() {
	if d.source == nil {
		return
	}
	if d.delay() != step.BriefDelay {
		d.wait.end()
	} else if d.wait.began.IsZero() {
		d.wait.began, d.wait.flowed, d.wait.awaited = time.Now(), time.Now(), map[string][]record.Version{}
	}
	d.wasLong = d.wait.isLong()
	if d.delay() == step.LongDelay {
		d.releases.offer(d.awaited.values, d.stepper.Standing().Delayed)
	} else {
		d.releases.offer(nil, nil)
	}
}

// nextLook receives when isUnchanged has to be called. It is nil if nothing waits.
func (d *delayer) nextLook() <-chan time.Time {
	switch d.delay() {
	case step.BriefDelay:
		return time.After(min(incomingAgain, maxFetchDelay-time.Since(d.wait.flowed)))
	case step.LongDelay:
		return time.After(incomingAgain)
	}
	return nil
}

// isUnchanged reports whether another pass would wait for the same values. That pass meets any error again.
func (d *delayer) isUnchanged(ctx context.Context) bool {
	now, err := d.find(ctx)
	return err == nil && slices.Equal(now.values, d.awaited.values) && d.wasLong == d.wait.isLong()
}

// describe says what a delayed change waits for.
func (d *delayer) describe() string {
	what := "the change waits for the large file " + d.awaited.values[0].Path
	if more := len(d.awaited.values) - 1; more > 0 {
		what += fmt.Sprintf(" and %d more", more)
	}
	if d.awaited.delay == step.LongDelay {
		what += ", for which the disk of data_dir has no room"
	}
	return what
}

// addFaults adds the paths that wait for room, unless they have another fault.
func (d *delayer) addFaults(faults map[string]pathFault) {
	if d.delay() != step.LongDelay {
		return
	}
	for _, p := range d.stepper.Standing().Delayed {
		if _, other := faults[p]; !other {
			faults[p] = pathFault{holdup.Fault(whyNoRoom), d.desired.Files[p].Version, progress.FaultNoRoom}
		}
	}
}
