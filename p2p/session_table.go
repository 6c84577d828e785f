package p2p

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/record"
)

// sessionTable holds the sessions of the connected peers. Only Node adds and removes them, under Node.mu; the parts look them up. It
// is safe for concurrent use, and takes no other lock while it holds mu.
//
// A mute member (see watch) counts as not connected. Only of, all and muted return its session.
type sessionTable struct {
	mu   sync.Mutex
	byID map[peer.ID]*session
	ring []*session // the members by ID, or nil after a change. It is replaced, never changed
}

func newSessionTable() *sessionTable { return &sessionTable{byID: map[peer.ID]*session{}} }

func (t *sessionTable) add(s *session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.byID[s.id] = s
	t.ring = nil
}

func (t *sessionTable) remove(p peer.ID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.byID, p)
	t.ring = nil
}

func (t *sessionTable) setMute(s *session, isMute bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s.mute.Store(isMute)
	t.ring = nil
}

// muted returns the sessions of the mute members.
func (t *sessionTable) muted() (muted []*session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.byID {
		if s.mute.Load() {
			muted = append(muted, s)
		}
	}
	return muted
}

// of returns the session of a peer, or nil.
func (t *sessionTable) of(p peer.ID) *session {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byID[p]
}

// member returns the session of a member that this agent is connected to, or nil.
func (t *sessionTable) member(k record.PublicKey) *session {
	if s := t.of(k.PeerID()); s != nil && s.role == member && !s.mute.Load() {
		return s
	}
	return nil
}

func (t *sessionTable) hasMember(k record.PublicKey) bool { return t.member(k) != nil }

// all returns the sessions of members and bootstrap peers.
func (t *sessionTable) all() []*session {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.AppendSeq(make([]*session, 0, len(t.byID)), maps.Values(t.byID))
}

// members returns the sessions of members in random order.
func (t *sessionTable) members() []*session { return shuffled(slices.Clone(t.sorted())) }

// sorted returns the sessions of members, ordered by ID. The caller must not change the slice.
func (t *sessionTable) sorted() []*session {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ring == nil {
		for _, s := range t.byID {
			if s.role == member && !s.mute.Load() {
				t.ring = append(t.ring, s)
			}
		}
		slices.SortFunc(t.ring, func(a, b *session) int { return cmp.Compare(a.id, b.id) })
	}
	return t.ring
}

// publishers returns the connected members whose own blocks came just now.
func (t *sessionTable) publishers() []*session {
	return slices.DeleteFunc(t.members(), func(s *session) bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return time.Since(s.lastFresh) >= recentGossip
	})
}

// shuffled puts the elements in random order, in place.
func shuffled[T any](all []T) []T {
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}
