package feed

import (
	"sync"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

// Subscribers are the watches that wait for a change of the feed. The zero value has none.
type Subscribers struct {
	mu       sync.Mutex
	last     Place // of the last Notify
	byPrefix map[string]*group
	eager    map[*Subscription]struct{}
}

// group is the subscribers of one prefix.
type group struct {
	members map[*Subscription]struct{}
	told    uint64 // the last row of which they were told: a row may have thousands of paths below the prefix
}

// Subscription is one of the Subscribers.
type Subscription struct {
	of       *Subscribers
	prefixes []string
	wake     chan struct{}

	// Under of.mu. While due, the rows that concern the subscriber lie after before, up to and including last.
	due    bool
	before Place
	last   uint64
}

// Add subscribes to the rows that change a path below one of the prefixes, or the policy. An eager subscriber is woken after all other
// rows, too. The subscription must be canceled.
func (x *Subscribers) Add(prefixes []string, eager bool) *Subscription {
	x.mu.Lock()
	defer x.mu.Unlock()
	s := &Subscription{of: x, prefixes: prefixes, wake: make(chan struct{}, 1)}
	s.due, s.last = true, x.last.Number // any earlier row may concern it
	if x.byPrefix == nil {
		x.byPrefix, x.eager = map[string]*group{}, map[*Subscription]struct{}{}
	}
	for _, prefix := range prefixes {
		if x.byPrefix[prefix] == nil {
			x.byPrefix[prefix] = &group{members: map[*Subscription]struct{}{}}
		}
		x.byPrefix[prefix].members[s] = struct{}{}
	}
	if eager {
		x.eager[s] = struct{}{}
	}
	return s
}

// Notify wakes the subscribers that a row concerns. The row must be one that watches may report.
func (x *Subscribers) Notify(row Row) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.tellByPath(row) {
		for _, g := range x.byPrefix {
			g.tell(x.last, row.Number)
		}
	}
	for s := range x.eager {
		pause.Wake(s.wake)
	}
	x.last = row.Place
}

// tellByPath tells the subscribers of each path in a row. It returns false if the row may concern others, too.
func (x *Subscribers) tellByPath(row Row) bool {
	if x.last.Number+1 != row.Number { // the first row of this run: nothing is known of those before it
		return false
	}
	for _, item := range row.Items {
		if item.Path == "" {
			return false
		}
		for prefix := range record.Prefixes(item.Path) {
			if g := x.byPrefix[prefix]; g != nil {
				g.tell(x.last, row.Number)
			}
		}
	}
	return true
}

func (g *group) tell(before Place, number uint64) {
	if g.told == number {
		return
	}
	g.told = number
	for s := range g.members {
		if !s.due {
			s.due, s.before = true, before
		}
		s.last = number
		pause.Wake(s.wake)
	}
}

// Wakes receives when Skip may have another answer.
func (s *Subscription) Wakes() <-chan struct{} { return s.wake }

// Skip takes the place up to which the subscriber has read the feed, and moves it past the rows that do not concern the subscriber.
// Due reports whether there are more rows to read.
func (s *Subscription) Skip(at Place) (to Place, due bool) {
	s.of.mu.Lock()
	defer s.of.mu.Unlock()
	s.due = s.due && at.Number < s.last
	to = s.of.last
	if s.due {
		to = s.before
	}
	if to.Number <= at.Number {
		return at, s.due
	}
	return to, s.due
}

// Cancel ends the subscription.
func (s *Subscription) Cancel() {
	x := s.of
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.eager, s)
	for _, prefix := range s.prefixes {
		if g := x.byPrefix[prefix]; g != nil {
			delete(g.members, s)
			if len(g.members) == 0 {
				delete(x.byPrefix, prefix)
			}
		}
	}
}
