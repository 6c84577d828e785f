package dial

import (
	"bytes"
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"syncagent/internal/peeraddr"
)

// A host dials all members of a small network. In a large one it has as many *preferred* members as it wants connections, drawn at
// random. It dials them even while it has enough connections: otherwise two large sites would stay apart after a cut.
//
// Most members may be dead, as invited hosts are for weeks after their end. So *fallback* members take the places of those that do not
// answer, first the one that was connected most recently.

const (
	redialMin   = 200 * time.Millisecond
	redialMax   = 3 * time.Second
	redialReset = 15 * time.Second // without an attempt, then the back-off starts anew
	selfRetry   = time.Minute      // an address that turned out to be our own only
	othersRetry = 5 * time.Second  // one that leads to others, too, which did not answer
	refusedMin  = time.Second      // between attempts at a peer that keeps hanging up
	refusedMax  = time.Minute
	forgetAfter = 10 * time.Minute // without an attempt, then a peer is forgotten: it is connected, or a former member

	// A new member dials the others. If they dialled it at the same time, each pair would make two connections. So a host with
	// enough connections leaves it some time.
	connsForLanes  = 10
	newMemberFirst = 10 * time.Second

	// After a rush, a bootstrap host of a large network is dialled about this often. All hosts at once would overload it.
	bootstrapGap = 500 * time.Millisecond

	newsAfter = 10 * time.Second // of an outage: hosts that start together do not answer at once

	// Each fallback member that failed rests fallbackStep longer than the one before it. So a thousand dead ones cost four attempts a second.
	fallbackStep = 2 * time.Second
	fallbackMax  = 8 * time.Minute

	// An attempt at a host that is off or silent takes up to 15 seconds. After stallAfter it no longer holds up others.
	stallAfter  = 2 * time.Second
	maxFresh    = 16 // attempts that have not stalled
	maxAttempts = 64
	maxUrgent   = 4 // preferred members, and as many fallback ones, that were connected last and wait for no other attempt
)

// plan decides whom to dial when. It does no I/O, and one goroutine uses it.
type plan struct {
	connections   int
	refusingSince func(peer.ID) time.Time

	members          map[peer.ID]bool
	always, fallback []member          // the members with an address; always has the preferred and the needed ones
	states           map[string]*state // by bootstrap text or peer ID

	load
	lanes     lanes
	others    int       // see size
	rush      bool      // see Options.Rush
	lastPaced time.Time // when the last attempt began that had waited in the queue
}

// member is another member.
type member struct {
	id      peer.ID
	addrs   []ma.Multiaddr
	rank    [32]byte // the lowest are preferred
	met     uint64   // the highest was connected most recently
	proof   proof
	needed  bool
	younger bool // it has got its address later than this host
}

// state is the back-off of one address or peer that is or was not connected.
type state struct {
	began     time.Time // of the attempt that is under way; zero: there is none
	backoff   time.Duration
	last      time.Time // end of the last attempt
	next      time.Time
	notBefore time.Time      // a host that has a connection does not dial this bootstrap address before then
	resting   time.Time      // when it was last left alone as unproven, which may last longer than forgetAfter
	addrs     []ma.Multiaddr // of a member, during this outage
	outage
}

// attempt is one try to connect to a peer.
type attempt struct {
	peeraddr.Target
	addrs  []ma.Multiaddr
	ways   ways
	blinds int  // blind dials of this outage
	quiet  bool // its failure is no news
	rare   bool // see unproven.go
	wasMet bool
	urgent bool
	needed bool
	state  *state // only the plan uses it
}

// result is how an attempt ended.
type result struct {
	of       attempt
	id       peer.ID
	self     bool // only this agent answered
	answered bool // a knock got an answer
	slow     bool // it has failed although the kernel of the peer took the connection, and held it for long
	err      error
}

func newPlan(connections int, refusingSince func(peer.ID) time.Time) *plan {
	return &plan{connections: connections, refusingSince: refusingSince, members: map[peer.ID]bool{}, states: map[string]*state{}}
}

// setMembers replaces the members, and keeps the slice.
func (p *plan) setMembers(all []member) {
	clear(p.members)
	for _, m := range all {
		p.members[m.id] = true
	}
	all = slices.DeleteFunc(all, func(m member) bool { return len(m.addrs) == 0 })
	slices.SortFunc(all, func(a, b member) int { return bytes.Compare(a.rank[:], b.rank[:]) })
	p.always, p.fallback = nil, nil
	for i, m := range all {
		if i < p.connections || m.needed {
			p.always = append(p.always, m)
		} else {
			p.fallback = append(p.fallback, m)
		}
	}
	recentFirst := func(a, b member) int { return cmp.Compare(b.met, a.met) }
	slices.SortStableFunc(p.always, recentFirst)
	slices.SortStableFunc(p.fallback, recentFirst)
}

// size returns the number of other members, with or without a known address.
func (p *plan) size() int { return max(len(p.members), p.others) }

