package apply

import (
	"fmt"
	"slices"

	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/missing"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
)

// loadUnready reads the writes that wait. The first turns find out for which of their slots.
func (l *Loop) loadUnready(v disk.View) error {
	return v.Scan([]byte{'u'}, nil, false, func(k, value []byte) (bool, error) {
		if len(k) != 33 {
			return false, fmt.Errorf("%w: row of an unready write", disk.ErrCorrupt)
		}
		u, err := missing.DecodeWrite(record.ID(k[1:]), value)
		if err != nil {
			return false, err
		}
		l.unready.Add(u)
		l.Wants.LookAgain(missing.Look{Path: u.Path()})
		return true, nil
	})
}

// loadSlots reads all slots once, and finds what no row lists: which paths have slots, which chunks are needed, and what is missing.
func (l *Loop) loadSlots() error {
	t := l.newTurn()
	defer t.view.Close()
	scan := slotScan{turn: t, rules: t.rules()}
	if err := schema.ScanSlots(t.view, nil, nil, false, scan.add); err != nil {
		return err
	}
	scan.endPath()
	l.Wants.Load(scan.wanted)
	if scan.damaged > 0 {
		l.Alarm(alarmcode.Corrupt, fmt.Sprintf("chunks of %d large values are missing in data_dir/chunks; they are fetched again", scan.damaged))
	}
	l.alarmLost(0)
	return nil
}

// slotScan gets all slots, path by path and the oldest first.
type slotScan struct {
	turn    *Turn
	rules   *view.Rules
	wanted  []missing.Slot
	damaged int // values that have lost a chunk

	key   record.Tag   // of the present path
	slots []*view.Slot // of it, as far as they decide what is missing: a path may have millions

	written writtenScan
	below   view.Slot // the last slot, with a copy of its Data
}

func (c *slotScan) add(_ []byte, s *view.Slot) (more bool, err error) {
	l := c.turn.loop
	if s.PathKey() != c.key {
		c.endPath()
		c.key = s.PathKey()
	}
	c.noteNewest(s)
	l.known.add(c.key)
	l.countOrderSlot(s, 1)
	if err := c.turn.erased.Note(s); err != nil {
		return false, err
	}
	if s.State != view.Void && c.turn.erased.Items.Ends(c.key, s.Version) && (s.Covered() || hasValueToExpire(s)) {
		l.Open.add([]record.Tag{c.key}) // also what a rebuild or an earlier release has brought back
	}
	if s.Chunked || s.State == view.Stub {
		if err := c.turn.load(s); err != nil {
			return false, err
		}
		l.Chunks.Pin(chunks.Refs(c.key, s.Chunks))
		s.Partial = !l.Chunks.Has(c.key, s.Chunks...)
	}
	if g := l.segments.all[s.At.Segment]; s.State == view.Lost || g != nil && g.cutOff {
		l.Suspect(s)
	}
	if err := c.written.add(c.turn, c.rules, s); err != nil {
		return false, err
	}
	s.Data = nil // valid during the scan only
	if len(c.slots) > 0 && c.rules.Shows(s) {
		c.slots = slices.DeleteFunc(c.slots, func(older *view.Slot) bool { return !older.Partial })
	}
	lacks := !s.Holds() || s.Partial || s.State == view.Stub || s.State == view.Lost
	if (lacks || len(c.slots) > 0) && c.rules.Reads(s) {
		c.slots = append(c.slots, s)
	}
	return true, nil
}

// endPath notes what is missing of the present path.
func (c *slotScan) endPath() {
	c.written.endPath(c.turn.loop, c.key)
	if len(c.slots) == 0 {
		return
	}
	slices.Reverse(c.slots)
	verdict := view.Resolve(c.slots, c.rules)
	for _, s := range verdict.Wants {
		if s.Partial && !s.Lacking {
			c.damaged++
		}
	}
	c.wanted = append(c.wanted, c.turn.missingSlots(verdict.Wants, "")...)
	c.turn.loop.noteUnreadable(c.key, verdict.Shown, 0) // nobody knows since when
	c.slots = c.slots[:0]
}
