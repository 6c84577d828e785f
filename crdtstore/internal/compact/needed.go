package compact

import (
	"context"
	"encoding/binary"

	"syncagent/crdtstore/internal/contents"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/crdtstore/record"
)

// Needed are the writes that still count, of whatever origin: this agent holds something of them, or nothing has
// replaced them.
type Needed struct {
	ids        map[uint64]struct{}
	generation uint64 // of the policy that judged them
}

// shortID returns the first bytes of a write's ID. They are enough where a coincidence costs some bytes.
func shortID(id record.ID) uint64 { return binary.BigEndian.Uint64(id[:]) }

func (n *Needed) has(short uint64) bool {
	_, ok := n.ids[short]
	return ok
}

// Needed finds the writes that still count, in one pass over all slots. It ends with ctx.
func (c *Compactor) Needed(ctx context.Context) (*Needed, error) {
	v := c.loop.DB.View()
	defer v.Close()
	force := c.loop.InForce()
	if force == nil {
		return &Needed{}, nil
	}
	n := &Needed{ids: make(map[uint64]struct{}), generation: force.Generation}
	r := view.Rules{Now: c.loop.Clock.Milli(), Allowed: func(sl *view.Slot) bool { return force.Policy.Allowed(sl.Author, sl.Tags, sl.Version) }}
	var path record.Tag
	var lone record.Version // of an old delete, if the path has shown no other slot yet
	replaced := false       // by an allowed and due slot above
	// The highest slot of a path comes first.
	err := schema.ScanSlots(v, nil, nil, true, func(_ []byte, sl *view.Slot) (bool, error) {
		if ctx.Err() != nil {
			return false, ctx.Err()
		}
		key, version := sl.PathKey(), sl.Version
		first := key != path
		if first {
			path, replaced, lone = key, false, record.Version{}
		} else if !lone.IsZero() {
			n.ids[shortID(lone.Write)] = struct{}{} // it hides this one
			lone = record.Version{}
		}
		if record.IsSighting(sl.Tags) { // an admission counts for ever, and of the heartbeats the last one that is due
			seen, ok := sl.Sighting(c.loop.Network)
			heartbeat := ok && seen.By == seen.Host
			if !heartbeat || !replaced {
				n.ids[shortID(version.Write)] = struct{}{}
			}
			replaced = replaced || heartbeat && r.Due(version)
			return true, nil
		}
		if !sl.Has() && replaced {
			return true, nil
		}
		if first && r.Now-version.HLC.Milli() > c.loop.Deletes.Milliseconds() && sl.Has() {
			if err := sl.Load(contents.Reader(c.loop.Chunks, v)); err != nil {
				return false, err
			}
			if !sl.Visible(r.Now) {
				lone, replaced = version, r.Allowed(sl)
				return true, nil
			}
		}
		n.ids[shortID(version.Write)] = struct{}{}
		replaced = replaced || r.Due(version) && r.Allowed(sl)
		return true, nil
	})
	return n, err
}
