package p2p

import (
	"maps"
	"sync"
	"time"

	"syncagent/internal/record"
	"syncagent/p2p/limits"
)

// lingers is how long other hosts may keep the connection of a member after this host has found it dead.
const lingers = limits.Lull

// Contact is what a host knows of a member that it has reached through relays only.
type Contact struct {
	// Last is when the member was last known to run. If its relay was lost, that is the time of the loss: it may be running still.
	Last time.Time
	// Reachable is set until its relay is lost, or is no longer connected to it.
	Reachable bool
	// Cut is set if its relay was lost.
	Cut bool
}

// relayedTable is to members behind relays what the sessionTable is to connected ones: it says who is there, and since when not. A route
// is dropped at its first failure, but a contact ends only by the word of its relay, or with that relay.
//
// It is safe for concurrent use, and takes no other lock while it holds mu.
type relayedTable struct {
	mu       sync.Mutex
	contacts map[record.PublicKey]*relayedContact
	lost     map[record.PublicKey]lostLine // within lingers
	cutAt    time.Time                     // when a relay was last lost
}

// lostLine is a direct connection that has ended.
type lostLine struct {
	at    time.Time
	delay time.Duration // see session.delay; 0 if no round trip was measured
}

type relayedContact struct {
	last   time.Time
	relay  *session  // nil: it was lost
	denied time.Time // when the relay said that the member has gone; zero: it has not
}

func (c *relayedContact) lasts() bool { return c.relay != nil && c.denied.IsZero() }

func newRelayedTable() *relayedTable {
	return &relayedTable{contacts: map[record.PublicKey]*relayedContact{}, lost: map[record.PublicKey]lostLine{}}
}

// noteAnswer takes the answer of a relay: of the members that it was asked about, it is connected to those in near.
func (t *relayedTable) noteAnswer(relay *session, asked, near []record.PublicKey) {
	isNear := make(map[record.PublicKey]bool, len(near))
	for _, k := range near {
		isNear[k] = true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if relay.neighbour().ended.Load() { // nothing would end these contacts
		return
	}
	for _, k := range asked {
		known := t.relayOf(k)
		switch {
		case !isNear[k] && known != nil && known.key == relay.key:
			t.contacts[k].denied = time.Now()
			t.cutBehind(k)
		case !isNear[k], time.Since(t.lost[k].at) < lingers:
		case known == nil || relay.hops() <= known.hops():
			t.contacts[k] = &relayedContact{last: time.Now(), relay: relay}
		}
	}
}

// noteCall notes that a member has asked something through a connected one.
func (t *relayedTable) noteCall(member record.PublicKey, relay *session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.relayOf(member) != nil {
		t.contacts[member].last = time.Now()
	} else if !relay.ended.Load() {
		t.contacts[member] = &relayedContact{last: time.Now(), relay: relay}
	}
}

// noteDisconnected takes a session that has ended.
func (t *relayedTable) noteDisconnected(s *session) {
	s.mu.Lock()
	greeted := s.hello != nil
	line := lostLine{at: time.Now(), delay: 4 * s.rtt}
	s.mu.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	s.ended.Store(true)
	if !greeted { // a probe
		return
	}
	maps.DeleteFunc(t.lost, func(_ record.PublicKey, l lostLine) bool { return time.Since(l.at) >= lingers })
	t.lost[s.key] = line
	delete(t.contacts, s.key) // its connection was the better witness
	t.cutBehind(s.key)
}

// noteParted takes a session that has ended by agreement. The members that were behind it still are, and it is behind the witness.
func (t *relayedTable) noteParted(s, witness *session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s.ended.Store(true)
	for _, c := range t.contacts {
		if c.lasts() && c.relay.neighbour() == s {
			c.relay = behind(witness, c.relay)
			t.contacts[s.key] = &relayedContact{last: time.Now(), relay: witness}
		}
	}
}

// behind returns a route with one more relay in front.
func behind(first, route *session) *session {
	if route.over != nil {
		first = behind(first, route.over)
	}
	return newRoute(route.key, first)
}

// cutBehind ends the contacts that depend on a relay. The caller holds mu.
func (t *relayedTable) cutBehind(relay record.PublicKey) {
	for _, c := range t.contacts {
		if !c.lasts() && time.Since(c.denied) > stopTimeout { // else the relay has closed its connections one by one
			continue
		}
		for s := c.relay; s != nil; s = s.over {
			if s.key == relay {
				t.cutAt = time.Now()
				*c = relayedContact{last: t.cutAt}
			}
		}
	}
}

// relayOf returns nil for a member without a lasting contact. The caller holds mu.
func (t *relayedTable) relayOf(member record.PublicKey) *session {
	if c := t.contacts[member]; c != nil && c.lasts() {
		return c.relay
	}
	return nil
}

// relay returns the session behind which a member is, or nil.
func (t *relayedTable) relay(member record.PublicKey) *session {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.relayOf(member)
}

// relays returns the members that others are behind, and when such a member was last lost.
func (t *relayedTable) relays() (relays map[record.PublicKey]bool, cutAt time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	relays = map[record.PublicKey]bool{}
	for _, c := range t.contacts {
		if c.lasts() {
			relays[c.relay.key] = true
		}
	}
	return relays, t.cutAt
}

// mayLinger reports whether a relay's connection to a member proves nothing, because this host has just lost its own.
func (t *relayedTable) mayLinger(member record.PublicKey) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Since(t.lost[member].at) < lingers
}

// lostDelay returns the delay of the line on which this host has just lost a member. A question through a relay crosses that line, too.
func (t *relayedTable) lostDelay(member record.PublicKey) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.lost[member].delay
}

func (t *relayedTable) all() map[record.PublicKey]Contact {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make(map[record.PublicKey]Contact, len(t.contacts))
	for k, c := range t.contacts {
		all[k] = Contact{Last: c.last, Reachable: c.lasts(), Cut: c.relay == nil}
	}
	return all
}

// forget drops the contact with a member that is connected now, or is no member any more.
func (t *relayedTable) forget(member record.PublicKey) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.contacts, member)
}
