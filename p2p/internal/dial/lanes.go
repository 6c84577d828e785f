package dial

import (
	"math/rand/v2"
	"time"
)

// A host with enough connections gets every write, so further ones can wait. If it kept dialling all members that it misses, thousands
// of handshakes would begin at the end of a cut, and hold up the sync for which one connection is enough. So in a large network such a host
// has three *lanes*, each with one attempt at a time. Together, the hosts of a site still try the other site many times a second.

const (
	passAfter = 5 * time.Second // then an attempt goes on beside its lane, if those behind it are likely to answer

	// A network that is too large for all hosts to be connected leaves its time to the writes if it has been busy lately. A host with
	// plenty of connections then adds one now and then, and those that a caller needs.
	connsWhenBusy = 16
	busyGap       = 40 * time.Second // on average
)

// lanes keeps dead members from holding up those that are likely to answer.
type lanes struct {
	lost    lane // the members that were connected last
	failed  lane
	untried lane
}

// lane is the place of one attempt.
type lane struct {
	holder    *state    // nil: none
	connected time.Time // when its last attempt succeeded
	jitter    float64   // times the gap that follows
}

// of returns the lane of an attempt.
func (ls *lanes) of(a attempt) *lane {
	switch {
	case a.urgent && a.wasMet:
		return &ls.lost
	case a.state.fails > 0:
		return &ls.failed
	}
	return &ls.untried
}

// admit returns the first attempt for each free lane, and when to ask again. A lane rests for about gap after each success.
func (ls *lanes) admit(queue []attempt, gap time.Duration, now time.Time) (due []attempt, next time.Duration) {
	for _, l := range []*lane{&ls.lost, &ls.untried} {
		if l.holder != nil && now.Sub(l.holder.began) >= passAfter {
			l.holder = nil
		}
	}
	next = lookEvery
	for _, a := range queue {
		l := ls.of(a)
		wait := time.Duration(float64(gap)*l.jitter) - now.Sub(l.connected)
		switch {
		case l.holder != nil:
		case wait > 0:
			next = min(next, wait)
		default:
			l.holder = a.state
			a.quiet = a.quiet || l != &ls.lost // or a cut would be news for minutes
			due = append(due, a)
		}
	}
	return due, next
}

// end frees the lane of an attempt, if it has one.
func (ls *lanes) end(r result, now time.Time) {
	for _, l := range []*lane{&ls.lost, &ls.failed, &ls.untried} {
		if l.holder != r.of.state {
			continue
		}
		l.holder = nil
		if r.err == nil {
			l.connected = now
			l.jitter = 0.5 + rand.Float64()
		}
	}
}

func (p *plan) usesLanes(connected int) bool {
	return p.size() > pacedAbove && connected >= connsForLanes
}

// laneGap returns the gap for lanes.admit.
func (p *plan) laneGap(connected int) time.Duration {
	switch {
	case p.rush:
		return p.gapInRush(connected)
	case p.wasBusy && p.isPartial() && connected >= connsWhenBusy:
		return busyGap
	}
	return p.gap
}

// isPartial reports whether the network has more members than a host dials.
func (p *plan) isPartial() bool { return p.size() > p.connections }
