package p2p

import (
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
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
func (n *Node) duplicate(g *gossip, from peer.ID) (duplicate, blame bool) {
	seen := n.seen.look(g.blocks, from)
	if seen.spread > 0 || len(seen.unknown) > 0 && !seen.complete {
		return false, false
	}
	lacks, err := n.replica.Unknown(seen.unknown)
	return len(lacks) == 0 && err == nil, seen.repeated+len(seen.unknown) == len(g.blocks)
}
