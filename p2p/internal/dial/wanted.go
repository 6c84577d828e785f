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

const (
	// lostFew is how many of the lost members do not wait in the queue. One of them is the likeliest end of a cut.
	lostFew = 4

	// Each further lost member or stand-in that has failed rests restStep longer than the one before it. So a thousand dead ones cost four
	// attempts a second at most.
	restStep = 2 * time.Second
	restMost = 8 * time.Minute

	// A new member dials the others. If they dialled it at the same time, each pair would make two connections. So a host with
	// enough connections leaves it some time.
	newMemberFirst = 10 * time.Second

	// After a rush, a bootstrap host of a partial network is dialled about this often. All hosts at once would overload it.
	bootstrapGap = 500 * time.Millisecond
)

// reason says in the log why a peer is dialled. Each is a row of the table in docs/design-network.md.
type reason string

const (
	asBootstrap reason = "bootstrap"
	asNeeded    reason = "needed"
	asLostLast  reason = "lost-last"
	asLink      reason = "link"
	asLost      reason = "lost"
	asStandIn   reason = "stand-in"
)

// reasonFor returns the first row that fits a member, which may be one of the lostFew.
func reasonFor(m member, isLost, isLostLast bool) reason {
	switch {
	case m.needed:
		return asNeeded
	case isLostLast:
		return asLostLast
	case m.isLink:
		return asLink
	case isLost:
		return asLost
	}
	return asStandIn
}

// member is another member.
type member struct {
	id      peer.ID
	addrs   []ma.Multiaddr
	rank    [32]byte // the lowest are the links
	met     uint64   // the highest was connected most recently
	witness peer.ID  // see addrbook.Record
	proof   proof
	needed  bool
	younger bool // it has got its address later than this host
	isLink  bool // set by setMembers
}

// setMembers replaces the members, and keeps the slice.
func (p *plan) setMembers(all []member) {
	clear(p.isMember)
	for _, m := range all {
		p.isMember[m.id] = true
	}
	maps.DeleteFunc(p.callers, func(id peer.ID, _ bool) bool { return !p.isMember[id] })
	all = slices.DeleteFunc(all, func(m member) bool { return len(m.addrs) == 0 })
	slices.SortFunc(all, func(a, b member) int { return bytes.Compare(a.rank[:], b.rank[:]) })
	for i := range all {
		all[i].isLink = i < p.wantedLinks()
	}
	slices.SortStableFunc(all, func(a, b member) int { return cmp.Compare(b.met, a.met) })
	p.members = all
}

// wantedLinks returns how many members the host stays connected to.
func (p *plan) wantedLinks() int {
	if p.isPartial() {
		return p.links
	}
	return p.connections
}

// wanted returns an attempt for each peer that should be connected and is not.
func (p *plan) wanted(bootstrap []peeraddr.Target, connected map[peer.ID]bool, now time.Time) []attempt {
	all, cutOff := p.wantedAddresses(bootstrap, connected, now)
	room := p.wantedLinks() // for stand-ins
	for id := range connected {
		p.endOutage(string(id))
		if p.isMember[id] {
			room--
		}
	}
	settled := p.isSettled(len(connected))
	unproven := sync.OnceValue(p.countUnproven) // a healthy LAN has none
	lost, resting := 0, 0                       // so far
	add := func(m member, isLost bool) {
		st := p.stateOf(m, len(connected), now)
		a := attempt{ID: m.id, addrs: m.addrs, state: st, turn: queued, rare: p.restsUnproven(m)}
		isBootstrap := slices.ContainsFunc(bootstrap, func(t peeraddr.Target) bool { return t.Peer() == m.id })
		if isLost && lost < lostFew && !a.rare && !isBootstrap {
			a.turn = lostLast
			lost++
		}
		a.why = reasonFor(m, isLost, a.turn == lostLast)
		mayAnswer := st.fails == 0 && !st.stalled(now) && p.refusingSince(m.id).IsZero()
		switch {
		case a.rare:
			a.rest = unprovenRest(m, st, unproven(), cutOff)
		case mayAnswer:
			room--
		case a.turn == queued && !m.isLink && !m.needed:
			a.rest = min(time.Duration(resting)*restStep, restMost)
			resting++
		}
		if a.turn == queued && !isBootstrap {
			a.rest = max(a.rest, st.slowRest)
		}
		if m.needed {
			a.turn = atOnce
		}
		a.quiet = a.turn == queued && (settled || !m.isLink) // or a cut would be news for minutes
		if (isLost || st.fails > 0) && !m.needed && !a.rare {
			a = p.knockFirst(a, len(connected))
		}
		all = append(all, a)
	}
	for _, m := range p.members {
		if isLost := p.isLost(m); (m.isLink || m.needed || isLost) && !connected[m.id] {
			add(m, isLost)
		}
	}
	for _, m := range p.members {
		if room <= 0 {
			break
		}
		if !m.isLink && !m.needed && !p.isLost(m) && !connected[m.id] {
			add(m, false)
		}
	}
	return all
}

