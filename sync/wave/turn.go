package wave

import (
	"bytes"
	"slices"
	"time"
)

const (
	askAll = 10 * time.Second // how often a host is asked that is not in the way
	before = 15 * time.Second // a host may have got a change so much earlier than this one
)

// Answer is what a host says about the versions that wait here.
type Answer struct {
	Kind  Kind
	Fault string // why it refused them
}

// Turn finds out when one mirror may take what waits there. It remembers what the others said for as long as that waits. One
// goroutine at a time may use it.
type Turn struct {
	steps Steps
	hold  time.Duration
	self  ID

	change string    // what waits; empty: nothing
	since  time.Time // something has waited from then on without a break
	last   Verdict
	unused time.Time // since when the same host has left its turn unused
	hosts  map[ID]*host
}

// host is what is known of another host. The answers are about the change that waits.
type host struct {
	seen    time.Time // it was connected
	answer  Answer
	first   time.Time // answer that said so
	at      time.Time // last answer; zero: none yet
	passive bool      // it left its turn unused
}

// NewTurn returns the Turn of the host self.
func NewTurn(steps Steps, hold time.Duration, self ID) *Turn {
	return &Turn{steps: steps, hold: hold, self: self, hosts: map[ID]*host{}}
}

// See notes which hosts are connected. Call it every few seconds, also while nothing waits: a host that vanishes just before a change
// comes may have got it earlier.
func (t *Turn) See(now time.Time, connected []ID) {
	for _, id := range connected {
		if t.hosts[id] == nil {
			t.hosts[id] = &host{}
		}
		t.hosts[id].seen = now
	}
	for id, h := range t.hosts {
		if t.change == "" && now.Sub(h.seen) > before { // else it may have what waits
			delete(t.hosts, id)
		}
	}
}

// Idle says that nothing waits.
func (t *Turn) Idle() { t.change = "" }

// Look decides about a change, which is any text that names exactly the versions. Ask returns what hosts say; those that do not
// answer are missing. It is called with connected hosts only, and may block.
func (t *Turn) Look(now time.Time, change string, connected []ID, ask func([]ID) map[ID]Answer) Verdict {
	t.See(now, connected)
	if t.change == "" {
		t.since = now
	}
	if t.change != change {
		t.change, t.last = change, Verdict{}
		for _, h := range t.hosts { // whether it takes part is likely to be the same
			h.at, h.passive = time.Time{}, false
		}
	}
	changed := t.collect(now, ask, func(id ID, h *host) bool { return id == t.last.Who || now.Sub(h.at) >= askAll })
	v := t.decide(now)
	if changed || v.Take || v.Who != t.last.Who { // others may have got further, too
		t.collect(now, ask, func(_ ID, h *host) bool { return !h.at.Equal(now) && !h.passed(t.hold) })
		v = t.decide(now)
	}
	if v.Who != t.last.Who || v.Why != t.last.Why {
		t.unused = now
	}
	if h := t.hosts[v.Who]; h != nil && h.answer.Kind == Waits && !v.Held && now.Sub(t.unused) >= idle {
		h.passive = true
	}
	t.last = v
	return v
}

// passed reports whether a host has been well for so long that it need not say so often.
func (h *host) passed(hold time.Duration) bool {
	return h.answer.Kind == Well && h.at.Sub(h.first) >= hold
}

// collect asks those of the connected hosts for which due returns true, and reports whether one of them says something else than before.
func (t *Turn) collect(now time.Time, ask func([]ID) map[ID]Answer, due func(ID, *host) bool) (changed bool) {
	var ids []ID
	for id, h := range t.hosts {
		if h.seen.Equal(now) && due(id, h) {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return false
	}
	slices.SortFunc(ids, func(a, b ID) int { return bytes.Compare(a[:], b[:]) })
	for id, a := range ask(ids) {
		h := t.hosts[id]
		if h.at.IsZero() || h.answer.Kind != a.Kind {
			h.first, h.passive, changed = now, false, true
		}
		h.answer, h.at = a, now
	}
	return changed
}

func (t *Turn) decide(now time.Time) Verdict {
	var others []state
	for id, h := range t.hosts {
		s := state{id: id, kind: h.answer.Kind, since: h.at.Sub(h.first), idle: h.passive, fault: h.answer.Fault}
		switch {
		case s.kind == Apart:
			continue
		case !h.seen.Equal(now):
			if h.seen.Before(t.since.Add(-before)) {
				continue
			}
			s.kind, s.since = gone, now.Sub(h.seen)
		case h.at.IsZero(): // it has not answered yet
			s.kind, s.since = Waits, 0
		}
		others = append(others, s)
	}
	slices.SortFunc(others, func(a, b state) int { return bytes.Compare(a.id[:], b.id[:]) })
	return decide(t.steps, t.hold, t.self, others, now.Sub(t.since))
}
