package mend

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/chain"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// No agent takes a block that follows one which nobody has. So the writes of this agent in and behind a gap are published once more,
// unchanged, in a new chain: then they reach every member, and every backup. Agents that have them already lose nothing by it.

// addOrphan adds a slot that no block names to its write. An own write is its slots; the signature of a client is lost with the block.
func (m *mender) addOrphan(s *view.Slot) {
	if s.Author != m.self {
		return
	}
	w := m.orphans[s.Version.Write]
	if w == nil {
		w = &record.Write{Author: s.Author, HLC: s.Version.HLC}
		m.orphans[s.Version.Write] = w
	}
	if lacks := int(s.Version.Index) + 1 - len(w.Slots); lacks > 0 {
		w.Slots = append(w.Slots, make([]record.Slot, lacks)...)
	}
	w.Slots[s.Version.Index] = record.Slot{Entry: s.Entry, Tags: s.Tags}
}

// repeatOwn publishes the writes of own blocks that are lost, or follow a lost one.
func (m *mender) repeatOwn(v disk.View) error {
	var random [2]byte
	if _, err := m.Rand.Read(random[:]); err != nil {
		return fmt.Errorf("begin chain: %w", err)
	}
	// The chain begins before the new incarnation: this store has not made a chain that it may find missing later.
	id := chain.ID{Origin: m.self, Incarnation: uint64(record.HLCFromMilli(m.Now-1)) | uint64(binary.BigEndian.Uint16(random[:]))}
	r := repeater{mender: m, last: header{Position: chain.Position{ID: id}, height: 1}}
	byTime := func(a, b record.ID) int {
		return cmp.Or(cmp.Compare(m.orphans[a].HLC, m.orphans[b].HLC), slices.Compare(a[:], b[:]))
	}
	for _, id := range slices.SortedFunc(maps.Keys(m.orphans), byTime) {
		if w := m.orphans[id]; w.ID() == id { // all its slots are here
			if err := r.add(w); err != nil {
				return err
			}
		}
	}
	err := m.eachBlock(v, func(h *header) bool { return h.cut && h.Origin == m.self }, func(_ *header, b *record.Block) error {
		for _, w := range b.Writes {
			if w.Marks(m.Network) != nil {
				continue // the writes that it relies on may be lost; the next compaction repeats it
			}
			if err := r.add(w); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		err = r.flush()
	}
	m.blocks = append(m.blocks, r.made...)
	return err
}

// repeater makes the blocks of the new chain.
type repeater struct {
	*mender
	next apply.NextBlock
	last header
	made []header
}

func (r *repeater) add(w *record.Write) (err error) {
	if !r.next.Fits(w) {
		err = r.flush()
	}
	r.next.Add(w)
	return err
}

func (r *repeater) flush() error {
	if len(r.next.Writes) == 0 {
		return nil
	}
	h := header{ID: r.last.ID, Seq: r.last.Seq + 1, prev: r.last.digest, height: r.last.height + 1}
	links := []record.Digest{cmp.Or(h.prev, record.DigestOf(record.GenesisBlock(r.Network, 0)))}
	bundle := h.block().Bundle
	bundle.Writes = r.next.Writes
	bundle.Sign(r.Key, r.Network, links)
	raw := record.EncodeBlock(links, h.height, bundle.Encode())
	h.digest = record.DigestOf(raw)
	r.next, r.last, r.made = apply.NextBlock{}, h, append(r.made, h)
	return r.set(schema.BlockKey(h.digest), raw)
}
