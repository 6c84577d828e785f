package mend

import (
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
)

// standing says what vouches for a write. Its slots alone do not: they may be rows that were deleted long ago, together with the
// delete that hid them.
type standing uint8

const (
	inView     standing = 1 << iota // a path shows one of its slots
	inBlock                         // it stands in a block that no mark replaces
	inReplaced                      // it stands in a block that a mark replaces
)

// readShown reads which slots the view rows name.
func (m *mender) readShown(v disk.View) error {
	return eachRow(v, 'v', func(key, value []byte) error {
		row, err := schema.DecodeShown(value)
		if err != nil {
			return m.delete(key)
		}
		m.shown[slotOf(row.Version)] = true
		m.writes[short(row.Version.Write)] |= inView
		return nil
	})
}

// addSlots adds the slots that blocks name and that are missing. Those of a replaced block may have been dropped, and stay so.
func (m *mender) addSlots(v disk.View) error {
	return m.eachBlock(v, func(*header) bool { return true }, func(h *header, b *record.Block) error {
		for _, w := range b.Writes {
			id := w.ID()
			before := m.writes[short(id)]
			if h.replaced {
				m.writes[short(id)] |= inReplaced
			} else {
				m.writes[short(id)] |= inBlock
			}
			if before&inBlock != 0 || h.replaced && before&inView == 0 || w.Marks(m.Network) != nil {
				continue
			}
			if err := m.addSlotsOf(v, w, id, b.Origin == m.self); err != nil {
				return err
			}
		}
		return nil
	})
}

func (m *mender) addSlotsOf(v disk.View, w *record.Write, id record.ID, own bool) error {
	for i, slot := range w.Slots {
		s := &view.Slot{Version: record.Version{HLC: w.HLC, Write: id, Index: uint16(i)}, Author: w.Author, Tags: slot.Tags, Entry: slot.Entry}
		s.Own = own && !erasure.IsItem(s.Tags)
		row, there, err := v.Get(schema.SlotKey(s.PathKey(), s.Version))
		if err != nil {
			return err
		}
		if _, bad := view.Decode(s.PathKey(), s.Version, row); there && bad == nil {
			continue
		}
		if record.IsSighting(s.Tags) || erasure.IsItem(s.Tags) { // it has no entry
			err = m.setSlot(s)
		} else {
			err = m.need(s)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// dropSlots drops the slots that nothing vouches for, and notes those that have lost their entry.
func (m *mender) dropSlots(v disk.View) error {
	policy, err := m.policy(v)
	if err != nil {
		return err
	}
	var path record.Tag
	hidden := false // by a higher slot of the path that stays and counts
	return v.Scan([]byte{'s'}, nil, true, func(key, value []byte) (bool, error) {
		s, err := schema.SlotOf(key, value)
		if err != nil {
			return true, m.delete(key)
		}
		if s.PathKey() != path {
			path, hidden = s.PathKey(), false
		}
		if !m.stays(s, hidden) {
			return true, m.delete(key)
		}
		shown := m.shown[slotOf(s.Version)]
		counts := s.Has() && policy.Allowed(s.Author, s.Tags, s.Version)
		hidden = hidden || shown || counts
		if m.writes[short(s.Version.Write)]&(inBlock|inReplaced) == 0 {
			m.addOrphan(s)
		}
		// An earlier value of the row may be from before the entry came, or before it was moved to another segment.
		if s.State == view.Absent && shown || s.InSegment() && !m.hasSegment(s.At.Segment) {
			return true, m.need(s)
		}
		return true, nil
	})
}

// stays reports whether a slot stays.
func (m *mender) stays(s *view.Slot, hidden bool) bool {
	switch vouched := m.writes[short(s.Version.Write)]; {
	case vouched&(inView|inBlock) != 0, record.IsSighting(s.Tags):
		return true
	case vouched&inReplaced != 0:
		return hidden // history, which goes with its block
	default:
		return s.Own && m.lostBlocks > 0 // nobody else may have it, and no path shows what this agent may only write
	}
}
