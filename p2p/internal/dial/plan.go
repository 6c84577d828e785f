package dial

import (
	"maps"
	"math/rand/v2"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"syncagent/internal/peeraddr"
)

const (
	redialMin   = 200 * time.Millisecond
	redialMax   = 3 * time.Second
	redialReset = 15 * time.Second // without an attempt, then the back-off starts anew
	selfRetry   = time.Minute      // an address that turned out to be our own only
	othersRetry = 5 * time.Second  // one that leads to others, too, which did not answer
	refusedMin  = time.Second      // between attempts at a peer that keeps hanging up
	refusedMax  = time.Minute
	forgetAfter = 10 * time.Minute // since a peer was last wanted: it is connected, or a former member
	newsAfter   = 10 * time.Second // of an outage: hosts that start together do not answer at once
)

// plan decides whom to dial when: wanted.go says whom, and pace.go how fast. It does no I/O, and one goroutine uses it.
type plan struct {
	connections   int // see Options
	links         int
	refusingSince func(peer.ID) time.Time

	isMember map[peer.ID]bool
	callers  map[peer.ID]bool  // the last connection with it came from its side
	members  []member          // those with an address, first the one that was connected most recently
	states   map[string]*state // by bootstrap text or peer ID

	others     int // see size
	load       load
	lastQueued time.Time // when the last attempt of the queue began
	lastFound  time.Time // when a member that was lost last answered
}

// state is the back-off of one address or peer that is or was not connected.
type state struct {
	began     time.Time // of the attempt that is under way; zero: there is none
	turn      turn      // of that attempt
	backoff   time.Duration
	last      time.Time // end of the last attempt
	next      time.Time
	notBefore time.Time      // a host that has a connection does not dial this bootstrap address before then
	wanted    time.Time      // when the host last had a reason to dial it
	addrs     []ma.Multiaddr // of a member, during this outage
	outage
}

// attempt is one try to connect to a peer.
type attempt struct {
	peeraddr.Target
	why    reason
	addrs  []ma.Multiaddr
	ways   ways
	blinds int  // blind dials of this outage
	quiet  bool // its failure is no news
	knocks bool // and begins no handshake, see plan.knockFirst

	// Only the plan uses these.
	turn    turn
	rest    time.Duration // since the last attempt, at least
	mayWait bool          // behind the others of its turn
	rare    bool          // see unproven.go
	state   *state
}

// result is how an attempt ended.
type result struct {
	of       attempt
	id       peer.ID
	self     bool // only this agent answered
	answered bool // a knock got an answer
	there    bool // an attempt that only knocks has found somebody
	slow     bool // it has failed although the kernel of the peer took the connection, and held it for long
	err      error
}

func newPlan(connections, links int, refusingSince func(peer.ID) time.Time) *plan {
	return &plan{
		connections: connections, links: links, refusingSince: refusingSince,
		isMember: map[peer.ID]bool{}, callers: map[peer.ID]bool{}, states: map[string]*state{},
	}
}

// size returns the number of other members, with or without a known address.
func (p *plan) size() int { return max(len(p.isMember), p.others) }

// isPartial reports whether the network has too many members to dial them all.
func (p *plan) isPartial() bool { return p.size() > p.connections }

// begin returns the attempts to begin now, and when to ask again at the latest. end has to follow for each attempt.
func (p *plan) begin(bootstrap []peeraddr.Target, connected map[peer.ID]bool, now time.Time) (due []attempt, next time.Duration) {
	maps.DeleteFunc(p.states, func(_ string, st *state) bool { return st.began.IsZero() && now.Sub(st.wanted) > forgetAfter })
	next = lookEvery
	var ready [turns][]attempt
	for _, a := range p.wanted(bootstrap, connected, now) {
		wait := a.state.due(p.refusingSince(a.Peer()), a.rest).Sub(now)
		switch {
		case !a.state.began.IsZero(): // an attempt is under way
		case wait > 0:
			next = min(next, wait)
		default:
			ready[a.turn] = append(ready[a.turn], a)
		}
	}
	for t, waiting := range ready {
		admitted, wait := p.admit(turn(t), waiting, len(connected), now)
		due = append(due, admitted...)
		next = min(next, wait)
	}
	for i, a := range due {
		a.state.began = now
		a.state.turn = a.turn
		due[i].ways = p.chooseWays(a, now)
		due[i].blinds = a.state.blinds
	}
	return due, next
}

// chooseWays returns the transports of an attempt that begins now.
func (p *plan) chooseWays(a attempt, now time.Time) ways {
	chosen := a.state.choose(now)
	switch {
	case p.isBusy() && a.state.fails == 0: // QUIC would join a slow handshake, and double its cost
		return onlyTCP
	case a.rare && chosen == knockAndBlind: // it would be most of the cost
		return tcpAndKnock
	}
	return chosen
}

// state returns the state of a peer that is wanted now. A new one has its first attempt after some time.
func (p *plan) state(key string, now time.Time, after time.Duration) *state {
	st := p.states[key]
	if st == nil {
		st = &state{backoff: redialMin, next: now.Add(after)}
		p.states[key] = st
	}
	st.wanted = now
	return st
}

// endOutage notes that a peer is connected. It may have dialled this host, so no attempt says so.
func (p *plan) endOutage(key string) {
	if st := p.states[key]; st != nil {
		st.outage = outage{}
	}
}

// end takes the result of an attempt. It reports whether a peer that the host counts on has now failed for long enough to say so.
func (p *plan) end(r result, now time.Time) (isNews bool) {
	st := r.of.state
	st.there = r.there
	if r.there { // the dial is due at once
		st.began = time.Time{}
		return false
	}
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
	if r.err == nil && (r.of.turn == lostLast || r.of.turn == returned) {
		p.lastFound = now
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
