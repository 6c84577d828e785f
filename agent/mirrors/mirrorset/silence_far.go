package mirrorset

import (
	"context"
	"maps"
	"sync"
	"time"

	"syncagent/internal/record"
)

// In a large network, a member that was connected at a renewal may never connect again although it runs: its connection was opened
// for a question. Waiting for it would keep an expired value forever, so this host asks it, unless a neighbour
// vouches for it (silence_census.go).

const (
	farAtOnce = 16          // members
	farAgain  = time.Minute // until a member is asked again: it may be off, and a search for it is expensive
	farWait   = 15 * time.Second
)

// sparse reports whether this host may not be connected to all running members.
func (s *silence) sparse() bool { return s.network != nil && s.network.Sparse() }

// farMembers chooses which unconnected members to ask. Its zero value is ready, and it is safe for concurrent use.
type farMembers struct {
	mu     sync.Mutex
	wanted map[record.PublicKey]bool
	asked  map[record.PublicKey]time.Time // within farAgain
}

func (f *farMembers) want(member record.PublicKey) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.wanted == nil {
		f.wanted, f.asked = map[record.PublicKey]bool{}, map[record.PublicKey]time.Time{}
	}
	f.wanted[member] = true
}

// next returns the members to ask now. It forgets the others, as the answers of these may be enough.
func (f *farMembers) next() (members []record.PublicKey) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.asked, func(_ record.PublicKey, at time.Time) bool { return time.Since(at) >= farAgain })
	for member := range f.wanted {
		_, rests := f.asked[member]
		if !rests && len(members) < farAtOnce {
			members = append(members, member)
			f.asked[member] = time.Now()
		}
	}
	clear(f.wanted)
	return members
}

// hearFar asks some of the unconnected members that a kept value waits for. It blocks for farWait at most.
func (s *silence) hearFar(ctx context.Context) {
	members := s.far.next()
	if !s.sparse() || len(members) == 0 { // in a small network, a member that runs connects again
		return
	}
	ctx, cancel := context.WithTimeout(ctx, farWait)
	defer cancel()
	asked := s.store.AgentTime()
	var all sync.WaitGroup
	for _, member := range members {
		all.Go(func() {
			if s.network.CatchUpWith(ctx, member) == nil {
				s.contacts.noteHeard(member, asked)
			}
		})
	}
	all.Wait()
}
