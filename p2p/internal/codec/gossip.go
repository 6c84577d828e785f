package codec

import (
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/record"
)

// The limits of gossip.
const (
	MaxMessage     = record.MaxBlock + 64<<10 // bytes of a gossip message
	MaxGossipEntry = 64 << 10                 // bytes of an entry in it
)

// SentToAll begins the nonce of a message that its origin has sent to every member itself. Such a message is not forwarded.
const SentToAll = "SAD1"

// Gossip is a parsed message of the topic.
type Gossip struct {
	Parcels []record.Parcel // each with its block; the store finds them parsed
	Blocks  []*record.Block
}

// ForwardedBy reports whether the message has blocks whose origin is not the peer that sent it.
func (g *Gossip) ForwardedBy(from peer.ID) bool {
	return slices.ContainsFunc(g.Blocks, func(b *record.Block) bool { return b.Origin.PeerID() != from })
}

// ParseGossip parses a message and makes the cheap checks. It checks neither signatures nor the previous blocks.
func ParseGossip(b []byte) (*Gossip, error) {
	if len(b) > MaxMessage {
		return nil, Invalidf("message of %d bytes", len(b))
	}
	if len(b) <= NonceSize {
		return nil, Invalidf("message without parcels")
	}
	parcels, err := ParseParcels(b[NonceSize:])
	if err != nil {
		return nil, err
	}
	g := &Gossip{Parcels: parcels}
	for i := range parcels {
		for _, e := range parcels[i].Entries {
			if len(e) > MaxGossipEntry {
				return nil, Invalidf("entry of %d bytes", len(e))
			}
		}
		block, entries, err := parcels[i].Parse()
		if err != nil {
			return nil, Invalidf("parcel: %v", err)
		}
		if block == nil {
			return nil, Invalidf("parcel without a block")
		}
		if err := matchEntries(block, entries); err != nil {
			return nil, err
		}
		g.Blocks = append(g.Blocks, block)
	}
	return g, nil
}

// matchEntries refuses stubs, and entries that the block does not name: agents forward only signed data.
func matchEntries(block *record.Block, entries []*record.Received) error {
	if len(entries) == 0 {
		return nil
	}
	named := map[record.ID]bool{}
	for _, w := range block.Writes {
		for i := range w.Slots {
			named[w.Slots[i].Entry] = true
		}
	}
	for _, e := range entries {
		if id, isEntry := e.EntryID(); !isEntry || !named[id] {
			return Invalidf("entry that the block does not name")
		}
	}
	return nil
}
