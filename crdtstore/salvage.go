package crdtstore

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"syncagent/acl"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/contents"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/crdtstore/record"
)

// A store that cannot be read is set aside, never deleted. A new one takes over what proves itself in the old one: signed
// policies, signed blocks, entries that have their ID. The rest comes from the peers. Nothing of the old view, counters or
// clocks is believed.

// asideName begins the new name of a damaged store. The time follows.
const asideName = "store.damaged-"

// damaged reports whether an error of opening a store means that its content is bad, so that a new one must be made. A lock,
// a full disk, another network, an unknown version and a host that lacks something are for the operator.
func damaged(err error) bool {
	return err != nil && !errors.Is(err, ErrLocked) && !errors.Is(err, ErrDiskFull) && !errors.Is(err, ErrNetwork) &&
		!errors.Is(err, ErrVersion) && !errors.Is(err, fs.ErrPermission) && !disk.IsResourceError(err)
}

// markDamaged makes the next start build the store anew. It is called when a turn met damaged rows: this run and the next
// would only meet them again.
func (s *Store) markDamaged(cause error) {
	if s.dir == "" || !errors.Is(cause, ErrCorrupt) {
		return
	}
	if err := os.WriteFile(filepath.Join(s.dir, "store", schema.DamagedFile), []byte(cause.Error()), 0o600); err != nil {
		s.log.Error("damaged store not marked", "error", err)
	}
}

// salvaged is what proves itself in a damaged store.
type salvaged struct {
	policies []*acl.Signed
	blocks   []*record.Block // ascending priority
	entries  map[record.ID]savedEntry
	seen     map[record.Digest]bool
}

// savedEntry is an entry from a row, or where one lies in a segment: all values of a large store do not fit into memory.
type savedEntry struct {
	data []byte
	at   view.Place
}

// salvage reads what can still be read of a damaged store. It never fails: the rest is left to the peers.
func (s *Store) salvage(dir string) salvaged {
	out := salvaged{entries: make(map[record.ID]savedEntry), seen: make(map[record.Digest]bool)}
	disk.Salvage(dir, s.log, func(key, value []byte) { out.add(s.network, key, value) })
	s.salvageSegments(&out)
	slices.SortFunc(out.blocks, func(a, b *record.Block) int { return cmp.Compare(a.Priority, b.Priority) })
	return out
}

// salvageSegments reads the entries of all segments, since the rows that name them may be lost.
func (s *Store) salvageSegments(out *salvaged) {
	for _, ref := range s.chunks.List() {
		if ref.Path != (record.Tag{}) {
			continue // a chunk
		}
		in, at := &contents.Frames{Files: s.chunks, Ref: ref}, uint32(contents.FrameSize)
		for data, err := in.Next(); err == nil; data, err = in.Next() {
			out.addEntry(data, savedEntry{at: view.Place{Segment: binary.BigEndian.Uint64(ref.ID[:]), At: at, Size: uint32(len(data))}})
			at += uint32(len(data)) + contents.FrameSize
		}
	}
}

// add takes a row if it proves itself.
func (o *salvaged) add(network record.NetworkID, k, value []byte) {
	if len(k) == 0 {
		return
	}
	switch k[0] {
	case 'p':
		if p, err := acl.ParseSigned(bytes.Clone(value)); err == nil {
			o.policies = append(o.policies, p)
		}
	case schema.BlockPrefix:
		b, err := record.ParseBlock(bytes.Clone(value))
		if err == nil && !o.seen[b.Digest] && b.Verify(network) == nil {
			o.seen[b.Digest] = true
			o.blocks = append(o.blocks, b)
		}
	case 'e':
		o.addEntry(value, savedEntry{data: bytes.Clone(value)})
	case 's':
		sl, err := schema.SlotOf(k, value)
		switch {
		case err != nil:
		case len(sl.Data) > 0:
			o.addEntry(sl.Data, savedEntry{data: bytes.Clone(sl.Data)})
		case sl.At.Segment != 0:
			o.entries[sl.Entry] = savedEntry{at: sl.At} // salvageSegments does not find it behind a damaged size
		}
	}
}

func (o *salvaged) addEntry(data []byte, saved savedEntry) {
	if e, err := record.ParseReceived(data); err == nil {
		for _, id := range e.IDs() {
			o.entries[id] = saved
		}
	}
}

// savedData returns the bytes of a saved entry, or nil if they cannot be had.
func (s *Store) savedData(id record.ID, saved savedEntry) []byte {
	if saved.at.Segment == 0 {
		return saved.data
	}
	c, err := (&view.Slot{Entry: id, At: saved.at}).Read(contents.Reader(s.chunks, nil))
	if err != nil {
		return nil
	}
	return c.Raw
}

// takeOver puts what was salvaged into the new store, in the same turns that take it from peers.
func (s *Store) takeOver(old salvaged) error {
	for _, p := range old.policies {
		if _, ok := p.SignedBy(s.network, s.options.Admins); ok && p.Network == s.network {
			s.loop.Add(apply.PolicyTask(p))
		}
	}
	r, size := &apply.Ingest{From: s.self}, 0
	for _, b := range old.blocks {
		p := &apply.Parcel{Block: b, ByID: make(map[record.ID]*record.Received), Bytes: len(b.Raw)}
		for _, w := range b.Writes {
			for i := range w.Slots {
				id := w.Slots[i].Entry
				if data := s.savedData(id, old.entries[id]); data != nil {
					p.ByID[id] = &record.Received{Raw: data}
					p.Bytes += len(data)
				}
			}
		}
		r.Parcels = append(r.Parcels, p)
		size += p.Bytes
		if size >= restoreBatch {
			s.loop.Add(r)
			if err := s.loop.CatchUp(); err != nil {
				return fmt.Errorf("take over what was saved: %w", err)
			}
			r, size = &apply.Ingest{From: s.self}, 0
		}
	}
	if len(r.Parcels) > 0 {
		s.loop.Add(r)
	}
	if err := s.loop.CatchUp(); err != nil {
		return fmt.Errorf("take over what was saved: %w", err)
	}
	return s.kv.Sync()
}
