package wave

import (
	"slices"
	"time"

	"syncagent/internal/progress"
)

// Every write after a refusal makes a new change, which may be the repair. It may also leave the fault in place, so the host that
// refused goes first with it. Another host goes first if the refuser is off, or if its service is down. So does a host for which the
// refuser keeps waiting.
//
// A host may be in that state because of the change. So may a host that vanishes with it, or whose command fails with the old files
// too. Such a host is lost. One lost host is replaced; two hold the change, which would otherwise take down one host after the other.
// They stay lost for writes that only add to the change, or replace what was added. The count starts again when a write replaces a file
// of the change that the first one was lost with.

// recall takes in the blocker that this host has saved.
func (t *Turn) recall(now time.Time, o Blocker) {
	if o.Lost || o.Exposed {
		h := t.host(o.Host)
		h.lost, h.exposed = h.lost || o.Lost, o.Exposed
	}
	t.addBlocker(now, o)
}

// addBlocker takes in what another host, or this one before a restart, knew of a blocker. A host's own word weighs more.
func (t *Turn) addBlocker(now time.Time, o Blocker) {
	if o.Replaces != (ID{}) && o.Replaces != t.self {
		t.host(o.Replaces).lost = true
	}
	if o.Host == (ID{}) || o.Host == t.self {
		return
	}
	h := t.host(o.Host)
	if o.Refused || !o.Earlier { // else nobody waits for it while it is off
		h.told = true
		if seen := now.Add(-o.Silent); seen.After(h.seen) {
			h.missed = h.missed || t.hasMissed(h, seen)
			h.seen = seen
		}
	}
	known := h.answer.Kind == Healthy || h.answer.Kind == Refused || h.answer.wasDownBefore() || o.Earlier && h.refusal.Refused
	if o.blames() && !known && (!h.excused || h.answer.Kind != Waits) {
		t.noteRefusal(now, h, o)
	}
}

// hasMissed reports whether this host was away when another one last saw h. In a large network most hosts never see each other, so there
// the change must also have come here late.
func (t *Turn) hasMissed(h *host, seen time.Time) bool {
	return seen.Sub(h.seen) > before && (!t.Follows() || t.since.Sub(seen) > before)
}

// Forgive forgets the refusals that do not stop this host. It may have learned them before that was known, or before a restart.
// Call it before Look.
func (t *Turn) Forgive(harmless func(Blocker) bool) {
	if harmless(t.recalled) {
		t.recalled = Blocker{}
	}
	for _, h := range t.refusers {
		if harmless(h.refusal) {
			h.refusal = Blocker{}
		}
	}
}

// SetRepairBeside says whether another mirror of this host has refused a write of the change, and waits with a repair that the change goes
// along with. Then the refusal of another host ends as soon as a repair waits there, too. If it lasted until that host is healthy, two
// such hosts would wait for each other.
func (t *Turn) SetRepairBeside(waits bool) { t.repairBeside = waits }

func (t *Turn) noteRefusal(now time.Time, h *host, o Blocker) {
	if !h.refusal.blames() {
		h.blamed = now
	}
	h.refusal = o
	if !slices.Contains(t.refusers, h) {
		t.refusers = append(t.refusers, h)
	}
}

// leavesItHere reports whether a waiting host will not use its turn, because this one is to try the change again.
func (t *Turn) leavesItHere(h *host) bool {
	o := h.answer.Obstacle
	return o.blames() && o.Host == t.self
}

// keepsWaitingForThisHost reports whether another host has long waited for this one, although this one leaves the first turn to it.
// That happens if a refuser asks about only a part of the change: the answer then does not tell it to go first. It also happens if an
// earlier host comes while the application here still runs a part of the change, whose probe was overtaken.
func (t *Turn) keepsWaitingForThisHost(h *host) bool {
	o := h.answer.Obstacle
	return o.Host == t.self && !o.blames() && h.at.Sub(h.blockedSince) >= before
}

// blockerOf returns what others should know of the host that a change waits for, which may be nothing.
func (t *Turn) blockerOf(now time.Time, h *host, step int) (o Blocker) {
	if h.refusal.Refused || !h.away {
		o = h.refusal
	}
	if !o.blames() && !h.lost && !h.seen.After(t.lately) {
		return Blocker{}
	}
	o.Host, o.Silent, o.Replaces = h.id, min(now.Sub(h.seen), giveUpAfter), ID{}
	o.Lost, o.Exposed = h.lost, h.away || step == 1 && (h.answer.Kind == Tries || h.exposed)
	if i := slices.IndexFunc(t.order, func(other *host) bool { return other != h && other.lost }); i >= 0 {
		o.Replaces = t.order[i].id
	}
	return o
}

// prefers reports whether a host that refused an earlier change is there to go first with its repair.
func (t *Turn) prefers(now time.Time, h *host) bool {
	patience := before
	if h.at.IsZero() {
		patience = muteRepair
	}
	return h.refusal.Earlier && !h.away && !h.notParticipating && h.answer.Kind == Waits && now.Sub(h.blamed) < patience
}

// wasToGoFirst reports whether a host was preferred at its last answer. It may have taken the change at any moment after that.
func (h *host) wasToGoFirst() bool {
	return h.refusal.Earlier && !h.at.IsZero() && h.answer.Kind == Waits && h.at.Sub(h.blamed) < before
}

// unable returns for how long a host has been known to be off, or not to try the change.
func (h *host) unable(now time.Time) time.Duration {
	switch {
	case h.away:
		return now.Sub(h.seen)
	case h.at.IsZero(): // its connection may outlast it
		return now.Sub(h.blamed)
	case h.notParticipating:
		return now.Sub(h.first)
	}
	return 0
}

// refuser is stateOf for a host that has refused the change, or a part of it.
func (t *Turn) refuser(now time.Time, h *host, s state) (state, bool) {
	o := h.refusal
	switch {
	case !o.Earlier && o.Grounds != progress.FailureUnclear:
		s.kind, s.fault = Refused, o.Fault
	case !o.Earlier:
		s.kind, s.fault, s.lost = Tries, o.Fault, now.Sub(h.blamed) >= comeBack
	case h.unable(now) >= muteRepair:
		s.fault, s.lost = o.Fault, true
		return s, o.Grounds != progress.FailureCheck // no service has loaded what a check refused
	case s.kind == Waits && t.leavesItHere(h) && compare(t.self, h.id) < 0: // both have refused it, and would wait for each other
		s.idle = true
	case s.kind == Waits && t.keepsWaitingForThisHost(h):
		s.idle = true
	default:
		s.kind = Tries
	}
	return s, true
}
