// Package chain knows the chains of blocks that an agent has: where each ends, where one forks, and which beginnings are
// replaced by marks. The digest of its heads is what two agents compare to find out whether they have the same blocks.
//
// State is plain memory and reads no blocks. The apply loop changes one State, and a Shared makes the same
// changes for everybody else once they are durable. Nothing here blocks.
package chain

import (
	"bytes"
	"maps"
	"slices"
	"sync"

	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// ID names a chain. Each run of an agent begins one, so an origin has several.
type ID struct {
	Origin      record.PublicKey
	Incarnation uint64
}

// Of returns the chain of a block.
func Of(b *record.Block) ID { return ID{b.Origin, b.Incarnation} }

// Began returns when a chain began, Unix milliseconds. Chains of earlier versions have random numbers, and nearly always a
// time that is far away.
func (id ID) Began() int64 { return record.HLC(id.Incarnation).Milli() }

// End is the last block of a chain. Of several with the highest number it is the one with the lowest digest, the same everywhere.
type End struct {
	Seq    uint64
	Digest record.Digest
	Height uint64
}

// Mark says that the blocks of a chain up to a number are replaced: their writes stand in a later chain, or no longer count.
// The zero value replaces none.
type Mark struct {
	Seq  uint64
	Came int64 // agent time at which it came, or its date if it came early, Unix milliseconds
}

// Covers reports whether a block with this number is replaced.
func (m Mark) Covers(seq uint64) bool { return seq <= m.Seq }

// Position says where a block stands.
type Position struct {
	ID
	Seq uint64
}

// State is what is known of all chains. A block that no other one follows is a head: the end of a chain, or one of Forks.
type State struct {
	Ends  map[ID]End
	Forks map[record.Digest]Position
	Marks map[ID]Mark
	heads []record.Digest // see Heads; nil: not known
}

// New returns the state of a store without blocks.
func New() *State {
	return &State{Ends: make(map[ID]End), Forks: make(map[record.Digest]Position), Marks: make(map[ID]Mark)}
}

// Clone returns a copy.
func (s *State) Clone() *State {
	return &State{Ends: maps.Clone(s.Ends), Forks: maps.Clone(s.Forks), Marks: maps.Clone(s.Marks)}
}

// Add notes a new block. The one before it must be known, or replaced. Add returns which block became one of Forks by it, and
// which no longer is, or zero digests.
func (s *State) Add(b *record.Block) (forked, followed record.Digest) {
	id, rest := Of(b), End{b.Seq, b.Digest, b.Priority}
	if _, ok := s.Forks[b.Prev]; ok {
		delete(s.Forks, b.Prev)
		followed = b.Prev
	}
	s.addHead(b)
	end, ok := s.Ends[id]
	if !ok || end.Digest == b.Prev || s.Marks[id].Covers(end.Seq) {
		s.Ends[id] = rest
		return forked, followed
	}
	if b.Seq > end.Seq || b.Seq == end.Seq && Compare(b.Digest, end.Digest) < 0 {
		s.Ends[id], rest = rest, end
	}
	s.Forks[rest.Digest] = Position{id, rest.Seq}
	return rest.Digest, followed
}

// Replace notes that a mark came.
func (s *State) Replace(id ID, m Mark) { s.Marks[id], s.heads = m, nil }

// Ahead reports whether a block comes after the end of its chain. Then it is not held, as chains are taken in sequence.
func (s *State) Ahead(b *record.Block) bool { return b.Seq > s.Ends[Of(b)].Seq }

// Heads returns the heads that are not replaced, ascending: two agents that have the same ones have the same blocks, whatever
// either has dropped. The list is valid until the next change, which it follows, so that it costs the same however many chains
// there are.
func (s *State) Heads() []record.Digest {
	if s.heads != nil {
		return s.heads
	}
	s.heads = make([]record.Digest, 0, len(s.Ends)+len(s.Forks))
	for id, end := range s.Ends {
		if !s.Marks[id].Covers(end.Seq) {
			s.heads = append(s.heads, end.Digest)
		}
	}
	for digest, at := range s.Forks {
		if !s.Marks[at.ID].Covers(at.Seq) {
			s.heads = append(s.heads, digest)
		}
	}
	slices.SortFunc(s.heads, Compare)
	return s.heads
}

// addHead puts a new block into the list of heads in place of the one before it.
func (s *State) addHead(b *record.Block) {
	if s.heads == nil || s.Marks[Of(b)].Covers(b.Seq) {
		return
	}
	if i, found := slices.BinarySearchFunc(s.heads, b.Prev, Compare); found {
		s.heads = slices.Delete(s.heads, i, i+1)
	}
	if i, found := slices.BinarySearchFunc(s.heads, b.Digest, Compare); !found {
		s.heads = slices.Insert(s.heads, i, b.Digest)
	}
}

// Compare orders digests.
func Compare(a, b record.Digest) int { return bytes.Compare(a[:], b[:]) }

// Change changes a state. It may be called for several, in different goroutines.
type Change func(*State)

// Shared is a state for all goroutines.
type Shared struct {
	mu     sync.Mutex
	now    *State
	copied *State    // of now, for readers; nil after a change
	digest *[32]byte // of its heads; nil after a change
}

// Store replaces the state by a copy of another one.
func (s *Shared) Store(d *State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now, s.copied, s.digest = d.Clone(), nil, nil
}

// Update makes changes.
func (s *Shared) Update(changes []Change) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, change := range changes {
		change(s.now)
		s.copied, s.digest = nil, nil
	}
}

// Load returns a state that never changes.
func (s *Shared) Load() *State {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.copied == nil {
		s.copied = s.now.Clone()
	}
	return s.copied
}

// End returns the end of a chain, without a copy of all.
func (s *Shared) End(id ID) (end End, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	end, ok = s.now.Ends[id]
	return end, ok
}

// Heads returns the heads that are not replaced, ascending.
func (s *Shared) Heads() []record.Digest {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.now.Heads())
}

// Digest returns the SHA-256 of the heads that are not replaced, in ascending order.
func (s *Shared) Digest() [32]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.digest == nil {
		sum := record.LinksDigest(s.now.Heads())
		s.digest = &sum
	}
	return *s.digest
}

// Renews reports whether a write is older than its chain, so that it was published before. That is never known of writes that
// clients signed, and of chains of earlier versions, whose numbers say nothing.
func Renews(c ID, w *record.Write, now int64) bool {
	return w.Sig == nil && w.HLC.Milli() < c.Began() && c.Began() <= now+view.DueAhead.Milliseconds()
}