// begin returns the attempts to begin now, and when to ask again at the latest. end has to follow for each attempt.
func (p *plan) begin(bootstrap []peeraddr.Target, connected map[peer.ID]bool, now time.Time) (due []attempt, next time.Duration) {
	maps.DeleteFunc(p.states, func(_ string, st *state) bool {
		return st.began.IsZero() && min(now.Sub(st.next), now.Sub(st.resting)) > forgetAfter
	})
	next = lookEvery
	inLanes := p.usesLanes(len(connected))
	paced := inLanes || p.isPaced(len(connected))
	var queue []attempt
	p.wanted(bootstrap, connected, now, func(a attempt, rest time.Duration) {
		wait := a.state.due(p.refusingSince(a.Peer()), rest).Sub(now)
		switch {
		case !a.state.began.IsZero(): // an attempt is under way
		case wait > 0: // its back-off has not ended
			next = min(next, wait)
		case len(connected) > 0 && now.Before(a.state.notBefore): // the next arm has put it off
		case len(connected) > 0 && p.defersBootstrapDial(a): // at a random time later, or all hosts would come back together
			if p.isPartial() && a.state.last.IsZero() {
				a.state.notBefore = now.Add(rand.N(time.Duration(p.size()) * bootstrapGap))
			}
		case paced && (a.needed || a.Addr != nil): // a caller waits, or it is a bootstrap address: neither is paced
			due = append(due, a)
		case a.urgent && !inLanes && (!paced || a.state.seemsOff(now)): // it was connected last, so it is the likeliest end of a cut
			due = append(due, a)
		case a.urgent && a.wasMet && !inLanes && p.rush && p.isPartial(): // the gaps of such a rush are too long for the end of a cut
			due = append(due, a)
		default: // it waits for a lane, or for the pace
			queue = append(queue, a)
		}
	})
	slices.SortStableFunc(queue, func(a, b attempt) int { return a.state.queueOrder().Compare(b.state.queueOrder()) })
	var wait time.Duration
	if inLanes {
		queue, wait = p.lanes.admit(queue, p.laneGap(len(connected)), now)
	} else {
		queue, wait = p.admit(queue, paced, len(connected), now)
	}
	due = append(due, queue...)
	for i, a := range due {
		a.state.began = now
		due[i].ways = a.state.choose(now)
		if paced && p.slow && a.state.fails == 0 {
			due[i].ways = onlyTCP
		}
		if a.rare && due[i].ways == knockAndBlind { // it would be most of the cost
			due[i].ways = tcpAndKnock
		}
		due[i].blinds = a.state.blinds
	}
	return due, min(next, wait)
}

// defersBootstrapDial reports whether a host that has a connection puts off an attempt: the bootstrap hosts have enough to do for those
// that have none.
func (p *plan) defersBootstrapDial(a attempt) bool {
	if a.Addr == nil || a.state.fails > 0 {
		return false
	}
	overloaded := p.busy && p.size() > pacedAbove
	untried := a.state.last.IsZero()
	return p.rush || overloaded && untried
}

// admit is lanes.admit for a small network, and for a host that lacks connections.
func (p *plan) admit(queue []attempt, paced bool, connected int, now time.Time) (due []attempt, next time.Duration) {
	running, fresh := 0, 0
	for _, st := range p.states {
		if st.began.IsZero() {
			continue
		}
		running++
		if !st.stalled(now) {
			fresh++
		}
	}
	free := max(0, min(maxFresh-fresh, maxAttempts-running, len(queue)))
	if !paced || free == 0 {
		return queue[:free], lookEvery
	}
	if wait := p.untilNextAttempt(connected, now); wait > 0 {
		return nil, wait
	}
	p.lastPaced = now
	return queue[:1], p.gap
}

// wanted calls want for each peer that should be connected and is not, with its least time between two attempts.
func (p *plan) wanted(bootstrap []peeraddr.Target, connected map[peer.ID]bool, now time.Time, want func(a attempt, rest time.Duration)) {
	bootstrapAnswers, bootstrapFails := false, false
	for _, a := range groupByPeer(bootstrap) {
		if connected[a.Peer()] {
			bootstrapAnswers = true
			p.endOutage(a.Text)
			continue
		}
		a.state = p.state(a.Text, now)
		bootstrapFails = bootstrapFails || a.state.fails > 0
		if a.state.seemsOff(now) && !p.usesLanes(len(connected)) && p.isDialledAsMember(a) {
			a.state.next = now // so that the outage is not forgotten
			continue
		}
		want(a, 0)
	}
	room := p.connections
	for id := range connected {
		p.endOutage(string(id))
		if p.members[id] {
			room--
		}
	}
	cutOff := len(connected) == 0 || bootstrapFails && !bootstrapAnswers
	unproven := sync.OnceValue(p.countUnproven) // a healthy LAN has none
	wantAll := func(members []member, fallback bool) {
		place := 0 // among those that are not connected
		for _, m := range members {
			if connected[m.id] || fallback && room <= 0 {
				continue
			}
			first := now
			if m.younger && m.met == 0 && len(connected) >= connsForLanes {
				first = now.Add(newMemberFirst)
			}
			st := p.state(string(m.id), first)
			if m.needed && st.last.IsZero() {
				st.next = now
			}
			if m.proof != proven && !slices.EqualFunc(st.addrs, m.addrs, ma.Multiaddr.Equal) { // the new ones may work
				st.outage = outage{}
			}
			st.addrs = m.addrs
			rare := p.restsUnproven(m)
			var rest time.Duration
			switch {
			case rare:
				rest = unprovenRest(m, st, unproven(), cutOff)
				st.resting = now
			case st.fails == 0 && !st.stalled(now) && p.refusingSince(m.id).IsZero(): // it may well answer
				room--
			case fallback:
				rest = min(time.Duration(place)*fallbackStep, fallbackMax)
			}
			if place >= maxUrgent || m.met == 0 {
				rest = max(rest, st.slowRest)
			}
			want(attempt{Target: peeraddr.Target{ID: m.id}, addrs: m.addrs, state: st,
				quiet: fallback, wasMet: m.met > 0, urgent: place < maxUrgent && !rare, needed: m.needed, rare: rare}, rest)
			if !rare {
				place++
			}
		}
	}
	wantAll(p.always, false)
	wantAll(p.fallback, true)
}