// knockFirst divides an attempt at a peer that may be behind a cut. Many such attempts are open at any time, and all would succeed together
// when the cut ends. So a settled host of a partial network only knocks, and dials the peers that have answered one by one.
//
// It also spares a peer that is too slow for a handshake, if hundreds may be dialling it: a bootstrap host, or one that has called them all.
// That delays the end of no cut by much. Some host of a site is always about to dial its bootstrap hosts, and a caller calls again.
func (p *plan) knockFirst(a attempt, connected int) attempt {
	if !p.isPartial() || !p.isSettled(connected) {
		return a
	}
	if a.turn != lostLast || p.callers[a.ID] {
		a.rest = max(a.rest, a.state.slowRest)
	}
	switch {
	case a.state.misled:
	case a.state.there:
		a.turn, a.mayWait = returned, a.turn == queued
	default:
		a.knocks = true
	}
	return a
}

// isLost reports whether a member that is not connected was so before, and may be this host's only way to another site. It is not, if the
// two have given up their connection for a witness, and that one is still there.
func (p *plan) isLost(m member) bool {
	if m.met == 0 || m.proof == neverMet {
		return false
	}
	witness := p.states[string(m.witness)]
	return !p.isMember[m.witness] || (witness != nil && witness.fails > 0)
}

// stateOf returns the state of a member that is wanted now.
func (p *plan) stateOf(m member, connected int, now time.Time) *state {
	var first time.Duration
	if m.younger && m.met == 0 && connected >= settledFrom {
		first = newMemberFirst
	}
	st := p.state(string(m.id), now, first)
	if m.needed && st.last.IsZero() {
		st.next = now
	}
	if m.proof != proven && !slices.EqualFunc(st.addrs, m.addrs, ma.Multiaddr.Equal) { // the new ones may work
		st.outage = outage{}
	}
	st.addrs = m.addrs
	return st
}

// wantedAddresses is wanted for the bootstrap addresses. It also reports whether the host is cut off from all of them.
func (p *plan) wantedAddresses(bootstrap []peeraddr.Target, connected map[peer.ID]bool, now time.Time) (all []attempt, cutOff bool) {
	answers, fails := false, false
	for _, a := range groupByPeer(bootstrap) {
		if connected[a.Peer()] {
			answers = true
			p.endOutage(a.Text)
			continue
		}
		a.state = p.state(a.Text, now, 0)
		a.turn = atOnce
		a.why = asBootstrap
		fails = fails || a.state.fails > 0
		twice := a.state.seemsOff(now) && !p.isPaced(len(connected)) && p.isDialledAsLink(a)
		putOff := len(connected) > 0 && p.putsOff(a.state, now)
		if !twice && !putOff {
			all = append(all, p.knockFirst(a, len(connected)))
		}
	}
	return all, len(connected) == 0 || (fails && !answers)
}

// putsOff reports whether a host that has a connection leaves a further bootstrap host alone: it has enough to do for those that have
// none. In a partial network that ends at a random time later, or all hosts would come together.
func (p *plan) putsOff(st *state, now time.Time) bool {
	untried := st.last.IsZero()
	switch {
	case now.Before(st.notBefore):
		return true
	case st.fails > 0 || !st.began.IsZero():
		return false
	}
	overloaded := p.load.rush || (p.isBusy() && untried)
	if overloaded && untried && p.isPartial() {
		st.notBefore = now.Add(rand.N(time.Duration(p.size()) * bootstrapGap))
	}
	return overloaded
}

// isDialledAsLink reports whether the attempts at a link reach all addresses of a bootstrap peer anyway.
func (p *plan) isDialledAsLink(bootstrap attempt) bool {
	i := slices.IndexFunc(p.members, func(m member) bool { return m.id == bootstrap.ID })
	if i < 0 || !p.members[i].isLink || p.members[i].proof != proven {
		return false
	}
	unknown := func(a ma.Multiaddr) bool { return !slices.ContainsFunc(p.members[i].addrs, a.Equal) }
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
