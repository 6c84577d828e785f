package apply

import (
	"cmp"
	"fmt"
	"time"

	"syncagent/crdtstore/internal/contents"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
)

// Agent time follows a clock that is set back by at most view.DueAhead, and keeps its peak: see clock.Agent. Other hosts show the writes
// that are dated by that peak at once.
//
// After a larger step, they would show them only when they are due. But agent time is also far ahead of a clock that is behind, as on a
// host that has no clock of its own before the network sets the time.
//
// The stored writes decide which it is. If writes of others are dated later than the clock, the clock is behind. If
// only this host's are, the clock ran ahead. If there are none, agent time can be set back.
//
// Registrations are the exception. An agent writes them as soon as it starts, often before the network has set the time, and it writes them
// again without an operator. So its own do not hold agent time up, and those of others only until a peer confirms the clock.

// lookAheadAgain is after how long a clock that was found ahead is judged again: what was written with it may be due.
const lookAheadAgain = time.Hour

// clockAhead is the verdict on agent time that is too far ahead of the clock.
type clockAhead struct {
	judged  time.Duration // when, by the monotonic clock; 0: agent time is not ahead
	refusal string        // why writes are refused; empty: the clock is behind, agent time is right
	awaits  bool          // agent time is set back as soon as a peer confirms the clock
}

// ClockAhead returns by how much agent time is ahead of this host's clock, and, if writes are refused because of that,
// the reason.
func (l *Loop) ClockAhead() (ahead time.Duration, refusal string) {
	return l.clockSkew(), l.ahead.Load().refusal
}

// clockSkew returns by how much agent time is ahead of the clock.
func (l *Loop) clockSkew() time.Duration {
	now := l.Clock.Milli()
	wall, _ := l.Clock.Now()
	return time.Duration(now-wall.UnixMilli()) * time.Millisecond
}

// leastStep is the smallest step back of the clock that agent time follows.
const leastStep = time.Second

// clockCorrected reports whether agent time has to follow the clock back. Overdue timers come first: a value that has expired must be a
// stub by then, or it would return.
func (l *Loop) clockCorrected() bool {
	now, peak := l.Clock.Read()
	wall, _ := l.Clock.Now()
	overdue := l.wake != 0 && l.wake <= now
	return !overdue && now-wall.UnixMilli() >= leastStep.Milliseconds() && peak-wall.UnixMilli() <= view.DueAhead.Milliseconds()
}

// followClock sets agent time back to a corrected clock. It runs between two turns.
func (l *Loop) followClock() {
	by := l.clockSkew()
	l.Clock.StepBack()
	l.minute, l.invitedJudged = 0, 0
	l.Wants.ForgetTimes(l.Clock.Milli())
	l.Log.Info("the clock of this host was set back, and agent time follows it", "by", by)
}

// clockUnjudged reports whether JudgeClock has something to do.
func (l *Loop) clockUnjudged() bool {
	judged := l.ahead.Load().judged
	if l.clockSkew() <= view.DueAhead {
		return judged != 0
	}
	_, mono := l.Clock.Now()
	return judged == 0 || mono-judged > lookAheadAgain
}

// AwaitsConfirmation reports whether JudgeClock would set agent time back for a confirmed clock.
func (l *Loop) AwaitsConfirmation() bool { return l.ahead.Load().awaits }

// JudgeClock decides what to do about agent time that is too far ahead. It is set back if no value but a registration goes back by that.
// Confirmed says that a peer has the time of this host's clock. This comes before any write is judged.
func (t *Turn) JudgeClock(confirmed bool) error {
	l := t.loop
	skew := l.clockSkew()
	if skew <= view.DueAhead {
		l.ahead.Store(&clockAhead{})
		return nil
	}
	ordinary, others := false, false
	err := l.eachAhead(skew, func(sl *view.Slot, read view.Reader) (bool, error) {
		ordinary, others = ordinary || sl.IsOrdinary(read), others || !sl.Own
		return !ordinary || !others, nil
	})
	if err != nil {
		return err
	}
	if !ordinary && (!others || confirmed) {
		_, err := t.ResetClock()
		return err
	}
	_, mono := l.Clock.Now()
	verdict := &clockAhead{judged: max(mono, 1), awaits: !ordinary}
	if !others {
		verdict.refusal = fmt.Sprintf("the agent's clock is %s ahead of this host's clock, and something was written with it: "+
			"other hosts would show a new write only after that time", skew.Round(time.Second))
	}
	l.ahead.Store(verdict)
	return nil
}

// eachAhead calls fn for the slots that are due by agent time but not by the clock.
func (l *Loop) eachAhead(skew time.Duration, fn func(*view.Slot, view.Reader) (more bool, err error)) error {
	v := l.DB.View()
	defer v.Close()
	now, peak := l.Clock.Read()
	r := view.Rules{Now: peak}
	due := view.Rules{Now: now - skew.Milliseconds()}
	policy, read := l.Policy(), contents.Reader(l.Chunks, v)
	return schema.ScanSlots(v, nil, nil, false, func(_ []byte, sl *view.Slot) (bool, error) {
		if due.Due(sl.Version) || !r.Due(sl.Version) || !policy.Allowed(sl.Author, sl.Tags, sl.Version) {
			return true, nil
		}
		return fn(sl, read)
	})
}

// ClockRefusal returns why local writes are refused because of the clock, or an empty string.
func (l *Loop) ClockRefusal() string {
	if reason := l.clockRefusal.Load(); reason != nil {
		return cmp.Or(l.ahead.Load().refusal, *reason)
	}
	return l.ahead.Load().refusal
}

// RefuseWrites makes local writes fail with an error that wraps ErrClock, until it is called with an empty reason.
func (l *Loop) RefuseWrites(reason string) { l.clockRefusal.Store(&reason) }
