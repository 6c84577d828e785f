package wave

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// walk asks hosts in their order, until the verdict stands. With thorough it relies on no old answer that is likely to have changed.
func (t *Turn) walk(now time.Time, ask func([]ID) map[ID]Answer, thorough bool) Verdict {
	if window := t.provenWindow(); len(window) > 0 {
		sum, _ := t.survey(now, ask, window, thorough)
		if v := sum.decide(t.steps, t.hold); v.Take && t.steps.open(v.Step-1) && sum.settles(t.steps, v) {
			return v
		}
	}
	order := t.sorted() // an answer may add a host
	for end := 0; ; {
		end = min(len(order), end+max(firstBatch, end/2))
		sum, away := t.survey(now, ask, order[:end], thorough)
		v := sum.decide(t.steps, t.hold)
		partway := end < len(order)
		if partway && (sum.inDoubt || !sum.settles(t.steps, v)) {
			continue
		}
		if sum.census == 0 && (partway || away*10 > sum.all) {
			v.Hosts = 0
		}
		far := partway && compare(order[end].id, t.self) < 0
		if far && (sum.trying == nil || sum.trying.kind == Tries) {
			v.Again = max(v.Again, min(t.hold, askAll)) // no step can end sooner, and hundreds of hosts ask the same few
		}
		return v
	}
}

// survey is tally for the first hosts and the refusers, after it has asked those that are due.
func (t *Turn) survey(now time.Time, ask func([]ID) map[ID]Answer, first []*host, thorough bool) (sum tally, away int) {
	window := t.withRefusers(first)
	for t.collect(now, ask, window, thorough) { // an answer may name a refusal further back
		window = t.withRefusers(first)
	}
	return t.tally(now, window)
}

// sorted returns all hosts in their order.
func (t *Turn) sorted() []*host {
	if t.order == nil {
		t.order = slices.SortedFunc(maps.Values(t.hosts), inOrder)
	}
	return t.order
}

func inOrder(a, b *host) int { return compare(a.id, b.id) }

// withRefusers returns the first hosts, and all that have refused the change.
func (t *Turn) withRefusers(first []*host) []*host {
	if len(t.refusers) == 0 {
		return first
	}
	window := slices.Concat(first, t.refusers)
	slices.SortFunc(window, inOrder)
	return slices.Compact(window)
}

// tally counts hosts by their last answers. Away is how many of them cannot be reached and may take part.
func (t *Turn) tally(now time.Time, window []*host) (sum tally, away int) {
	others := make([]state, 0, len(window))
	roles := t.rolesOf(now, window)
	for _, h := range window {
		s, takesPart := t.stateOf(now, h)
		if takesPart {
			s.partial = s.partial || !roles.includes(h.answer.Definition)
			others = append(others, s)
		}
		if h.away && !h.notParticipating {
			away++
		}
	}
	sum = count(t.hold, t.self, others)
	sum.paces = t.paces
	sum.inDoubt = slices.ContainsFunc(window, roles.doubts)
	for _, s := range sum.lost {
		t.hosts[s.id].lost = true
	}
	return sum, away
}

// collect asks those of the hosts that are due, and reports whether there were any.
func (t *Turn) collect(now time.Time, ask func([]ID) map[ID]Answer, window []*host, thorough bool) bool {
	var ids []ID
	for _, h := range window {
		connected := h.connected.Equal(now)
		isBack := connected && (h.away || h.notParticipating && h.askedUnconnected) && h.asked.Before(now)
		switch {
		case !connected && !h.member:
			h.away = true
		case isBack, t.due(now, h, len(window), thorough):
			h.asked, h.away, h.askedUnconnected = now, h.away && !connected, !connected
			h.firstAsked = cmp.Or(h.firstAsked, now)
			ids = append(ids, h.id)
		}
	}
	if len(ids) == 0 {
		return false
	}
	t.put(now, ask, ids)
	return true
}

// put asks hosts, and takes in their answers.
func (t *Turn) put(now time.Time, ask func([]ID) map[ID]Answer, ids []ID) map[ID]Answer {
	hadRoll := len(t.roll) > 0
	answers := ask(ids)
	for _, id := range ids {
		if a, ok := answers[id]; ok {
			t.note(now, t.hosts[id], a)
		}
	}
	for _, id := range ids {
		a := answers[id]
		if a.Obstacle.Host != id { // else a guide could put itself among the hosts whose success counts
			t.addBlocker(now, a.Obstacle)
		}
		if a.News != nil && !hadRoll {
			t.TakeRoll(a.News)
			t.noteTurns(now)
		}
	}
	return answers
}

// due reports whether to ask a host, which is one of so many in the window.
func (t *Turn) due(now time.Time, h *host, among int, thorough bool) bool {
	age := now.Sub(h.asked)
	switch {
	case age == 0, t.isVouched(h):
		return false
	case h.asked.IsZero(), h.returned, h.id == t.last.Who:
		return true
	case !thorough && h.away:
		return age >= askAway
	case !thorough:
		return age >= askAll*time.Duration(1+among/20)
	}
	onlyRepaired := h.answer.Partial && h.answer.For == 0 // that ends its refusal, and it may still take the change
	settled := h.away || h.notParticipating && !h.answer.Queued || h.answer.Kind == Healthy && h.held() >= t.hold && !onlyRepaired
	return !settled || age >= askAll
}
