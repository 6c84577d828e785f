package apply

import (
	"encoding/binary"
	"fmt"
	"maps"
	"time"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/missing"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// The history of a version counts from the moment at which this agent stopped showing it. The date of the newer write cannot tell
// that moment: the write may have come late, and its author chooses the date. So a row r records it.

// shortLived is the age up to which a replaced version gets no row r: every newer write is dated after it, so that date is early by
// no more than this. A path that changes all the time then costs no extra rows.
const shortLived = time.Minute

// isShortLived reports whether a version is too young to have a row r.
func (t *Turn) isShortLived(v record.Version) bool {
	return t.now-v.HLC.Milli() <= shortLived.Milliseconds()
}

// keepHistory records that a path stops showing a version, and corrects the verdict: an entry that is too old by the dates stays if it
// was shown lately. Rows r are read only for entries that would be dropped.
func (t *Turn) keepHistory(p *pathState, before record.Version) error {
	if shown := p.result.Shown; !before.IsZero() && (shown == nil || shown.Version != before) {
		t.noteHidden(p, before)
	}
	again := false
	for _, s := range p.result.Drops {
		if err := t.loadHidden(s); err != nil {
			return err
		}
		again = again || s.Hidden != 0
	}
	if again {
		p.result = view.Resolve(p.slots, t.rules())
	}
	return t.spareKept(p)
}

// noteHidden records that a version is shown for the last time.
func (t *Turn) noteHidden(p *pathState, v record.Version) {
	s := p.find(v)
	dropped := p.reaches(v) && (s == nil || !s.Has())
	if dropped || t.isShortLived(v) {
		return
	}
	if s != nil {
		s.Hidden = t.now
	}
	t.rows.Set(schema.HiddenKey(p.key, v), schema.U64(uint64(t.now)))
}

// listHidden notes which rows r a path has. Few renewals have one, so this saves a read for each that is dropped.
func (t *Turn) listHidden(p *pathState) error {
	p.hidden = map[string]bool{}
	return t.view.Scan(schema.Key('r', p.key[:]), nil, false, func(key, _ []byte) (bool, error) {
		p.hidden[string(key)] = true
		return true, nil
	})
}

// loadHidden reads when a slot was shown last, if that is recorded.
func (t *Turn) loadHidden(s *view.Slot) error {
	if s.Hidden != 0 || t.isShortLived(s.Version) {
		return nil
	}
	key := schema.HiddenKey(s.PathKey(), s.Version)
	if p := t.paths[s.PathKey()]; p != nil && p.hidden != nil && !p.hidden[string(key)] {
		return nil
	}
	value, ok, err := t.view.Get(key)
	if err != nil || !ok {
		return err
	}
	if len(value) != 8 {
		return fmt.Errorf("%w: history row of slot %s", disk.ErrCorrupt, s.Version)
	}
	s.Hidden = int64(binary.BigEndian.Uint64(value))
	return nil
}

// forgetHidden deletes the row r of a slot whose entry is dropped.
func (t *Turn) forgetHidden(s *view.Slot) error {
	err := t.loadHidden(s)
	if s.Hidden != 0 {
		t.rows.Delete(schema.HiddenKey(s.PathKey(), s.Version))
	}
	return err
}

// recallFor is how long a recalled version is fetched and kept after the last request for it.
const recallFor = 10 * time.Minute

// Recall has replaced versions fetched, by path. No row records that: the caller asks again after a restart.
func (t *Turn) Recall(versions map[string]record.Version) {
	l := t.loop
	if l.recalled == nil {
		l.recalled = map[record.Version]int64{}
	}
	maps.DeleteFunc(l.recalled, func(_ record.Version, until int64) bool { return until <= t.now })
	for path, v := range versions {
		if !v.IsZero() {
			l.recalled[v] = t.now + recallFor.Milliseconds()
			l.Wants.LookAgain(missing.Look{Path: l.Network.PathKey(path), Version: v})
		}
	}
}
