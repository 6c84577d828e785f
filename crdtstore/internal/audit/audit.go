// Package audit works out what the agent showed that made a backup: from the backup alone, without a store. The view digest in the
// head of the backup proves the result. A restore is compared with it, and the check of a backup needs nothing else.
//
// An Audit takes the contents of a backup in their order, and keeps some 200 bytes for each entry. Nothing blocks. One goroutine
// uses it.
package audit

import (
	"slices"

	"syncagent/crdtstore/chunks"
	"syncagent/internal/record"
)

// Audit collects the versions in a backup.
type Audit struct {
	network   record.NetworkID
	values    []Value
	gaps      []gap
	chunks    map[chunks.Ref]struct{}
	sightings []record.Sighting

	open    []*openWrite            // of the last block
	awaited map[record.ID][]slotRef // its slots, by their entries
}

// Value is one version of a path.
type Value struct {
	Path    string
	Expires uint64 // Unix milliseconds; 0: never
	Visible bool   // false for a delete, and for what had expired when the backup was made
	Damaged bool   // the backup lacks its entry, or a chunk

	noted bool // the backup says that it was shown
	index uint16
	write *write
	entry record.ID
}

// Version returns which version of its path the value is.
func (v *Value) Version() record.Version { return v.write.version(v.index) }

type write struct {
	id     record.ID
	hlc    record.HLC
	author record.PublicKey
}

func (w *write) version(index uint16) record.Version {
	return record.Version{HLC: w.hlc, Write: w.id, Index: index}
}

// gap is a slot without its whole value, in a write of which the backup has something.
type gap struct {
	write  *write
	index  uint16
	tags   []record.Tag
	beside string // a path of the same write
}

// openWrite is a write whose entries may still follow.
type openWrite struct {
	write *write
	slots []record.Slot
	whole []bool // of each slot
	path  string // of one of its entries; empty: none came
}

type slotRef struct {
	of    *openWrite
	index uint16
}

// New returns an audit of a backup of this network.
func New(network record.NetworkID) *Audit {
	return &Audit{network: network, chunks: make(map[chunks.Ref]struct{}), awaited: make(map[record.ID][]slotRef)}
}

// Sightings returns what a block says about invited hosts.
func Sightings(network record.NetworkID, b *record.Block) (seen []record.Sighting) {
	for _, w := range b.Writes {
		for _, slot := range w.Slots {
			if one, ok := record.SightingOf(network, w.Author, w.HLC, slot); ok {
				seen = append(seen, one)
			}
		}
	}
	return seen
}

// Block takes the next block.
func (a *Audit) Block(b *record.Block) {
	a.endBlock()
	a.sightings = append(a.sightings, Sightings(a.network, b)...)
	for _, w := range b.Writes {
		o := &openWrite{write: &write{w.ID(), w.HLC, w.Author}, slots: w.Slots, whole: make([]bool, len(w.Slots))}
		a.open = append(a.open, o)
		for i, slot := range w.Slots {
			a.awaited[slot.Entry] = append(a.awaited[slot.Entry], slotRef{o, uint16(i)})
		}
	}
}

func (a *Audit) endBlock() {
	for _, o := range a.open {
		for i, whole := range o.whole {
			if !whole && o.path != "" {
				a.gaps = append(a.gaps, gap{o.write, uint16(i), slices.Clone(o.slots[i].Tags), o.path})
			}
		}
	}
	a.open = a.open[:0]
	clear(a.awaited)
}

// Chunk takes a chunk, before the entry that needs it.
func (a *Audit) Chunk(ref chunks.Ref) { a.chunks[ref] = struct{}{} }

// Entry takes an entry or a stub of the last block.
func (a *Audit) Entry(r *record.Received) {
	for _, id := range r.IDs() {
		e, _, isStub := r.As(id)
		for _, at := range a.awaited[id] {
			slot := &at.of.slots[at.index]
			if !slices.Equal(r.Tags(a.network), slot.Tags) {
				continue // never shown
			}
			v := Value{Path: e.Path, Expires: e.Expires, Visible: !isStub && e.Kind != record.KindDelete, index: at.index, write: at.of.write, entry: id}
			if list, large := e.Chunks(); large && !isStub {
				v.Damaged = slices.ContainsFunc(chunks.Refs(slot.PathKey(), list.Chunks), a.lacks)
			}
			at.of.whole[at.index], at.of.path = !v.Damaged, e.Path
			a.values = append(a.values, v)
		}
		delete(a.awaited, id)
	}
}

func (a *Audit) lacks(ref chunks.Ref) bool {
	_, has := a.chunks[ref]
	return !has
}

// Damaged takes the note that the agent showed a version, and could not read it.
func (a *Audit) Damaged(path string, v record.Version, entry record.ID, visible bool) {
	a.values = append(a.values, Value{
		Path: path, Visible: visible, Damaged: true, noted: true, index: v.Index, write: &write{id: v.Write, hlc: v.HLC}, entry: entry,
	})
}
