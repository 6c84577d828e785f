package wave

import (
	"slices"
	"time"

	"syncagent/internal/progress"
)

// The next write after a refusal may leave the fault in place, so the host that refused goes first with it. If that host is off:
//
//   - A write that replaces a file of the refused change is a repair. Another host goes first.
//   - A write that only adds to the change leaves it stopped. But where a check refused it, a host with a check may try: that puts no
//     service at risk.
//
// If a command fails with the old files too, either the change has taken the service down for good, or it had died before. That is the
// doubt about a host that vanishes, and has the same answer: after giveUpAfter one other host tries the change.

// hear takes in what another host, or this one before a restart, knew of an obstacle. A host's own word weighs more.
func (t *Turn) hear(now time.Time, o Obstacle) {
	if o.Host == (ID{}) || o.Host == t.self {
		return
	}
	h := t.host(o.Host)
	o.Refused = o.Refused && !t.mayCheck(o)
	if o.Refused || !o.Earlier { // else nobody waits for it while it is off
		h.told = true
		if seen := now.Add(-o.Silent); seen.After(h.seen) {
			h.seen = seen
		}
	}
	known := h.answer.Kind == Well || h.answer.Kind == Refused || o.Earlier && h.refusal.Refused
	if o.blames() && !known {
		t.noteRefusal(now, h, o)
	}
}

func (t *Turn) noteRefusal(now time.Time, h *host, o Obstacle) {
	if !h.refusal.blames() {
		h.blamed = now
	}
	h.refusal = o
	if !slices.Contains(t.refusers, h) {
		t.refusers = append(t.refusers, h)
	}
}

// mayCheck reports whether this host may try a change in spite of an obstacle.
func (t *Turn) mayCheck(o Obstacle) bool { return t.checks && byEarlierCheck(o) }

func byEarlierCheck(o Obstacle) bool {
	return o.Refused && o.Earlier && o.Grounds == progress.GroundsCheck
}

// leavesItHere reports whether a waiting host will not use its turn, while this one may try the change again.
func (t *Turn) leavesItHere(h *host) bool {
	o := h.answer.Obstacle
	return o.blames() && o.Host == t.self || t.mayCheck(o)
}

// refusalOf returns the refusal of a host, which may be none. Nothing is unclear about a change that two hosts have refused.
func (t *Turn) refusalOf(h *host) Obstacle {
	o := h.refusal
	if !o.Refused && h.away {
		return Obstacle{}
	}
	if slices.ContainsFunc(t.refusers, func(other *host) bool { return other != h && other.refusal.Refused }) && o.Grounds == progress.GroundsUnclear {
		o.Grounds = progress.GroundsRan
	}
	return o
}

// prefers reports whether a host that refused an earlier change is there to go first with its repair.
func (t *Turn) prefers(now time.Time, h *host) bool {
	patience := before
	if h.at.IsZero() {
		patience = muteRepair
	}
	return h.refusal.Earlier && !h.away && !h.apart && h.answer.Kind == Waits && now.Sub(h.blamed) < patience
}

// refuser completes the state of a host that has refused the change, or a part of it.
func (t *Turn) refuser(now time.Time, h *host, s state) state {
	o := t.refusalOf(h)
	unclear := o.Refused && o.Grounds == progress.GroundsUnclear
	triesAgain := o.Earlier && !h.away && !h.apart
	switch {
	case unclear && now.Sub(h.blamed) >= giveUpAfter:
		s.kind, s.since = Away, giveUpAfter
	case triesAgain && s.kind == Waits && t.leavesItHere(h) && compare(t.self, h.id) < 0: // both have refused it, and would wait for each other
		s.idle = true
	case triesAgain:
		s.kind = Tries
	default:
		s.kind, s.fault, s.weak = Refused, o.Fault, unclear || byEarlierCheck(o)
	}
	return s
}
