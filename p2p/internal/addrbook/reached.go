package addrbook

import (
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
)

// NoteConnection notes the far end of a connection with a peer. An address that proves the record is not replaced.
func (b *Book) NoteConnection(id peer.ID, remote ma.Multiaddr) {
	ip, err := manet.ToIP(remote)
	b.mu.Lock()
	defer b.mu.Unlock()
	r, known := b.peers[id]
	if err != nil || !known || r.Proven() || r.ReachedAt == ip.String() {
		return
	}
	r.ReachedAt = ip.String()
	b.peers[id] = r
	b.dirty = true
}

// SetWitness sets Record.Witness of a peer.
func (b *Book) SetWitness(id, witness peer.ID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if r, known := b.peers[id]; known && r.Witness != witness {
		r.Witness = witness
		b.peers[id] = r
		b.dirty = true
	}
}

// Proven reports whether a connection with the peer has used an address of the record. A name counts for any address.
func (r Record) Proven() bool {
	return r.ReachedAt != "" && slices.ContainsFunc(r.Addrs, func(a ma.Multiaddr) bool {
		ip, err := manet.ToIP(a)
		return err != nil || ip.String() == r.ReachedAt
	})
}
