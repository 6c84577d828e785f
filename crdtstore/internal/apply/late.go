package apply

import (
	"slices"

	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// A version is late if it arrives below one that this agent has written, which therefore had not seen it. Nothing but the order of
// arrival tells that, so a row d records it in the same commit. view.Rivals decides later whether it is a conflict.

// NoteLateBelow replaces the prefixes below which late versions are recorded. The zero tag stands for all paths.
func (l *Loop) NoteLateBelow(prefixes []record.Tag) { l.shared.Store(&prefixes) }

func (l *Loop) isShared(s *view.Slot) bool {
	prefixes := l.shared.Load()
	return prefixes != nil && slices.ContainsFunc(*prefixes, func(prefix record.Tag) bool {
		return prefix == record.Tag{} || slices.Contains(s.Tags, prefix)
	})
}

// noteLate looks at a slot that has just come from another agent.
func (t *Turn) noteLate(p *pathState, s *view.Slot) (err error) {
	isNewest := p.slots[0] == s
	if (isNewest && !s.Own) || !t.loop.isShared(s) {
		return nil
	}
	if t.madeAfter == 0 {
		t.madeAfter, err = schema.MadeAfter(t.view)
		if err != nil {
			return err
		}
	}
	if s.Own {
		t.madeAfter = max(t.madeAfter, s.Version.HLC.Milli())
		t.rows.Set(schema.ReturnedKey, schema.U64(uint64(t.madeAfter)))
		return nil
	}
	own, err := t.pick(p, func(slots []*view.Slot) *view.Slot {
		return slots[slices.IndexFunc(slots, func(o *view.Slot) bool { return o.Own || o == s })]
	})
	if err != nil || own == s || own.Version.HLC.Milli() <= t.madeAfter {
		return err
	}
	path, err := t.nameOf(p)
	if err != nil || path == "" || record.Reserved(path) {
		return err
	}
	key := schema.LateKey(path, s.Version)
	t.rows.Set(key, schema.U64(uint64(t.now)))
	t.size += len(key)
	t.noteHidden(p, s.Version) // its history counts from now, or a long cut would leave none
	return nil
}

// ForgetLate deletes rows d.
func (t *Turn) ForgetLate(keys [][]byte) {
	for _, key := range keys {
		t.rows.Delete(key)
	}
}
