package mirror

import (
	"errors"
	"syscall"

	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// failLocked fails the paths of a staged change that cannot be replaced or removed, so that the rest of their writes waits. It comes after
// the staging, which finds the files that have their new content already: a renewal may keep a locked key.
func (pl *placer) failLocked(p plan.Plan, files []staged) error {
	var items []plan.Item
	for _, i := range p.Removals() {
		if i.OnDisk.Kind != plan.Absent && i.OnDisk.Kind != plan.Directory {
			items = append(items, i)
		}
	}
	for _, f := range files {
		if f.temp != "" && f.item.RemoteChange() { // otherwise the rest of its write is live already
			items = append(items, f.item)
		}
	}
	_, err := pl.filterItems(items, pl.whyLocked)
	return err
}

func (pl *placer) whyLocked(i plan.Item) error {
	if !pl.o.swaps() {
		return pl.dir.top.WhyFixed(i.Path)
	}
	// A swap changes nothing in the live generation, but a name in the root may have to become a link. A mounted file never will.
	err := pl.dir.top.WhyFixed(layout.First(i.Path))
	if errors.Is(err, syscall.EBUSY) {
		return nil
	}
	return err
}
