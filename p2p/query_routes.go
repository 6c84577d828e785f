package p2p

import (
	"maps"
	"slices"
	"sync"
	"time"

	"syncagent/internal/record"
)

// routeTable holds the ways to members that are not connected. Searches fill it, and a stream that cannot be opened removes its way.
// It is safe for concurrent use, and takes no other lock while it holds mu.
type routeTable struct {
	mu       sync.Mutex
	indirect map[record.PublicKey]*session         // members that are reached through relays, each with a session for questions
	failed   map[record.PublicKey]record.PublicKey // the relay through which a member could last not be reached
	sought   map[record.PublicKey]bool             // the goals of the present or next search
	missed   map[record.PublicKey]*miss            // in a large network, the goals that searches have not found
	searched time.Time                             // when the last search ended that has asked everybody
}

func newRouteTable() *routeTable {
	return &routeTable{indirect: map[record.PublicKey]*session{}, failed: map[record.PublicKey]record.PublicKey{},
		sought: map[record.PublicKey]bool{}, missed: map[record.PublicKey]*miss{}}
}

// lookUp returns the session of a member that was found behind a relay, or nil, and whether a new search may find more.
func (t *routeTable) lookUp(member record.PublicKey) (s *session, outdated bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.indirect[member], time.Since(t.searched) > searchAgain && !t.missed[member].rests()
}

func (t *routeTable) seek(member record.PublicKey) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sought[member] = true
}

func (t *routeTable) isSought(member record.PublicKey) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sought[member]
}

// outdate notes that a new search may find more: there is a new connection.
func (t *routeTable) outdate() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.searched = time.Time{}
	for _, m := range t.missed {
		m.near = retry{}
	}
}

func (t *routeTable) goals() []record.PublicKey {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.sought))
}

// endSearch takes the result of a search for the goals. If that has asked everybody, all other members are away.
func (t *routeTable) endSearch(found map[record.PublicKey]*session, askedAll bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.sought)
	if askedAll {
		clear(t.indirect)
		t.searched = time.Now()
	}
	maps.Copy(t.indirect, found)
}

// add takes the result of a search for some members.
func (t *routeTable) add(found map[record.PublicKey]*session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.Copy(t.indirect, found)
	for k := range found {
		delete(t.missed, k)
	}
}

func (t *routeTable) failures() map[record.PublicKey]record.PublicKey {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.failed)
}

// forget forgets how a member was reached that cannot be reached any more, so that the next question looks for another way.
func (t *routeTable) forget(s *session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if known := t.indirect[s.key]; known != nil && known.over == s.over {
		delete(t.indirect, s.key)
		t.searched, t.failed[s.key] = time.Time{}, s.over.key
	}
}
