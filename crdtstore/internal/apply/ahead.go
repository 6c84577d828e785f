package apply

import (
	"cmp"
	"fmt"
	"time"

	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
)

// Agent time never goes back by itself. So it stays ahead after a clock that ran ahead, and other hosts would show new
// writes of this one only when they are due. But agent time is also ahead of a clock that is behind, as on a host that
// has no clock of its own before the network sets the time.
//
// The stored writes decide which it is. If writes of others are dated later than the clock, the clock is behind. If
// only this host's are, the clock ran ahead. If there are none, agent time can be set back.

// lookAheadAgain is after how long a clock that was found ahead is judged again: what was written with it may be due.
const lookAheadAgain = time.Hour

// clockAhead is the verdict on agent time that is too far ahead of the clock.
type clockAhead struct {
	judged  time.Duration // when, by the monotonic clock; 0: agent time is not ahead
	refusal string        // why writes are refused; empty: the clock is behind, agent time is right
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

// clockUnjudged reports whether judgeClock has something to do.
func (l *Loop) clockUnjudged() bool {
	judged := l.ahead.Load().judged
	if l.clockSkew() <= view.DueAhead {
		return judged != 0
	}
	_, mono := l.Clock.Now()
	return judged == 0 || mono-judged > lookAheadAgain
}

// judgeClock decides what to do about agent time that is too far ahead. If nothing was written with it, it is set back:
// then no version goes back. This comes before any write is judged.
func (t *Turn) judgeClock() error {
	l := t.loop
	skew := l.clockSkew()
	if skew <= view.DueAhead {
		l.ahead.Store(&clockAhead{})
		return nil
	}
	own, others := false, false
	err := l.eachAhead(skew, func(sl *view.Slot) (bool, error) {
		own, others = own || sl.Own, others || !sl.Own
		return !others, nil
	})
	if err != nil {
		return err
	}
	if !own && !others {
		_, err := t.ResetClock()
		return err
	}
	_, mono := l.Clock.Now()
	verdict := &clockAhead{judged: max(mono, 1)}
	if !others {
		verdict.refusal = fmt.Sprintf("the agent's clock is %s ahead of this host's clock, and something was written with it: "+
			"other hosts would show a new write only after that time", skew.Round(time.Second))
	}
	l.ahead.Store(verdict)
	return nil
}

// eachAhead calls fn for the slots that are due by agent time but not by the clock.
func (l *Loop) eachAhead(skew time.Duration, fn func(*view.Slot) (more bool, err error)) error {
	v := l.DB.View()
	defer v.Close()
	r := view.Rules{Now: l.Clock.Milli()}
	due := view.Rules{Now: r.Now - skew.Milliseconds()}
	policy := l.Policy()
	return schema.ScanSlots(v, nil, nil, false, func(_ []byte, sl *view.Slot) (bool, error) {
		if due.Due(sl.Version) || !r.Due(sl.Version) || !policy.Allowed(sl.Author, sl.Tags, sl.Version) {
			return true, nil
		}
		return fn(sl)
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
