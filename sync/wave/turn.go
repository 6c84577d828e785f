package wave

import (
	"cmp"
	"maps"
	"time"

	"syncagent/internal/holdup"
	"syncagent/internal/progress"
)

const (
	askAll     = 10 * time.Second // how often a host is asked that is not in the way
	askAway    = time.Minute      // the same if it was away: looking for a route costs the whole network
	before     = 15 * time.Second // a host may have got a change so much earlier than this one
	mute       = time.Minute      // a host that is reached but has not answered for so long counts as away
	muteRepair = 5 * time.Second  // the same if a repair waits for the host that stopped the bad change
	comeBack   = 20 * time.Second // for a service that fails with the old files too: its fourth retry comes after systemd's start limit
	firstBatch = 4                // hosts that are asked together at first; later batches grow by half
)

// Turn finds out when one mirror may take what waits there. It remembers what the others said for as long as that waits. One
// goroutine at a time may use it.
type Turn struct {
	steps Steps
	hold  time.Duration // ownHold, or that of a pace
	self  ID

	ownHold time.Duration
	paces   []Pace // see SetPaces

	hosts    map[ID]*host
	order    []*host // the same, in their order; nil: to be sorted again
	refusers []*host // have refused the change that waits, and may have succeeded since
	replaced bool    // see Replaced; until the next Look
	repairs  bool    // see MayRepair; the same
	recalled Blocker // see Recall; the same

	change string    // what waits; empty: nothing
	since  time.Time // something has waited from then on without a break
	lately time.Time // a host that was seen after this may have the change
	looked time.Time // the last Look
	last   Verdict
	unused time.Time // since when the same host has left its turn unused

	expiring     bool                // see SetExpiring
	repairBeside bool                // see SetRepairBeside
	definition   progress.Definition // see SetDefinition

	following
	members   int         // see Members
	passes    map[ID]Pass // see SetPasses
	stoppedBy []ID        // the same
	guided    time.Time   // a guide last answered, about any change
}

// host is what is known of another host.
type host struct {
	id               ID
	member           bool      // see Members
	connected        time.Time // the last time that it was
	seen             time.Time // it was connected, answered, or was heard of
	relayed          bool      // a relay leads to it at present
	suspect          bool      // it stopped the change before a repair, and has not answered since: its connection may outlast it
	notParticipating bool      // by its last answer about any change; it is likely to be the same with the next one
	about
}

// about is what is known of a host and the change that waits.
type about struct {
	asked      time.Time // zero: not yet
	firstAsked time.Time // since it was last away
	away       bool      // it could not be reached then
	returned   bool      // a relay has led to it since
	answer     Answer
	first      time.Time // answer of that kind
	at         time.Time // last answer; zero: none yet
	told       bool      // another host waits for it, so it may have the change
	missed     bool      // it ran while this host could not see it, so it may have gone first
	lost       bool      // another host has taken its place; it is lost for as long as it is unable to try the change
	exposed    bool      // see Blocker.Exposed, of the change before
	passive    bool      // it left its turn unused
	hadNews    bool      // one of its answers had News
	refusal    Blocker   // it refused the change, and has not been healthy since
	blamed     time.Time // when that became known here
	excused    bool      // see SetRepairBeside: it refuses nothing by its own word, whatever others remember

	askedUnconnected bool      // it was not connected when it was last asked, and may have started since
	blockedSince     time.Time // when its answers began to name the host that it now waits for
}

// NewTurn returns the Turn of the host self.
func NewTurn(steps Steps, hold time.Duration, self ID) *Turn {
	return &Turn{steps: steps, hold: hold, ownHold: hold, self: self, hosts: map[ID]*host{}}
}

func (t *Turn) host(id ID) *host {
	if t.hosts[id] == nil {
		t.hosts[id], t.order = &host{id: id}, nil
	}
	return t.hosts[id]
}

// Members names the hosts that Look asks even if they are not connected.
func (t *Turn) Members(ids []ID) {
	for _, h := range t.hosts {
		h.member, h.relayed = false, false
	}
	for _, id := range ids {
		t.host(id).member = true
	}
	t.members = len(ids)
}

// See notes which hosts are connected. Call it every few seconds, also while nothing waits: a host that vanishes just before a change
// comes may have got it earlier.
func (t *Turn) See(now time.Time, connected []ID) {
	for _, id := range connected {
		h := t.host(id)
		h.seen, h.connected = now, now
	}
}

