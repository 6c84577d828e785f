package mend

import (
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"slices"
	"syscall"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/contents"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// need stores a slot without its entry, and has findEntries look for that.
func (m *mender) need(s *view.Slot) error {
	s.Drop()
	if !slices.ContainsFunc(m.needs[s.Entry], func(o *view.Slot) bool { return o.Version == s.Version }) {
		m.needs[s.Entry] = append(m.needs[s.Entry], s)
	}
	return m.setSlot(s)
}

func (m *mender) hasSegment(number uint64) bool {
	ref := contents.SegmentRef(number)
	return m.Files.Has(ref.Path, ref.ID)
}

// findEntries looks for the needed entries by their IDs.
func (m *mender) findEntries(v disk.View) error {
	for _, ref := range m.Files.List() {
		if ref.Path != (record.Tag{}) || len(m.needs) == 0 {
			continue
		}
		segment := binary.BigEndian.Uint64(ref.ID[:])
		data, err := m.readSegment(segment)
		if err == nil {
			err = m.takeEntries(v, data, segment)
		}
		if err != nil {
			return err
		}
	}
	pieces := slices.Clone(m.Damage.Rubble)
	for id := range m.needs { // in a store before version 4
		row, _, err := v.Get(schema.EntryKey(id))
		if err != nil {
			return err
		}
		pieces = append(pieces, row)
	}
	for _, piece := range pieces {
		if err := m.takeEntries(v, piece, 0); err != nil {
			return err
		}
	}
	for _, slots := range m.needs {
		for _, s := range slots {
			if err := m.giveUp(v, s); err != nil {
				return err
			}
		}
	}
	return nil
}

// readSegment returns as much of a segment as can be read.
func (m *mender) readSegment(number uint64) (data []byte, err error) {
	const piece = 256 << 10
	for n := piece; n == piece && err == nil; {
		data = slices.Grow(data, piece)
		n, err = m.Files.ReadAt(contents.SegmentRef(number), data[len(data):len(data)+piece], int64(len(data)))
		data = data[:len(data)+n]
	}
	if errors.Is(err, io.EOF) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.EIO) {
		err = nil
	}
	return data, err
}

// takeEntries takes the needed entries from a segment, or from rubble if segment is 0.
func (m *mender) takeEntries(v disk.View, data []byte, segment uint64) error {
	next := 0 // end of the last entry whose size the segment confirms: its value is not searched
	for rest := range startingWith([]byte(record.EntryMagic), data) {
		at := len(data) - len(rest)
		if at < next || len(m.needs) == 0 {
			continue
		}
		for _, r := range record.ReceivedAt(rest) {
			place := view.Place{Segment: segment, At: uint32(at), Size: uint32(len(r.Raw))}
			if segment != 0 && at >= contents.FrameSize && binary.BigEndian.Uint32(data[at-contents.FrameSize:]) == place.Size {
				next = at + len(r.Raw)
			}
			if err := m.takeEntry(v, r, place); err != nil {
				return err
			}
		}
	}
	return nil
}

func (m *mender) takeEntry(v disk.View, r *record.Received, at view.Place) error {
	for _, id := range r.IDs() {
		e, _, isStub := r.As(id)
		for _, s := range m.needs[id] {
			_, waits, err := v.Get(schema.UnreadyKey(s.Version.Write))
			if err != nil {
				return err
			}
			s.Describe(e)
			s.Lacking = s.Chunked && waits
			switch {
			case !slices.Equal(e.Tags(m.Network), s.Tags):
				s.Drop()
				s.State = view.Void
			case isStub:
				s.State, s.Data = view.Stub, r.Raw
			case at.Segment == 0:
				s.State, s.Data = view.Held, r.Raw
			default:
				s.State, s.At = view.Elsewhere, at
			}
			if err := m.setSlot(s); err != nil {
				return err
			}
		}
		delete(m.needs, id)
	}
	return nil
}

// giveUp leaves the entry of a slot to other agents. If the path may have shown it, the slot is Lost, so that the path does not fall
// back. The first turns find its name, and whether a higher slot hides it.
func (m *mender) giveUp(v disk.View, s *view.Slot) error {
	_, waits, err := v.Get(schema.UnreadyKey(s.Version.Write))
	if err != nil {
		return err
	}
	above, below := false, false // slots that have their entry
	key := s.PathKey()
	err = schema.ScanSlots(v, key[:], nil, false, func(_ []byte, o *view.Slot) (bool, error) {
		if o.Has() || m.shown[slotOf(o.Version)] {
			above, below = above || o.Version.Compare(s.Version) > 0, below || o.Version.Compare(s.Version) < 0
		}
		return !above, nil
	})
	if err != nil || !m.shown[slotOf(s.Version)] && (waits || above || !below) {
		return err
	}
	m.report.Entries++
	s.Lose("", true)
	return m.setSlot(s)
}
