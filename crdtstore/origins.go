package crdtstore

import (
	"bytes"
	"context"
	"slices"

	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/record"
)

// Origins returns, by the ID of their writes, the agents by which versions came into the network: each publishes what people
// sign and hand to it. No row names them, so this reads all blocks until it has found all. A write whose block is gone is missing.
func (n *Snapshot) Origins(ctx context.Context, versions []Item) (map[record.ID]record.PublicKey, error) {
	found := map[record.ID]record.PublicKey{}
	err := n.findWrites(ctx, versions, func(w *record.Write, origin record.PublicKey) { found[w.ID()] = origin })
	return found, err
}

// recentBlocks is how many blocks of a host CameFrom reads. A host asks about a write while it waits for it, so that is among its last.
const recentBlocks = 1024

// CameFrom reports whether a host has written a version, or has lately published it for a client that signs its own writes.
func (n *Snapshot) CameFrom(host record.PublicKey, k record.Tag, v record.Version) (found bool, err error) {
	s, err := n.readSlot(k, v)
	if err != nil || s == nil {
		return false, err
	}
	if s.Author == host {
		return true, nil
	}
	read := 0
	err = n.view.Scan(schema.OriginPrefix(host), nil, true, func(key, _ []byte) (bool, error) {
		_, _, digest, ok := schema.ParseChainKey(key)
		if !ok {
			return false, nil // damage is found by others
		}
		b, err := schema.ReadBlock(n.view, digest)
		if err != nil {
			return false, err
		}
		found = slices.ContainsFunc(b.Writes, func(w *record.Write) bool { return w.Author == s.Author && w.ID() == v.Write })
		read++
		return !found && read < recentBlocks, nil
	})
	return found, err
}

// FirstWritten returns the first of some prefixes that covers a path in the writes of some versions; empty if there is none. This agent
// need not be able to read that path. It reads blocks as Origins does.
func (n *Snapshot) FirstWritten(ctx context.Context, versions []Item, prefixes []string) (string, error) {
	written := map[record.Tag]bool{}
	err := n.findWrites(ctx, versions, func(w *record.Write, _ record.PublicKey) {
		for _, s := range w.Slots {
			for _, tag := range s.Tags {
				written[tag] = true
			}
		}
	})
	for _, prefix := range prefixes {
		if written[n.s.network.PathKey(prefix)] {
			return prefix, err
		}
	}
	return "", err
}

// findWrites calls fn for the writes of some versions, with the origins of their blocks.
func (n *Snapshot) findWrites(ctx context.Context, versions []Item, fn func(w *record.Write, origin record.PublicKey)) error {
	wanted, authors := map[record.ID]bool{}, map[record.PublicKey]bool{}
	for i := range versions {
		wanted[versions[i].Version.Write], authors[versions[i].Author] = true, true
	}
	if len(wanted) == 0 {
		return nil
	}
	found := map[record.ID]bool{}
	return n.view.Scan([]byte{schema.BlockPrefix}, nil, false, func(_, raw []byte) (bool, error) {
		if !names(raw, authors) {
			return true, ctx.Err()
		}
		b, err := record.ParseBlock(raw)
		if err != nil {
			return true, nil //nolint:nilerr // the genesis block; damage is found by others
		}
		for _, w := range b.Writes {
			if id := w.ID(); wanted[id] {
				found[id] = true
				fn(w, b.Origin)
			}
		}
		return len(found) < len(wanted), ctx.Err()
	})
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
