package wave

import (
	"maps"
	"slices"
	"time"
)

// walk asks hosts in their order, for one Look.
type walk struct {
	*Turn
	now time.Time
	ask func([]ID) map[ID]Answer
}

// run asks from the front until the verdict stands. With thorough it relies on no old answer that is likely to have changed.
func (w walk) run(thorough bool) Verdict {
	if w.order == nil {
		w.order = slices.SortedFunc(maps.Values(w.hosts), inOrder)
	}
	order := w.order // an answer may add a host
	for end := 0; ; {
		end = min(len(order), end+max(firstBatch, end/2))
		window := w.withRefusers(order[:end])
		for w.collect(window, thorough) { // an answer may name a refusal further back
			window = w.withRefusers(order[:end])
		}
		t, away := w.tally(window)
		v := t.decide(w.steps, w.hold)
		partway := end < len(order)
		if partway && !t.settles(w.steps, v) {
			continue
		}
		if t.census == 0 && (partway || away*10 > t.all) {
			v.Hosts = 0
		}
		if far := partway && compare(order[end].id, w.self) < 0; far && (t.trying == nil || t.trying.kind == Tries) {
			v.Again = max(v.Again, min(w.hold, askAll)) // no step can end sooner, and hundreds of hosts ask the same few
		}
		return v
	}
}

func inOrder(a, b *host) int { return compare(a.id, b.id) }

// withRefusers returns the first hosts, and all that have refused the change.
func (w walk) withRefusers(first []*host) []*host {
	if len(w.refusers) == 0 {
		return first
	}
	window := slices.Concat(first, w.refusers)
	slices.SortFunc(window, inOrder)
	return slices.Compact(window)
}

// tally counts hosts by their last answers. Away is how many of them cannot be reached and may take part.
func (w walk) tally(window []*host) (t tally, away int) {
	others := make([]state, 0, len(window))
	for _, h := range window {
		s, takesPart := w.stateOf(w.now, h)
		if takesPart {
			others = append(others, s)
		}
		if h.away && !h.notParticipating {
			away++
		}
	}
	t = count(w.hold, w.self, others)
	for _, s := range t.lost {
		w.hosts[s.id].lost = true
	}
	return t, away
}

// collect asks those of the hosts that are due, and reports whether there were any.
func (w walk) collect(window []*host, thorough bool) bool {
	var ids []ID
	for _, h := range window {
		connected := h.connected.Equal(w.now)
		switch {
		case !connected && !h.member:
			h.away = true
		case connected && h.away && h.asked.Before(w.now), w.due(h, len(window), thorough):
			h.asked, h.away = w.now, h.away && !connected
			ids = append(ids, h.id)
		}
	}
	if len(ids) == 0 {
		return false
	}
	answers := w.ask(ids)
	for _, id := range ids {
		if a, ok := answers[id]; ok {
			w.note(w.now, w.hosts[id], a)
		}
	}
	for _, id := range ids {
		w.addBlocker(w.now, answers[id].Obstacle)
	}
	return true
}

// due reports whether to ask a host, which is one of so many in the window.
func (w walk) due(h *host, among int, thorough bool) bool {
	age := w.now.Sub(h.asked)
	switch {
	case age == 0:
		return false
	case h.asked.IsZero(), h.id == w.last.Who:
		return true
	case !thorough && h.away:
		return age >= askAway
	case !thorough:
		return age >= askAll*time.Duration(1+among/20)
	}
	settled := h.away || h.notParticipating && !h.answer.Queued || h.answer.Kind == Healthy && h.held() >= w.hold
	return !settled || age >= askAll
}
