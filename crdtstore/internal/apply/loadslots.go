package apply

import (
	"fmt"

	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/fault"
	"syncagent/crdtstore/internal/missing"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/crdtstore/record"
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
		if !fault.Planted("forget-unready") {
			l.unready.Add(u)
			l.Wants.LookAgain(u.Path())
		}
		return true, nil
	})
}

// loadSlots reads all slots once, and finds what no row lists: which paths have slots, which chunks are needed, and what is missing.
func (l *Loop) loadSlots() error {
	t := l.newTurn()
	defer t.view.Close()
	var (
		rules   = t.rules()
		key     record.Tag
		slots   []*view.Slot // of that path: those down to the one that it shows, and older large values
		shows   bool
		wanted  []missing.Slot
		damaged int
	)
	judge := func() {
		verdict := view.Resolve(slots, rules)
		wanted = append(wanted, missingSlots(verdict.Wants)...)
		l.noteUnreadable(key, verdict.Shown, t.now)
		slots, shows = slots[:0], false
	}
	err := schema.ScanSlots(t.view, nil, nil, true, func(_ []byte, s *view.Slot) (bool, error) {
		if s.PathKey() != key {
			judge()
			key = s.PathKey()
		}
		l.known.add(key)
		if s.Chunked || s.State == view.Stub {
			if err := s.Load(t.read); err != nil {
				return false, err
			}
			l.Chunks.Pin(chunks.Refs(key, s.Chunks))
			s.Partial = !l.Chunks.Has(key, s.Chunks...)
		}
		if s.Partial && !s.Lacking {
			damaged++
		}
		if s.Partial || !shows && rules.Reads(s) {
			s.Data = nil // valid during the scan only
			slots, shows = append(slots, s), shows || rules.Shows(s)
		}
		return true, nil
	})
	if err != nil {
		return err
	}
	judge()
	l.Wants.Load(wanted)
	if damaged > 0 {
		l.Alarm("corrupt", fmt.Sprintf("chunks of %d large values are missing in data_dir/chunks; they are fetched again", damaged))
	}
	for key, u := range l.unreadable { // they may have been for long
		l.unreadable[key] = unreadable{path: u.path}
	}
	l.alarmLost(0)
	return nil
}
