package crdtstore

import (
	"bytes"
	"context"

	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/record"
)

// Origins returns, by the ID of their writes, the agents by which versions came into the network: each publishes what people
// sign and hand to it. No row names them, so this reads all blocks until it has found all. A write whose block is gone is missing.
func (n *Snapshot) Origins(ctx context.Context, versions []Item) (map[record.ID]record.PublicKey, error) {
	wanted, authors := map[record.ID]bool{}, map[record.PublicKey]bool{}
	for i := range versions {
		wanted[versions[i].Version.Write], authors[versions[i].Author] = true, true
	}
	found := map[record.ID]record.PublicKey{}
	if len(wanted) == 0 {
		return found, nil
	}
	err := n.view.Scan([]byte{schema.BlockPrefix}, nil, false, func(_, raw []byte) (bool, error) {
		if !names(raw, authors) {
			return true, ctx.Err()
		}
		b, err := record.ParseBlock(raw)
		if err != nil {
			return true, nil //nolint:nilerr // the genesis block; damage is found by others
		}
		for _, w := range b.Writes {
			if id := w.ID(); wanted[id] {
				found[id] = b.Origin
			}
		}
		return len(found) < len(wanted), ctx.Err()
	})
	return found, err
}

// names reports whether a block has one of the keys: that is faster than to parse it.
func names(raw []byte, keys map[record.PublicKey]bool) bool {
	for k := range keys {
		if bytes.Contains(raw, k[:]) {
			return true
		}
	}
	return false
}
