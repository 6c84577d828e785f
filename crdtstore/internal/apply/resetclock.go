package apply

import (
	"time"

	"syncagent/crdtstore/internal/schema"
)

// ClockReset is the result of a reset of agent time.
type ClockReset struct {
	Back time.Duration // zero: agent time was not ahead
}

// ResetClock makes all paths be judged again, because writes that were due may no longer be due.
func (t *Turn) ResetClock() (reset ClockReset, err error) {
	l := t.loop
	wall, _ := l.Clock.Now()
	ahead := time.Duration(t.now-wall.UnixMilli()) * time.Millisecond
	if ahead < time.Second {
		return ClockReset{}, nil
	}
	reset.Back = ahead
	if err := t.EndChain(); err != nil { // no write may be older than its chain
		return ClockReset{}, err
	}
	t.now, t.peak = wall.UnixMilli(), wall.UnixMilli() // finish stores it as agent time
	l.counters.JudgeAnew()
	l.minute, l.invitedJudged, l.segments.passed, l.rowsBy = 0, 0, 0, nil
	t.feed = append(t.feed, schema.FeedItem{Kind: schema.FeedPolicy})
	t.then = func() {
		l.Clock.Set(t.now)
		l.heard.Store(min(l.heard.Load(), t.now))
		l.Wants.ForgetTimes(t.now)
		l.RefuseWrites("") // the guard that refused them checks the clock again
		l.ahead.Store(&clockAhead{})
		l.force.Store(&InForce{l.Policy(), l.counters.Generation})
		l.Log.Warn("agent time was set back to the clock of this host", "by", ahead)
	}
	return reset, nil
}
