// Package dedup remembers how the most recent blocks reached this host: by gossip, and from which peer, or in another way. That tells
// which gossip is a duplicate, and who is to blame for it. Its memory is bounded, and nothing blocks.
package dedup

import (
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/crdtstore/record"
)

// spreadFor is how long gossip may still have to bring a block to others after it came here by a push or a sync. After that
// a sync brings it.
const spreadFor = 10 * time.Second

// MaxBlocks is how many blocks are remembered.
const MaxBlocks = 8192

// Blocks remembers how the last blocks reached this agent. It is safe for concurrent use.
type Blocks struct {
	mu        sync.Mutex
	by        map[record.Digest]peer.ID // who gossiped it last; empty: it came by a push or a sync, or is our own
	order     []arrival
	forgotten time.Time // when the youngest block came that is not remembered any more
}

type arrival struct {
	block record.Digest
	at    time.Time
}

// New returns a Blocks that remembers none.
func New() *Blocks {
	return &Blocks{by: map[record.Digest]peer.ID{}}
}

// Add notes a block that a peer gossiped. From is empty for a block that did not come by gossip.
func (r *Blocks) Add(d record.Digest, from peer.ID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, known := r.by[d]; !known {
		if len(r.order) >= MaxBlocks {
			delete(r.by, r.order[0].block)
			r.forgotten, r.order = r.order[0].at, r.order[1:]
		}
		r.order = append(r.order, arrival{d, time.Now()})
	} else if from == "" {
		return
	}
	r.by[d] = from
}

// NotGossiped removes from ds the blocks that came by gossip meanwhile. If one was lost after all, the next digest shows it.
func (r *Blocks) NotGossiped(ds []record.Digest) []record.Digest {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(ds, func(d record.Digest) bool { return r.by[d] != "" })
}

// History says how the blocks of a gossip message reached this agent before.
type History struct {
	Repeated int             // gossiped by the same peer
	Spread   int             // came without gossip, or the peer is their origin: others may still lack them
	Unknown  []record.Digest // not remembered
	Complete bool            // all blocks of the last spreadFor are remembered
}

// Look returns how the blocks of a peer's gossip message reached this agent before. A block that another peer gossiped first is in no
// field of the result. It is attributed to this peer from now on, so that a second copy from it counts as Repeated.
func (r *Blocks) Look(blocks []*record.Block, from peer.ID) (s History) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, b := range blocks {
		switch by, known := r.by[b.Digest]; {
		case !known:
			s.Unknown = append(s.Unknown, b.Digest)
		case by == from:
			s.Repeated++
		case by == "" || b.Origin.PeerID() == from: // a peer that forwarded it before its origin may have left entries out
			s.Spread++
		default:
			r.by[b.Digest] = from
		}
	}
	s.Complete = time.Since(r.forgotten) > spreadFor
	return s
}
