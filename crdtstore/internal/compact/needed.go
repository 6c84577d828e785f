package compact

import (
	"errors"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/contents"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
)

// rules returns the present time and policy. One pass judges all its windows by the same rules.
func (c *Compactor) rules() *view.Rules {
	policy := c.loop.Policy()
	now, peak := c.loop.Clock.Read()
	return &view.Rules{Now: now, Peak: peak, Allowed: func(sl *view.Slot) bool { return policy.Allowed(sl.Author, sl.Tags, sl.Version) }}
}

// eachOwn calls fn for each block of the given chains, with its needed writes and its other writes. It skips marks. An interrupted
// renewal leaves a write in two chains; only the first copy counts as needed. It calls alive after each row: an error ends the scan.
func (c *Compactor) eachOwn(chains []span, r *view.Rules, alive func() error, fn func(needed, others []*record.Write) error) error {
	v := c.loop.DB.View()
	defer v.Close()
	var earlier []span
	return c.eachWindow(v, chains, func(*record.Block) error { return alive() }, func(w *window) error {
		if err := c.flagNeeded(v, w, r, alive); err != nil {
			return err
		}
		err := eachBlock(v, earlier, func(b *record.Block) error {
			for _, write := range b.Writes {
				w.set(write.ID(), false)
			}
			return alive()
		})
		if err != nil {
			return err
		}
		earlier = append(earlier, w.spans...)
		return eachBlock(v, w.spans, func(b *record.Block) error {
			if err := alive(); err != nil {
				return err
			}
			return fn(c.takeNeeded(w, b))
		})
	})
}

// takeNeeded splits the writes of a block by their flags, and clears the flags.
func (c *Compactor) takeNeeded(w *window, b *record.Block) (needed, others []*record.Write) {
	for _, write := range b.Writes {
		switch id := write.ID(); {
		case write.Marks(c.loop.Network) != nil:
		case w.flagged(id):
			w.set(id, false)
			needed = append(needed, write)
		default:
			others = append(others, write)
		}
	}
	return needed, others
}

// flagNeeded flags the writes that still count, in one pass over all slots: this agent holds something of them, or nothing has
// replaced them.
func (c *Compactor) flagNeeded(v disk.View, w *window, r *view.Rules, alive func() error) error {
	var path record.Tag
	var lone record.Version   // of an old delete, if the path has shown no other slot yet
	replaced := false         // by an allowed and due slot above
	var newer record.Sighting // the heartbeat above the present slot
	items := c.loop.Erasures()
	// The highest slot of a path comes first.
	return schema.ScanSlots(v, nil, nil, true, func(_ []byte, sl *view.Slot) (bool, error) {
		if err := alive(); err != nil {
			return false, err
		}
		key, version := sl.PathKey(), sl.Version
		first := key != path
		if first {
			path, replaced, lone = key, false, record.Version{}
		} else if !lone.IsZero() {
			w.set(lone.Write, true) // it hides this one
			lone = record.Version{}
		}
		if record.IsSighting(sl.Tags) { // an admission counts for ever; of the heartbeats the last one that is due, and those that name the host
			seen, ok := sl.Sighting(c.loop.Network)
			heartbeat := ok && seen.By == seen.Host
			if !heartbeat || !replaced || !seen.NamesAlike(&newer) {
				w.set(version.Write, true)
			}
			if heartbeat {
				newer = seen
			}
			replaced = replaced || heartbeat && r.Due(version)
			return true, nil
		}
		if erasure.IsItem(sl.Tags) { // an order counts for ever, also if a writer has put its place below a prefix of its own
			w.set(version.Write, true)
			return true, nil
		}
		if !sl.Has() && replaced {
			return true, nil
		}
		// A host that returns after years shows an erased value until it gets the floor or a later version.
		forgettable := first && !items.Has(key)
		if forgettable && r.Now-version.HLC.Milli() > c.loop.Deletes.Milliseconds() && sl.Has() {
			// A damaged entry stays unknown, and so counts as a value.
			if err := sl.Load(contents.Reader(c.loop.Chunks, v)); err != nil && !errors.Is(err, disk.ErrCorrupt) {
				return false, err
			}
			if !sl.Visible(r.Now) {
				lone, replaced = version, r.Allowed(sl)
				return true, nil
			}
		}
		w.set(version.Write, true)
		replaced = replaced || (r.Due(version) && r.Allowed(sl) && !items.Covers(key, version))
		return true, nil
	})
}