// isDialledAsMember reports whether the attempts at a member reach all addresses of a bootstrap peer anyway.
func (p *plan) isDialledAsMember(bootstrap attempt) bool {
	i := slices.IndexFunc(p.always, func(m member) bool { return m.id == bootstrap.ID })
	if i < 0 || p.always[i].proof != proven {
		return false
	}
	unknown := func(a ma.Multiaddr) bool { return !slices.ContainsFunc(p.always[i].addrs, a.Equal) }
	return !slices.ContainsFunc(bootstrap.addrs, unknown)
}

// groupByPeer returns one attempt for each peer of the bootstrap addresses: if they are dialled together, TCP goes first.
func groupByPeer(bootstrap []peeraddr.Target) (all []attempt) {
	for _, t := range bootstrap {
		if i := slices.IndexFunc(all, func(a attempt) bool { return t.ID != "" && a.ID == t.ID }); i >= 0 {
			all[i].addrs = append(all[i].addrs, t.Addr)
		} else {
			all = append(all, attempt{Target: t, addrs: []ma.Multiaddr{t.Addr}})
		}
	}
	return all
}

// state returns the state of a peer. A new one has its first attempt at this time.
func (p *plan) state(key string, first time.Time) *state {
	if p.states[key] == nil {
		p.states[key] = &state{backoff: redialMin, next: first}
	}
	return p.states[key]
}

// endOutage notes that a peer is connected. It may have dialled this host, so no attempt says so.
func (p *plan) endOutage(key string) {
	if st := p.states[key]; st != nil {
		st.outage = outage{}
	}
}

// end takes the result of an attempt. It reports whether a peer that the host counts on has now failed for long enough to say so.
func (p *plan) end(r result, now time.Time) (isNews bool) {
	p.lanes.end(r, now)
	st := r.of.state
	if now.Sub(st.last) > redialReset {
		st.backoff = redialMin
	}
	var delay time.Duration
	delay, st.backoff = redialAfter(st.backoff)
	switch {
	case r.self && r.err != nil:
		delay = othersRetry
	case r.self:
		delay = selfRetry
	}
	if r.err == nil {
		st.outage = outage{}
	} else {
		st.fail(st.began, r)
	}
	if st.seemsOff(now) {
		delay = max(delay, redialMax-delay) // the upper half of the jitter: fewer attempts, and the longest wait stays
	}
	st.began, st.last, st.next = time.Time{}, now, now.Add(delay)
	isNews = st.fails > 0 && !st.reported && now.Sub(st.since) >= newsAfter
	st.reported = st.reported || isNews
	return isNews && !r.of.quiet
}

// redialAfter returns the back-off: full jitter up to a bound that doubles from redialMin to redialMax. It never ends.
func redialAfter(bound time.Duration) (delay, next time.Duration) {
	return rand.N(bound) + time.Millisecond, min(bound*2, redialMax)
}

// queueOrder orders the attempts that are due. First attempts keep their random order: if the member that is known longest went first, all
// hosts would dial the same.
func (st *state) queueOrder() time.Time {
	if st.last.IsZero() {
		return time.Time{}
	}
	return st.next
}

func (st *state) stalled(now time.Time) bool {
	return !st.began.IsZero() && now.Sub(st.began) >= stallAfter
}

// due returns when to dial next, at least rest after the last attempt. A peer that has refused this host since some time, though it
// can be reached, is left alone for longer: one that admits the host after a minute is connected six seconds later.
func (st *state) due(refusing time.Time, rest time.Duration) time.Time {
	if !refusing.IsZero() && st.fails == 0 {
		rest = max(rest, min(max(st.last.Sub(refusing)/10, refusedMin), refusedMax))
	}
	if rested := st.last.Add(rest); rested.After(st.next) {
		return rested
	}
	return st.next
}
