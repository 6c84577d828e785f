package apply

import (
	"slices"

	"syncagent/crdtstore/internal/newest"
	"syncagent/crdtstore/internal/view"
)

// This file tells the index of the newest versions what lies below a slot, by which it knows a renewal.

// contentBelow is the newest.Below of a slot in a turn.
func (t *Turn) contentBelow(p *pathState, s *view.Slot) newest.Below {
	return func() (*view.Slot, view.Content) {
		next := slices.Index(p.slots, s) + 1
		if next == len(p.slots) {
			return nil, view.Content{}
		}
		below := p.slots[next]
		if below.State != view.Held && below.State != view.Stub {
			return below, view.Content{}
		}
		c, _ := below.Read(t.read) // without it, the index keeps the slot, and its reader decides
		return below, c
	}
}

// noteNewest gives the index a slot of the pass at the start.
func (c *slotScan) noteNewest(s *view.Slot) {
	index := &c.turn.loop.Newest
	if s.Has() && index.Takes(s.Version) {
		index.Note(s, func() (*view.Slot, view.Content) {
			if c.below.Tags == nil || c.below.PathKey() != s.PathKey() {
				return nil, view.Content{}
			}
			return &c.below, newest.InRow(&c.below)
		})
	}
	buffer := c.below.Data[:0]
	c.below = *s
	c.below.Data = append(buffer, s.Data...)
}
