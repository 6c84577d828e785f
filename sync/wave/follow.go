package wave

import (
	"encoding/binary"
	"slices"
	"time"

	"syncagent/internal/holdup"
	"syncagent/internal/progress"
)

// In a large network most hosts are not connected to the first ones, and would all dial them at the same moment. But while a host that
// comes earlier in the order waits with the same change, it is not this host's turn either. So a host asks only one such neighbour, its
// guide, and adopts its verdict. Guides have guides of their own. They always come earlier, so no verdict can go round in a circle, and
// each one stems from a host that has asked the first hosts itself. A follower asks its guide only now and then: the guide calls it when
// it has a verdict that Outdates the last one.
//
// Following only ever makes a host wait. It takes a change by its own walk, as in a small network. Guides hand on signed passes
// (pass.go), so that walk usually asks nobody in the last step.
//
// A follower does not see the hosts that take the change, and would not miss one that dies of it. So the first host, which asks all,
// lists those that take part. This roll is not signed: it changes whom a host asks and waits for, and says whether they are all like no
// other (roles.go). It adds nothing to the hosts that have passed.

const maxGuides = 4 // hosts that one look tries before it asks the first ones

// News is what a host passes on about exactly the change, the steps and the tests of the asking host.
type News struct {
	// Verdict is its last one, without Again, and with Obstacle.Silent counted until now. Nil: it waits no more.
	Verdict *Verdict
	// Roll is Turn.Roll there. It may be left out for a host that has one.
	Roll []uint64
	// AllDiffer is Turn.AllDiffer there. It comes with the roll.
	AllDiffer bool
}

// following is what a Turn knows from guides about the change that waits.
type following struct {
	guide   *host    // that answered last; nil: none yet
	roll    []uint64 // see Turn.Roll
	differ  bool     // see Turn.AllDiffer
	step    int      // the furthest one that passes have opened, from 0
	allowed int      // so many hosts of the roll may have had their turn
	seeks   bool     // see SeeksGuide
}

// short is how a roll names a host.
func (id ID) short() uint64 { return binary.BigEndian.Uint64(id[:]) }

// Follows reports whether the last Members were so many that Look makes use of News and passes.
func (t *Turn) Follows() bool { return progress.IsPartialMesh(t.members) }

// Roll returns the hosts that took part when the first one took the change, by the first eight bytes of their IDs, in ascending order.
// It is empty if that is not known yet. Nobody may change it.
func (t *Turn) Roll() []uint64 { return t.roll }

// TakeRoll takes the roll from some news, which may be nil, unless the turn has one. Look does that by itself, but ask needs
// IsLikeNoOther to verify the passes of the same news.
func (t *Turn) TakeRoll(n *News) {
	if n != nil && len(t.roll) == 0 {
		t.roll = slices.Sorted(slices.Values(n.Roll))
		t.differ = n.AllDiffer
	}
}

// SeeksGuide reports, during a call of ask, whether the host is asked as a guide. If it sends News, it must then call this host when they
// are outdated within AskHeld, and Look is due at that call.
func (t *Turn) SeeksGuide() bool { return t.seeks }

// Outdates reports whether followers must hear at once that a verdict has replaced another. Which host is in the way changes often, and
// matters to them only if it may have suffered from the change.
func (v Verdict) Outdates(old Verdict) bool {
	grave := func(o Blocker) Blocker {
		o.Silent = 0
		if o == (Blocker{Host: o.Host}) {
			return Blocker{}
		}
		return o
	}
	return v.Take != old.Take || v.Held != old.Held || v.Step != old.Step || grave(v.Obstacle) != grave(old.Obstacle)
}

// follow returns the verdict of a guide; false if this host has to ask for itself. Own is the blocker that it knows.
func (t *Turn) follow(now time.Time, ask func([]ID) map[ID]Answer, own Blocker) (Verdict, bool) {
	if !t.Follows() || t.last.Take {
		return Verdict{}, false
	}
	if waited := now.Sub(t.since); waited < settle { // the others are getting the change, too
		return t.withoutNews(now, own, settle-waited), true
	}
	mayCome := false
	for range maxGuides {
		h := t.nextGuide(now)
		if h == nil {
			break
		}
		h.asked, t.seeks = now, true
		a, answered := t.put(now, ask, []ID{h.id})[h.id]
		t.seeks = false
		t.noteTurns(now)
		if t.mayBeNext() {
			return Verdict{}, false
		}
		if h.guides() && answered {
			t.guide, t.guided = h, now
			return t.adopt(now, ask, *a.News.Verdict, own)
		}
		mayCome = mayCome || !answered || h.lacksChange()
		if !h.connected.Equal(now) { // one new connection is enough
			break
		}
	}
	if mayCome && t.isPatient(now) {
		return t.withoutNews(now, own, time.Second), true
	}
	return Verdict{}, false
}

// guides reports whether a host waited with the same change, by its last answer.
func (h *host) guides() bool {
	return !h.away && h.answer.Kind == Waits && h.answer.News != nil && h.answer.News.Verdict != nil
}

// lacksChange reports whether the change had yet to arrive at a host, by its last answer. A host that is trying a part of the change
// gives the same answer, but has had news before.
func (h *host) lacksChange() bool {
	return !h.away && !h.hadNews && h.answer.Kind == Waits && !h.answer.Queued
}

// isPatient reports whether to wait for a guide that is slow or behind, rather than to add to the load of the first hosts.
func (t *Turn) isPatient(now time.Time) bool {
	return now.Sub(t.since) < before || now.Sub(t.guided) < AskHeld+before
}

