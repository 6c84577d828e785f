package p2p

import (
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/record"
	"syncagent/p2p/internal/codec"
)

// A gossip message whose blocks everybody has is a duplicate. It costs each agent that receives it a hash and a parse, and as
// much again those that it is forwarded to. So it is not forwarded, and a peer that is to blame for many is ignored for a moment
// (limits.Duplicates).
//
// A peer is not to blame for what another one made it forward, or a hostile member could come between two honest ones. A
// member forwards a block once, when the block is new to it; what one member has had for long is new to no other.

// duplicate reports whether nobody can need a gossip message any more, and if so, whether its sender is to blame: it sent
// each of the blocks before, or they have been here for long.
func (br *broadcaster) duplicate(g *codec.Gossip, from peer.ID) (duplicate, blame bool) {
	seen := br.seen.look(g.Blocks, from)
	mayBeRecent := len(seen.unknown) > 0 && !seen.complete
	if seen.spread > 0 || mayBeRecent {
		return false, false
	}
	lacks, err := br.replica.Unknown(seen.unknown)
	return len(lacks) == 0 && err == nil, seen.repeated+len(seen.unknown) == len(g.Blocks)
}

// spreadFor is how long gossip may still have to bring a block to others after it came here by a push or a sync. After that
// a sync brings it.
const spreadFor = 10 * time.Second

const maxSeenBlocks = 8192

// seenBlocks remembers how the last blocks reached this agent: by gossip, and from which peer, or in another way. It is safe for
// concurrent use, and takes no other lock while it holds mu.
type seenBlocks struct {
	mu        sync.Mutex
	by        map[record.Digest]peer.ID // who gossiped it last; empty: it came by a push or a sync, or is our own
	order     []arrival
	forgotten time.Time // when the youngest block came that is not remembered any more
}

type arrival struct {
	block record.Digest
	at    time.Time
}

func newSeenBlocks() *seenBlocks { return &seenBlocks{by: map[record.Digest]peer.ID{}} }

// add notes a block that a peer gossiped. From is empty for a block that did not come by gossip.
func (r *seenBlocks) add(d record.Digest, from peer.ID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, known := r.by[d]; !known {
		if len(r.order) >= maxSeenBlocks {
			delete(r.by, r.order[0].block)
			r.forgotten, r.order = r.order[0].at, r.order[1:]
		}
		r.order = append(r.order, arrival{d, time.Now()})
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

// history says how the blocks of a gossip message reached this agent before.
type history struct {
	repeated int             // gossiped by the same peer
	spread   int             // came without gossip, or the peer is their origin: others may still lack them
	unknown  []record.Digest // not remembered
	complete bool            // all blocks of the last spreadFor are remembered
}

// look returns how the blocks of a peer's gossip message reached this agent before. A block that another peer gossiped first is in no
// field of the result. It is attributed to this peer from now on, so that a second copy from it counts as repeated.
func (r *seenBlocks) look(blocks []*record.Block, from peer.ID) (s history) {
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
	s.complete = time.Since(r.forgotten) > spreadFor
	return s
}

// readParcels reads one frame of a sync or a push, and notes that its blocks have come.
func (r *seenBlocks) readParcels(payload []byte) ([]record.Parcel, error) {
	parcels, err := codec.ParseParcels(payload)
	for _, p := range parcels {
		if p.Block != nil {
			r.add(record.DigestOf(p.Block), "")
		}
	}
	return parcels, err
}
