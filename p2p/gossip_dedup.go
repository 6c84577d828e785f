package p2p

import (
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/crdtstore/record"
)

// A gossip message whose blocks everybody has is a duplicate. It costs each agent that receives it a hash and a parse, and as
// much again those that it is forwarded to. So it is not forwarded, and a peer that is to blame for many is ignored for a moment
// (limits.Duplicates).
//
// A peer is not to blame for what another one made it forward, or a hostile member could come between two honest ones. A
// member forwards a block once, when the block is new to it; what one member has had for long is new to no other.

// spreadFor is how long gossip may still have to bring a block to others after it came here by a push or a sync. After that
// a sync brings it.
const spreadFor = 10 * time.Second

// duplicate reports whether nobody can need a gossip message any more, and if so, whether its sender is to blame: it sent
// each of the blocks before, or they have been here for long.
func (br *broadcaster) duplicate(g *gossip, from peer.ID) (duplicate, blame bool) {
	seen := br.seen.look(g.blocks, from)
	if seen.spread > 0 || len(seen.unknown) > 0 && !seen.complete {
		return false, false
	}
	lacks, err := br.n.replica.Unknown(seen.unknown)
	return len(lacks) == 0 && err == nil, seen.repeated+len(seen.unknown) == len(g.blocks)
}

const maxSeen = 8192 // blocks

// seenBlocks remembers how the last blocks reached this agent. It is safe for concurrent use.
type seenBlocks struct {
	mu        sync.Mutex
	by        map[record.Digest]peer.ID // who gossiped it last; empty: it came by a push or a sync, or is our own
	order     []arrival
	forgotten time.Duration // uptime when the youngest block came that is not remembered any more
}

type arrival struct {
	block record.Digest
	at    time.Duration // uptime
}

func newSeenBlocks() *seenBlocks {
	return &seenBlocks{by: map[record.Digest]peer.ID{}, forgotten: -time.Hour}
}

// add notes a block that a peer gossiped. From is empty for a block that did not come by gossip.
func (r *seenBlocks) add(d record.Digest, from peer.ID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, known := r.by[d]; !known {
		if len(r.order) >= maxSeen {
			delete(r.by, r.order[0].block)
			r.forgotten, r.order = r.order[0].at, r.order[1:]
		}
		r.order = append(r.order, arrival{d, uptime()})
	} else if from == "" {
		return
	}
	r.by[d] = from
}

// notGossiped removes from ds the blocks that came by gossip meanwhile. If one was lost after all, the next digest shows it.
func (r *seenBlocks) notGossiped(ds []record.Digest) []record.Digest {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(ds, func(d record.Digest) bool { return r.by[d] != "" })
}

// seenBefore says how the blocks of a gossip message reached this agent before.
type seenBefore struct {
	repeated int             // gossiped by the same peer
	spread   int             // delivered otherwise, or of the peer itself: others may still lack them
	unknown  []record.Digest // not remembered
	complete bool            // all blocks of the last spreadFor are remembered
}

// look returns how blocks that a peer gossips reached this agent before. Those that another peer gossiped are counted nowhere,
// and count as gossiped by this one from now on.
func (r *seenBlocks) look(blocks []*record.Block, from peer.ID) (s seenBefore) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, b := range blocks {
		switch by, known := r.by[b.Digest]; {
		case !known:
			s.unknown = append(s.unknown, b.Digest)
		case by == from:
			s.repeated++
		case by == "" || b.Origin.PeerID() == from: // a peer that forwarded it before its origin may have left entries out
			s.spread++
		default:
			r.by[b.Digest] = from
		}
	}
	s.complete = r.forgotten < uptime()-spreadFor
	return s
}
