package mend

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/contents"
	"syncagent/crdtstore/internal/missing"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// readIdentity refuses the rows of another network or a later version, and reads the counters if they are there.
func (m *mender) readIdentity(v disk.View) error {
	if _, _, err := schema.ReadIdentity(v, m.Network); err != nil && !errors.Is(err, disk.ErrCorrupt) {
		return err
	}
	old, err := schema.ReadCounters(v)
	if errors.Is(err, disk.ErrCorrupt) {
		old, err = schema.Counters{Voided: m.Now}, nil
	}
	m.Now = max(m.Now, old.AgentTime)
	m.counters = schema.Counters{AgentTime: m.Now, Voided: old.Voided, Generation: old.Generation, Judged: old.Generation, FeedFirst: 1}
	m.counters.JudgeAnew()
	return err
}

// writeSegments counts what the slots use of each segment. The file of one that no slot names stays while the damaged store does.
func (m *mender) writeSegments(v disk.View) error {
	used := make(map[uint64]schema.Segment)
	err := schema.ScanSlots(v, nil, nil, false, func(_ []byte, s *view.Slot) (bool, error) {
		if s.InSegment() {
			g := used[s.At.Segment]
			g.Live, g.Size = g.Live+contents.FrameSize+s.At.Size, max(g.Size, s.At.At+s.At.Size)
			used[s.At.Segment] = g
		}
		return true, nil
	})
	if err == nil {
		err = eachRow(v, 'l', func(key, _ []byte) error { return m.delete(key) })
	}
	if err != nil {
		return err
	}
	for _, number := range slices.Sorted(maps.Keys(used)) {
		row, _, err := v.Get(schema.SegmentKey(number))
		if err != nil {
			return err
		}
		old, err := schema.DecodeSegment(row)
		if err != nil {
			data, err := m.readSegment(number)
			if err != nil {
				return err
			}
			old = schema.Segment{Size: uint32(len(data)), Withdrawn: used[number].Live < uint32(len(data))} // nobody knows why the rest went
		}
		g := used[number]
		g.Size, g.Withdrawn = max(g.Size, g.Live, old.Size), old.Withdrawn
		if err := m.set(schema.SegmentKey(number), g.Encode()); err != nil {
			return err
		}
	}
	return nil
}

// checkUnready removes the rows of waiting writes whose slots are gone.
func (m *mender) checkUnready(v disk.View) error {
	return eachRow(v, 'u', func(key, value []byte) error {
		if len(key) != len(schema.UnreadyKey(record.ID{})) {
			return m.delete(key)
		}
		w, err := missing.DecodeWrite(record.ID(key[1:]), value)
		if err != nil {
			return m.delete(key)
		}
		for i, path := range w.Paths {
			s, err := schema.ReadSlot(v, path, record.Version{HLC: w.HLC, Write: w.ID, Index: uint16(i)})
			if err != nil {
				return err
			}
			if s == nil {
				return m.delete(key)
			}
		}
		return nil
	})
}

// checkShown counts the view rows, and removes those whose slots are gone. Such a row is the last trace of a write, unless it is
// itself a row that was deleted: then no block is lost.
func (m *mender) checkShown(v disk.View) error {
	return schema.EachShown(v, func(name []byte, row schema.Shown) error {
		path := string(name)
		s, err := schema.ReadSlot(v, m.Network.PathKey(path), row.Version)
		switch {
		case err != nil:
			return err
		case s == nil:
			m.reportReverted(path, row)
			return m.delete(schema.ShownKey(path))
		case row.Visible:
			m.counters.Entries++
			m.counters.ViewDigest = schema.AddDigest(m.counters.ViewDigest, schema.DigestTerm(path, row.Version, s.Entry))
		}
		return nil
	})
}

func (m *mender) reportReverted(path string, row schema.Shown) {
	switch {
	case m.lostBlocks == 0 && !m.Damage.Commits:
	case row.Visible:
		m.report.Reverted = append(m.report.Reverted, path)
	default:
		m.report.Revived = append(m.report.Revived, path)
	}
}

// writeIdentity gives the store a new incarnation, so that no cursor of the old one counts, and has all paths judged again.
func (m *mender) writeIdentity(v disk.View) error {
	if err := eachRow(v, 'f', func(key, _ []byte) error { return m.delete(key) }); err != nil {
		return err
	}
	var random [8]byte
	if _, err := m.Rand.Read(random[:]); err != nil {
		return fmt.Errorf("make incarnation: %w", err)
	}
	id := schema.Identity{Version: schema.Version, Network: m.Network, Key: m.self, Incarnation: binary.BigEndian.Uint64(random[:])}
	m.rows.Set(schema.IdentityKey, id.Encode())
	m.rows.Set(schema.BornKey, schema.U64(uint64(m.Now)))
	m.rows.Set(schema.CountersKey, m.counters.Encode())
	return nil
}
