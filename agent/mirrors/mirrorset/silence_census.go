package mirrorset

import (
	"context"
	"slices"
	"sync"
	"time"

	"syncagent/internal/record"
)

// In a large network, a dozen connections cannot stand for all members: they may be those of the backends that have died, or those on
// this side of a partition. So a host whose templates list values with a TTL asks its neighbours which members they are connected to.
// It is in touch with all of these. One of them counts as heard after an expiry if a neighbour has named it and was heard since then.

const (
	// censusEvery is the pause between two counts. It grows to that from alarmInterval, since a host that starts has few connections.
	censusEvery = 20 * time.Second
	// censusLag is how long after a renewal a neighbour may still name a member that a partition has cut off since.
	censusLag = 12 * time.Second
)

// census has the last count. Its zero value is ready, and it is safe for concurrent use.
type census struct {
	mu      sync.Mutex
	namedBy map[record.PublicKey][]record.PublicKey // see p2p.Node.Census; never changed in place
	at      time.Time                               // agent time before its questions
	pause   time.Duration                           // from then until the next one
	wanted  bool                                    // a kept value waits for a newer one
}

func (c *census) last() (namedBy map[record.PublicKey][]record.PublicKey, at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.namedBy, c.at
}

func (c *census) want() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wanted = true
}

// due reports whether a value waits for a count, and whether the next regular one is due.
func (c *census) due(now time.Time) (wanted, regular bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.wanted, now.Sub(c.at).Abs() >= c.pause // the clock may have been set back
}

func (c *census) note(namedBy map[record.PublicKey][]record.PublicKey, at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.namedBy, c.at, c.wanted = namedBy, at, false
	c.pause = min(max(2*c.pause, alarmInterval), censusEvery)
}

func (c *census) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.namedBy, c.at, c.pause, c.wanted = nil, time.Time{}, 0, false
}

// count takes a census if one is due. Needed reports whether a template may come to need one. It blocks for some seconds at most.
func (s *silence) count(ctx context.Context, needed func() bool) {
	sparse := s.sparse()
	now := s.store.AgentTime()
	wanted, regular := s.census.due(now)
	switch {
	case sparse && (wanted || (regular && needed())):
		s.census.note(s.network.Census(ctx), now)
	case !sparse || regular:
		s.census.forget()
	}
}

// listsExpiring reports whether a template of this host lists values with a TTL.
func (s *Set) listsExpiring() bool {
	var uses []string
	for _, one := range s.outlines() {
		uses = append(uses, one.Uses...)
	}
	return len(uses) > 0 && s.o.Store.HasExpiringBelow(uses)
}

// vouch divides members that were not heard since an expiry into those that count as heard through a neighbour, and the others.
func (s *silence) vouch(members []record.PublicKey, e expiry, connected map[record.PublicKey]time.Time) (heard, silent []record.PublicKey) {
	namedBy, at := s.census.last()
	wasHeard := func(neighbour record.PublicKey) bool { return !connected[neighbour].Before(e.at) }
	for _, member := range members {
		_, there := connected[member]
		if !there && !at.Before(e.countsFrom()) && slices.ContainsFunc(namedBy[member], wasHeard) {
			heard = append(heard, member)
		} else {
			silent = append(silent, member)
		}
	}
	return heard, silent
}

// countsFrom returns the time from which a census says who still runs after the expiry.
func (e expiry) countsFrom() time.Time {
	if settled := e.written.Add(censusLag); settled.After(e.at) {
		return settled
	}
	return e.at
}