// SeeRelayed is See for a host behind relays: it ran at the time last, and is reachable if a relay still leads to it. Call it after Members,
// and at the end of ask: a relay may be lost, or a host may return, while others answer.
func (t *Turn) SeeRelayed(id ID, last time.Time, reachable bool) {
	h := t.hosts[id]
	if h == nil || !h.member {
		return
	}
	if last.After(h.seen) {
		h.seen = last
	}
	h.relayed = reachable
	if reachable && h.away {
		h.away, h.returned = false, true
	}
}

// Idle says that nothing waits. The last change has been taken or withdrawn, so the next one waits for no host that is off by now.
func (t *Turn) Idle() {
	if t.change != "" {
		t.change, t.lately = "", t.looked
	}
}

// Replaced says that the next change replaces a version that may be at fault, and does not only add to it. So a host that vanished
// with the old one is not waited for.
func (t *Turn) Replaced() { t.replaced = true }

// MayRepair says that the next change follows one that this host has not run well. So it waits for no host that is off already.
func (t *Turn) MayRepair() { t.repairs = true }

// SetExpiring says whether the change only puts or deletes values with a TTL in a template. Such a change waits only briefly for a host
// that is away, because the values that it replaces expire meanwhile.
func (t *Turn) SetExpiring(expiring bool) { t.expiring = expiring }

// Recall gives the next Look the blocker that its change had before a restart, or that an earlier change had: see Blocker.Earlier.
// Blocker.Exposed is for an earlier change only.
func (t *Turn) Recall(o Blocker) { t.recalled = o }

// Look decides about a change, which is any text that names exactly the versions. Ask returns what hosts say; those that do not
// answer in time are missing. It is called with connected hosts and members only, and may block.
func (t *Turn) Look(now time.Time, change string, connected []ID, ask func([]ID) map[ID]Answer) Verdict {
	if t.change != change {
		t.begin(now, change)
	}
	t.See(now, connected)
	t.recall(now, t.recalled)
	if t.recalled.Host != (ID{}) && !t.recalled.blames() { // it may have been away before the restart
		t.recalled.Exposed = true
	}
	own := cmp.Or(t.recalled, t.last.Obstacle)
	t.replaced, t.repairs, t.recalled = false, false, Blocker{}

	v, follows := t.follow(now, ask, own)
	if follows {
		t.unused = now
	} else {
		v = t.judge(now, ask)
	}
	t.last, t.looked = v, now
	return v
}

// judge decides by the answers of the first hosts.
func (t *Turn) judge(now time.Time, ask func([]ID) map[ID]Answer) Verdict {
	v := t.walk(now, ask, false)
	if v.Take || t.last.Who != (ID{}) && v.Who != t.last.Who { // others may have got further, too
		v = t.walk(now, ask, true)
	}
	if waited := now.Sub(t.since); v.Take && waited < settle {
		v = Verdict{Again: settle - waited, Why: holdup.Reason{Kind: holdup.WaitJustCome}}
	}
	if v.Who != t.last.Who || v.Why != t.last.Why {
		t.unused = now
	}
	if h := t.hosts[v.Who]; h != nil {
		h.passive = h.passive || !v.Held && now.Sub(t.unused) >= idle
		v.Obstacle = t.blockerOf(now, h, v.Step)
		retries := h.refusal.Refused && h.answer.Kind == Tries && h.at.Equal(now)
		if v.Held && retries && !t.Follows() { // its refusal may be about to end; in a large network, too many hosts would ask
			v.Again = min(v.Again, askTrying(h.held()))
		}
	}
	if v.Take && v.Step == 1 && t.Follows() && len(t.roll) == 0 {
		t.roll = t.callRoll(now)
		t.differ = t.rollDiffers()
	}
	t.noteTurns(now)
	return v
}

// begin starts over with another change.
func (t *Turn) begin(now time.Time, change string) {
	blocker := t.hosts[t.last.Who]
	switch {
	case t.change == "":
		t.since, t.order = now, nil
		if now.Sub(t.lately) > before {
			t.lately = now.Add(-before)
		}
		maps.DeleteFunc(t.hosts, func(_ ID, h *host) bool { return !h.member && h.seen.Before(t.lately) })
	case t.last.Held && t.last.Obstacle.Refused, t.replaced && (t.last.Held || blocker != nil && blocker.away):
		// A repair waits for no host that is off. The others may not have it yet, so it settles again.
		t.since, t.lately = now, now.Add(-time.Nanosecond)
		if blocker != nil {
			blocker.suspect = true
		}
	}
	if t.repairs || t.replaced && t.change != "" {
		t.lately = now.Add(-time.Nanosecond)
	}
	for _, h := range t.hosts {
		h.about, h.suspect = about{}, h.suspect && t.change != ""
	}
	t.change, t.last, t.refusers, t.following = change, Verdict{}, nil, following{}
}

