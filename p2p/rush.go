package p2p

import (
	"sync"
	"time"

	"syncagent/p2p/internal/addrbook"
)

const (
	rushAbove    = 10  // members
	rushHosts    = 8   // that have signed their addresses within rushWindow
	rushLarge    = 100 // members; with more, rest is longer than rushLullShort
	rushWindow   = time.Minute
	rushLull     = 150 * time.Millisecond // for each member: so long without a new one ends it
	rushLullMost = 30 * time.Second
	rushRest     = 80 * time.Millisecond // for each member, see rest
	rushRestMost = 20 * time.Second      // below rushLullMost, or a host that learns of joins only by syncs would leave the rush

	// In a long rush, the bootstrap hosts admit slowly. So a host counts joins over a longer time, and waits longer for the next one.
	rushLongest   = 2 * time.Minute
	rushLullPart  = 4
	rushLullShort = 8 * time.Second // at most, after a short rush
)

// rush tells whether many hosts are joining at present. They all need the bootstrap hosts, and the digests of any two hosts differ
// all the time. So what can wait does: further connections, hints, syncs that only a hint asks for, and the spreading of addresses.
//
// It is safe for concurrent use. Its lock is taken before that of the book.
type rush struct {
	replica Replica
	book    *addrbook.Book

	mu      sync.Mutex
	members int
	began   time.Time // start of the current burst of joins
	grown   time.Time // when that last rose
	records int       // in the book, when many was computed
	many    bool
}

// noteMembers is called when the members may have changed.
func (r *rush) noteMembers() {
	members := r.replica.Rights().MemberCount()
	r.mu.Lock()
	defer r.mu.Unlock()
	if members > r.members {
		if time.Since(r.grown) >= r.lull() {
			r.began = time.Now()
		}
		r.grown = time.Now()
		r.records = 0
	}
	r.members = members
}

// lasts reports whether there is a rush. A nil rush never lasts.
func (r *rush) lasts() bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.members <= rushAbove || time.Since(r.grown) >= r.lull() {
		return false
	}
	if records := r.book.Len(); records != r.records {
		r.records = records
		r.many = r.book.SignedWithin(rushWindow+r.length()) >= rushHosts
	}
	return r.many
}

// rest returns the time between two syncs that only a hint asks for. The cost of one grows with the members.
func (r *rush) rest() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return min(max(time.Duration(r.members)*rushRest, maxQuietWait), rushRestMost)
}

func (r *rush) length() time.Duration { return min(r.grown.Sub(r.began), rushLongest) }

// lull returns how long a rush outlasts its last join. The news of a join takes longer to cross a larger network, but shops behind
// NAT wait for the end of the rush.
func (r *rush) lull() time.Duration {
	most := max(rushLullShort, r.length()/rushLullPart)
	if r.members > rushLarge { // to a new host, even a long rush has just begun
		most = rushLullMost
	}
	return min(time.Duration(r.members)*rushLull, most)
}

// isLoaded reports whether many hosts are joining, or new connections of a large network take long.
func (n *Node) isLoaded() bool { return n.rush.lasts() || n.dialer.Busy() }