// nextGuide returns the host to ask next; nil if there is none. It prefers the last guide, and then the earliest neighbour, through which
// news takes the fewest hops. Without such a neighbour, one new connection is cheaper than one to each host of the present step.
func (t *Turn) nextGuide(now time.Time) *host {
	if t.mayBeNext() {
		return nil
	}
	if t.guide != nil && t.guide.guides() && t.guide.at.Equal(t.guide.asked) && t.mayGuide(now, t.guide) {
		return t.guide
	}
	own, _ := slices.BinarySearch(t.roll, t.self.short())
	var halfway *host
	for _, h := range t.sorted()[1:] { // the very first host has enough to do
		if !t.mayGuide(now, h) {
			continue
		}
		if h.connected.Equal(now) {
			return h
		}
		if place, listed := slices.BinarySearch(t.roll, h.id.short()); listed && place <= (t.allowed+own)/2 {
			halfway = h
		}
	}
	return halfway
}

// mayGuide reports whether a host is worth asking in this look.
func (t *Turn) mayGuide(now time.Time, h *host) bool {
	if !h.member || h.away || compare(h.id, t.self) > 0 || h.asked.Equal(now) || t.mayHaveTurn(h.id) {
		return false
	}
	mayHaveCaughtUp := h.answer.Kind == Waits && now.Sub(h.asked) >= askAll
	return h.guides() || (h.lacksChange() && t.isPatient(now)) || h.asked.IsZero() || mayHaveCaughtUp
}

// noteTurns works out how far the passes have opened the change. The hosts of the roll count as seen when their turn comes, as they
// would through a connection.
func (t *Turn) noteTurns(now time.Time) {
	if len(t.roll) == 0 {
		return
	}
	step, allowed := t.steps.current(len(t.passes), len(t.roll))
	if allowed <= t.allowed && step <= t.step {
		return
	}
	for _, h := range t.hosts {
		place, listed := slices.BinarySearch(t.roll, h.id.short())
		if listed && place >= t.allowed && (place < allowed || t.allowed == 0) {
			h.told, h.seen = true, now
		}
	}
	t.step, t.allowed = max(t.step, step), max(t.allowed, allowed)
}

// mayHaveTurn reports whether the roll puts a host into a step that has begun.
func (t *Turn) mayHaveTurn(id ID) bool {
	place, _ := slices.BinarySearch(t.roll, id.short())
	return place < t.allowed
}

// mayBeNext reports whether this host has to find out for itself if its turn has come.
func (t *Turn) mayBeNext() bool {
	if len(t.roll) == 0 {
		return len(t.passes) > 0
	}
	return t.mayHaveTurn(t.self) || t.steps.open(t.step)
}

// adopt makes the verdict of the guide this host's own; false if this host is concerned, or knows more.
func (t *Turn) adopt(now time.Time, ask func([]ID) map[ID]Answer, v Verdict, own Blocker) (Verdict, bool) {
	o := v.Obstacle
	isConcerned := v.Who == t.self || o.Host == t.self || o.Replaces == t.self
	isUnproven := v.Step > t.step+1 // the hosts that have passed sign nothing, or there is no roll
	switch {
	case v.Step == 0:
		return t.withoutNews(now, own, AskHeld), true
	case isConcerned, isUnproven, o.Host == t.guide.id:
		return Verdict{}, false
	}
	t.addBlocker(now, o)
	if o.Lost && o.Host != (ID{}) {
		t.host(o.Host).lost = true
	}
	if !t.mayForget(now, ask, own, o) {
		return Verdict{}, false
	}
	if h := t.hosts[o.Host]; h != nil && v.Held && h.connected.Equal(now) && h.asked.IsZero() { // only it has the output of its command
		t.collect(now, ask, []*host{h}, false)
	}
	return Verdict{Held: v.Held, Again: AskHeld, Who: v.Who, Why: v.Why, Obstacle: o, Step: v.Step}, true
}

// mayForget reports whether the blocker of the guide may replace this host's own. A guide that is new, or has lost its memory, must not
// make it forget a refusal, or a host that the change may have taken down. It may ask that host.
func (t *Turn) mayForget(now time.Time, ask func([]ID) map[ID]Answer, own, other Blocker) bool {
	names := func(id ID) bool { return id == other.Host || id == other.Replaces }
	if own.Replaces != (ID{}) && !names(own.Replaces) {
		return false
	}
	h := t.hosts[own.Host]
	switch {
	case h == nil, !own.Refused && !own.Lost && !own.Exposed, t.isVouched(h):
		return true
	case own.Refused && other.Refused && other.Host == own.Host, !own.Refused && names(own.Host):
		return true
	}
	t.collect(now, ask, []*host{h}, true)
	return h.at.Equal(now) && h.answer.Kind == Healthy
}

// withoutNews is the verdict while no guide has one. It keeps what this host knows.
func (t *Turn) withoutNews(now time.Time, own Blocker, again time.Duration) Verdict {
	v := t.last
	if v.Step == 0 {
		v = Verdict{Why: holdup.Reason{Kind: holdup.WaitJustCome}}
	}
	if h := t.hosts[own.Host]; h != nil {
		own.Silent = min(now.Sub(h.seen), giveUpAfter)
	}
	v.Again, v.Obstacle = again, own
	return v
}

// callRoll lists the hosts that take part; none unless this host has asked them all.
func (t *Turn) callRoll(now time.Time) []uint64 {
	roll := []uint64{t.self.short()}
	for _, h := range t.hosts {
		if h.member && h.asked.IsZero() {
			return nil
		}
		s, takesPart := t.stateOf(now, h)
		if takesPart && !s.lost && s.kind != Away {
			roll = append(roll, h.id.short())
		}
	}
	slices.Sort(roll)
	return roll
}
