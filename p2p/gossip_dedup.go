package p2p

import (
	"github.com/libp2p/go-libp2p/core/peer"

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
	seen := br.seen.Look(g.Blocks, from)
	if seen.Spread > 0 || len(seen.Unknown) > 0 && !seen.Complete {
		return false, false
	}
	lacks, err := br.n.replica.Unknown(seen.Unknown)
	return len(lacks) == 0 && err == nil, seen.Repeated+len(seen.Unknown) == len(g.Blocks)
}
