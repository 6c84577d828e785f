package p2p

import (
	"sync"

	"syncagent/internal/record"
)

// futileSyncs has PeerStatus.FutileSyncs of each member. It is not in the session, because a line that keeps breaking ends that each time.
// The zero value is ready, and safe for concurrent use.
type futileSyncs struct {
	mu    sync.Mutex
	count map[record.PublicKey]int
}

func (f *futileSyncs) add(member record.PublicKey) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.count == nil {
		f.count = map[record.PublicKey]int{}
	}
	f.count[member]++
}

func (f *futileSyncs) reset(member record.PublicKey) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.count, member)
}

func (f *futileSyncs) of(member record.PublicKey) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.count[member]
}

// noteFutile counts a sync that has failed without a new block, although bytes came from a peer that has some. Attempts on a dead
// connection do not count, so one break is one futile sync.
func (sy *syncer) noteFutile(s *session, r synced) {
	s.mu.Lock()
	theirs, began := s.vector, s.lastStart
	s.mu.Unlock()
	bytesCame := r.loose > 0 || s.line.LastArriving().After(began)
	if r.blocks > 0 || !bytesCame {
		return
	}
	if r.forGap || lag(sy.replica.Vector(s.key), theirs) > 0 {
		sy.futile.add(s.key)
	}
}