// note takes in what a host says of itself.
func (t *Turn) note(now time.Time, h *host, a Answer) {
	h.returned = a.Kind == Away && h.relayed
	h.away = a.Kind == Away && !h.relayed
	if h.away {
		h.firstAsked = time.Time{}
	}
	if a.Kind == Away {
		return
	}
	if h.at.IsZero() || h.answer.Kind != a.Kind {
		h.first, h.passive = now, false
	}
	if h.at.IsZero() || h.answer.Obstacle.Host != a.Obstacle.Host {
		h.blockedSince = now
	}
	h.answer, h.at, h.seen, h.notParticipating, h.suspect = a, now, now, a.Kind == NotParticipating, false
	h.hadNews = h.hadNews || a.News != nil
	switch {
	case a.Kind == Refused:
		t.noteRefusal(now, h, Blocker{Host: h.id, Refused: true, Fault: a.Fault, Path: a.Path, Grounds: a.Grounds})
	case a.Kind == Waits && a.Path != "" && !h.refusal.Refused:
		t.noteRefusal(now, h, Blocker{Host: h.id, Refused: true, Earlier: true, Path: a.Path, Grounds: a.Grounds})
	case a.Kind == Waits && a.Queued && a.Path == "" && t.repairBeside:
		h.refusal, h.excused = Blocker{}, true
	case a.wasDownBefore():
		h.refusal, h.exposed = Blocker{}, false
	case a.Kind == NotParticipating:
		h.lost = h.lost || a.Grounds == progress.FailureUnclear
	case a.Kind == Healthy:
		h.refusal, h.lost, h.exposed = Blocker{}, false, false
	}
}

// held returns for how long the host is known to have given its answer. The age of the last answer never counts.
func (h *host) held() time.Duration {
	if h.answer.For > 0 {
		return h.answer.For
	}
	return h.at.Sub(h.first)
}

// stateOf returns a host as the rule sees it; false if it takes no part.
func (t *Turn) stateOf(now time.Time, h *host) (state, bool) {
	s := state{id: h.id, kind: h.answer.Kind, since: h.held(), partial: h.answer.Partial, hosts: h.answer.Hosts, urgent: t.expiring}
	s.began = h.answer.Kind == Tries || (h.answer.Kind == Healthy && h.held() < t.hold) || h.wasToGoFirst() || (h.missed && h.at.IsZero())
	switch {
	case t.isVouched(h):
		return state{id: h.id, kind: Healthy, since: t.hold, hosts: t.passes[h.id].Hosts}, true
	case h.refusal.Refused, t.prefers(now, h):
		return t.refuser(now, h, s)
	case h.lost && (h.away || h.notParticipating || h.at.IsZero()), h.exposed && (h.notParticipating || h.away && h.at.IsZero()):
		s.lost, s.fault = true, h.answer.Fault
	case h.notParticipating, h.suspect && now.Sub(t.since) >= muteRepair:
		return s, false
	case h.away:
		s.kind, s.since = Away, now.Sub(h.seen)
		return s, h.told || h.seen.After(t.lately)
	case !h.at.IsZero() && h.asked.Sub(h.at) > mute: // it is connected, but has stopped answering
		s.kind, s.since = Away, now.Sub(h.at)
	case h.at.IsZero() && h.relayed && !h.firstAsked.IsZero() && h.asked.Sub(h.firstAsked) >= mute: // its answers may only be late, so it has not left its turn unused
		s.kind, s.since = Away, now.Sub(h.firstAsked)
	case s.kind == Waits: // also if it has not answered yet
		hearsThisHost := h.answer.Obstacle.Silent < before // if it takes this host for away, it goes first as soon as it asks again
		s.idle = (h.passive && !h.answer.Queued) || t.leavesItHere(h) || (hearsThisHost && t.keepsWaitingForThisHost(h))
	}
	return s, true
}
