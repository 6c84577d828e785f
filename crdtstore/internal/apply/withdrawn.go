package apply

import (
	"encoding/binary"
	"fmt"
	"slices"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// A value is withdrawn when this agent loses the right to read it. The view hides it at once, but this may be its last copy. So the
// entry stays, and readers can fetch it, until one of these happens:
//
//   - A reader confirms it: EraseWithdrawn.
//   - Seven days have passed, or the value expires.
//   - The policy revokes this agent, or leaves no member that may read the path.
//
// A row j for each such path has the time at which the wait began, so neither a restart nor another policy extends it.

// withdrawals is what the loop knows of the withdrawn values.
type withdrawals struct {
	paths      int // rows j
	overdue    int // values erased without a confirmation, since the last log line
	readable   map[string]bool
	readableBy *InForce // the policy for which readable says, by the closest rule, whether any member may read
}

// loadWithdrawn counts the rows j.
func (l *Loop) loadWithdrawn(v disk.View) error {
	return v.Scan([]byte{schema.WithdrawnPrefix}, nil, false, func(_, _ []byte) (bool, error) {
		l.withdrawn.paths++
		return true, nil
	})
}

// keepWithdrawn decides which of the withdrawn entries of a path stay, adds the others to the drops, and updates the row j.
func (t *Turn) keepWithdrawn(p *pathState) error {
	w, verdict := &t.loop.withdrawn, &p.result
	if t.policy == nil || len(verdict.Withdrawn) == 0 && w.paths == 0 {
		return nil
	}
	since, noted, err := t.withdrawnSince(p.key)
	if err != nil {
		return err
	}
	until, kept := since+view.Horizon.Milliseconds(), false
	for _, s := range verdict.Withdrawn {
		if err := t.load(s); err != nil {
			return err
		}
		wanted := !s.Damaged && !s.Over(t.now) && !t.policy.Revoked(t.loop.Self) && t.hasReader(s.Tags)
		if wanted && until > t.now {
			kept = true
			verdict.Changes = append(verdict.Changes, until)
			verdict.Expires(s, t.now)
			continue
		}
		if wanted {
			w.overdue++
		}
		verdict.Drops = append(verdict.Drops, s)
	}
	switch {
	case kept:
		t.rows.Set(schema.WithdrawnKey(p.key), schema.U64(uint64(since)))
		if !noted {
			w.paths++
		}
	case noted:
		t.rows.Delete(schema.WithdrawnKey(p.key))
		w.paths--
	}
	return nil
}

// withdrawnSince reads the row j of a path. Without a row, or after the clock was set back, the wait begins now.
func (t *Turn) withdrawnSince(path record.Tag) (since int64, noted bool, err error) {
	value, noted, err := t.view.Get(schema.WithdrawnKey(path))
	if err != nil || !noted {
		return t.now, false, err
	}
	if len(value) != 8 {
		return 0, false, fmt.Errorf("%w: row of a withdrawn value", disk.ErrCorrupt)
	}
	return min(int64(binary.BigEndian.Uint64(value)), t.now), true, nil
}

// hasReader reports whether any member may read a path.
func (t *Turn) hasReader(tags []record.Tag) bool {
	w := &t.loop.withdrawn
	if force := t.loop.InForce(); w.readableBy != force {
		w.readableBy, w.readable = force, map[string]bool{}
	}
	rule := t.policy.ClosestRule(tags)
	has, known := w.readable[rule]
	if !known {
		has = slices.ContainsFunc(t.policy.Members(), func(k record.PublicKey) bool { return t.policy.MayRead(k, tags) })
		w.readable[rule] = has
	}
	return has
}

// EraseAtOnce is how many versions one call of EraseWithdrawn may get.
const EraseAtOnce = turnPaths

// EraseWithdrawn drops the entries of versions that a reader has confirmed, unless this agent may read them again.
func (t *Turn) EraseWithdrawn(confirmed []record.Want) error {
	if t.policy == nil {
		return nil
	}
	for _, c := range confirmed {
		p, s, err := t.slot(c.PathKey, c.Version)
		if err != nil {
			return err
		}
		if s == nil || !s.Has() || !t.withheld(s) {
			continue
		}
		if _, err := t.nameOf(p); err != nil { // while something tells it
			return err
		}
		if err := t.dropEntry(s); err != nil {
			return err
		}
		p.dirty = true
	}
	return nil
}

// reportOverdue logs the withdrawn values whose seven days ended in the last turn. It names no path: this host may not read them.
func (l *Loop) reportOverdue() {
	if l.withdrawn.overdue > 0 {
		l.Log.Warn("erased values that this host may no longer read, although no reader has confirmed them in seven days", "values", l.withdrawn.overdue)
		l.withdrawn.overdue = 0
	}
}
