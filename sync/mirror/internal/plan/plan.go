// Package plan decides what a mirror has to do. Make gets an Item for each path, with what the source shows (Desired), what the
// directory holds (OnDisk) and what both last agreed on (Base), and sorts the items into the lists of a Plan.
//
// The package is pure: it reads no disk, source or clock, and never blocks. Its guarantees:
//   - An ignored path is never written, removed, published or deleted, in any direction.
//   - A file is removed only if it has a base, that is, if the mirror wrote, published or adopted it.
//   - Too many removals at once are held, and so is the removal of all of several files. Values that expired are never held, nor are
//     those that were both deleted and revoked.
//   - The files of one write of the source stay together.
//
// Mode push reports a difference in the source and does not overwrite it: two hosts that push to one prefix would otherwise
// overwrite each other without end. Mode both starts after the agent has synced, because an old edit could replace something
// newer.
//
// A removal that is confirmed for all hosts has a hidden marker that names the removed version. The marker is a delete below the
// removed path, so it needs no rights, signatures or replication of its own.
package plan

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"time"

	"syncagent/sync/mirror/internal/layout"
)

// Plan lists the work of one pass. A path is in at most one list, apart from Freed.
type Plan struct {
	// Changes of the directory, in this order.
	RemoveFirst []Item // files in the way of a new directory, or in a directory that a new file replaces
	Write       []Item // sorted by version, so that the files of one write are together
	Remove      []Item
	Forget      []Item // no longer the mirror's, with nothing to remove

	// Changes of the source.
	Push     []Item
	Delete   []Item
	Conflict []Item // edited on both sides
	Settling []Item // local changes that may not be complete yet
	Open     []Item // they wait for their program without a limit; no other path waits for them

	// Removals that wait.
	Held         []Item   // too many at once
	Emptied      []Item   // no file would be left
	SourceBehind []Item   // the source does not know the file's version yet; this also stops a step back to an earlier one
	NotDeleted   []Item   // gone from the source or the directory, although nobody deleted it
	Freed        []string // held before, and no longer to be removed

	// Paths that stay as they are.
	Drifted   []Item // changed on one side, and the settings keep that
	Foreign   []Item // to lose their base: ignored, or adopted although the source never had them
	Edited    []Item // edited while their change was on trial, which then went back
	InSync    []string
	Unmanaged []string // neither desired nor written by the mirror; the caller fills this list
}

// Changes returns the items whose files the plan writes or removes.
func (p *Plan) Changes() []Item { return slices.Concat(p.RemoveFirst, p.Write, p.Remove) }

// Paths returns those of items.
func Paths(items []Item) (paths []string) {
	for _, i := range items {
		paths = append(paths, i.Path)
	}
	return paths
}

// Removals returns the items whose files the plan removes.
func (p *Plan) Removals() []Item { return slices.Concat(p.RemoveFirst, p.Remove) }

// DropChanges removes the items for which drop returns true from the lists of Changes.
func (p *Plan) DropChanges(drop func(Item) bool) {
	p.RemoveFirst, p.Write, p.Remove = slices.DeleteFunc(p.RemoveFirst, drop), slices.DeleteFunc(p.Write, drop), slices.DeleteFunc(p.Remove, drop)
}

// minHeld is how many files may always be removed at once.
const minHeld = 20

// Direction says which side follows the other.
type Direction uint8

// The directions.
const (
	Pull Direction = iota // the directory follows the source
	Push                  // the source follows the directory
	Both
)

// Rules are the settings and circumstances that a plan depends on.
type Rules struct {
	Direction     Direction
	RestoreDrift  bool            // changes on the following side are undone
	Guarded       bool            // a change can wait or be refused
	Stalled       bool            // the changes of the source wait for room, which may take days
	PreserveMode  bool            // any mode that a user chose is published, not only a stricter one
	Owned         int             // number of files with a base; Make adds the new ones
	OwnedBefore   int             // Owned when the current series of removals began, if that was more
	MaxDelete     float64         // share of Owned that may be removed at once
	HoldsOnlyFile bool            // the removal of the last file is held even if there is no other
	Confirmed     layout.Set      // removals that an operator agreed to on this host
	BeingWritten  func(Item) bool // reports whether a program still writes the file; nil: none does
	StaysOpen     func(Item) bool // reports whether the file belongs in Plan.Open; nil: none does
}

// Make decides about each item, then applies the rules that concern several items together.
func Make(items iter.Seq[Item], r Rules) Plan {
	var p Plan
	var removals []Item
	lists := [...]*[]Item{
		write: &p.Write, remove: &removals, forget: &p.Forget, keep: &p.Drifted, push: &p.Push, drop: &p.Delete, conflict: &p.Conflict,
		await: &p.SourceBehind, release: &p.Foreign, retain: &p.NotDeleted,
	}
	for i := range items {
		edited := r.editedAfterRollback(i)
		if edited {
			i = i.asEdit()
		}
		a := r.decide(i)
		if edited && (a == nothing || a == keep) {
			p.Edited = append(p.Edited, i)
			continue
		}
		switch a {
		case remove, drop, await, retain:
		default:
			if i.Base.Held {
				p.Freed = append(p.Freed, i.Path)
			}
			if !i.HasBase && (a == write || a == push) {
				r.Owned++ // so the share is the same before and after they are written
			}
			if a == release {
				r.Owned--
			}
		}
		if a == nothing {
			p.InSync = append(p.InSync, i.Path)
		} else {
			*lists[a] = append(*lists[a], i)
		}
	}
	p.findUnsettled(r.BeingWritten)
	p.setOpenAside(r.StaysOpen)
	p.holdBack()
	var heldDrops []Item
	p.Delete, heldDrops = r.limitRemovals(p.Delete)
	if r.Stalled && r.MaxDelete < 1 && p.findsAllMissing(r.Owned) { // Emptied would end when the files that wait are written
		var last []Item
		p.Delete, last = r.splitConfirmed(p.Delete)
		heldDrops = append(heldDrops, last...)
	}
	if len(p.Delete) > 1 && len(p.Delete) == r.Owned && r.MaxDelete < 1 {
		p.Delete, p.Emptied = r.splitConfirmed(p.Delete)
	}
	slices.SortFunc(p.Write, ByVersion)
	removals, p.Held = r.limitRemovals(removals)
	p.Held = append(p.Held, heldDrops...)
	holdsLast := r.holdsLast(removals)
	if len(removals) > 0 && len(removals)+len(p.Forget) >= r.Owned && holdsLast { // nothing would be left
		var last []Item
		removals, last = r.splitConfirmed(removals)
		p.Emptied = append(p.Emptied, last...)
	}
	removals = append(removals, p.releaseDiscarded()...)
	emptied := len(p.Forget) >= r.Owned && holdsLast
	p.Forget = slices.DeleteFunc(p.Forget, func(i Item) bool {
		tried := r.needsTrial(i) && !i.Base.Held && !emptied // to remove files by hand ends their hold
		if tried {
			removals = append(removals, i)
		}
		return tried
	})
	p.sortRemovals(removals)
	return p
}

// releaseDiscarded takes the files out of the holds whose values were both deleted and revoked: either may be a mistake, but the other
// one confirms it. They have counted for the limits, so the other removals stay held.
func (p *Plan) releaseDiscarded() (released []Item) {
	release := func(i Item) bool {
		if i.AlsoDeleted {
			released = append(released, i)
		}
		return i.AlsoDeleted
	}
	p.Held = slices.DeleteFunc(p.Held, release)
	p.Emptied = slices.DeleteFunc(p.Emptied, release)
	return released
}

// holdsLast reports whether removals that leave no file are held. To delete the only file of a directory is as deliberate as to delete
// one of two.
func (r *Rules) holdsLast(removals []Item) bool {
	lasting := r.Owned
	for _, i := range removals {
		if i.Expired {
			lasting--
		}
	}
	return r.MaxDelete < 1 && (lasting > 1 || r.HoldsOnlyFile)
}

// findsAllMissing reports whether a plan deletes something, and none of several owned files is on the disk.
func (p *Plan) findsAllMissing(owned int) bool {
	missing := slices.DeleteFunc(slices.Concat(p.Write, p.Forget), func(i Item) bool { return i.OnDisk.Kind != Absent })
	return len(p.Delete) > 0 && owned > 1 && len(p.Delete)+len(missing) == owned
}

// SetChanges replaces the lists of Changes: an item is written if it has a Desired, and removed otherwise.
func (p *Plan) SetChanges(items []Item) {
	var removals []Item
	p.RemoveFirst, p.Write, p.Remove = nil, nil, nil
	for _, i := range items {
		if i.HasDesired {
			p.Write = append(p.Write, i)
		} else {
			removals = append(removals, i)
		}
	}
	slices.SortFunc(p.Write, ByVersion)
	p.sortRemovals(removals)
}

// sortRemovals adds removals to RemoveFirst if they are in the way of a write, and to Remove otherwise.
func (p *Plan) sortRemovals(removals []Item) {
	files, dirs := layout.Set{}, layout.Set{}
	for _, i := range p.Write {
		files[i.Path] = true
		for d := layout.Parent(i.Path); d != "."; d = layout.Parent(d) {
			dirs[d] = true
		}
	}
	for _, i := range removals {
		if dirs[i.Path] || files.HasAncestorOf(i.Path) {
			p.RemoveFirst = append(p.RemoveFirst, i)
		} else {
			p.Remove = append(p.Remove, i)
		}
	}
}

// ByVersion compares items in the order in which their files appear.
func ByVersion(a, b Item) int {
	return cmp.Or(a.Desired.Version.Compare(b.Desired.Version), strings.Compare(a.Path, b.Path))
}

// limitRemovals returns the removals that may happen and those that are held: what was held before and, if the others are too many,
// all to which nobody agreed.
func (r *Rules) limitRemovals(removals []Item) (free, held []Item) {
	var more []Item
	for _, i := range removals {
		if r.Confirmed[i.Path] || i.Confirmed || i.Expired {
			free = append(free, i)
		} else if i.Base.Held && r.MaxDelete < 1 {
			held = append(held, i)
		} else {
			more = append(more, i)
		}
	}
	gone := 0 // in earlier passes of the series
	if Many(more) {
		gone = max(r.OwnedBefore-r.Owned, 0)
	}
	if len(more) > minHeld && float64(gone+len(more)) > r.MaxDelete*float64(gone+r.Owned) {
		return free, append(held, more...)
	}
	return append(free, more...), held
}

// Many reports whether there are enough removals to count in a series. Expired values do not count, since they are no mistake.
func Many(removals []Item) bool {
	count := 0
	for _, i := range removals {
		if !i.Expires {
			count++
		}
	}
	return count > minHeld
}

// splitConfirmed returns the removals to which somebody agreed, if only by a time when the value expires, and the others.
func (r *Rules) splitConfirmed(removals []Item) (yes, no []Item) {
	for _, i := range removals {
		if r.Confirmed[i.Path] || i.Confirmed || i.Expires {
			yes = append(yes, i)
		} else {
			no = append(no, i)
		}
	}
	return yes, no
}

// Chunks cuts writes into pieces of at least size items; the last may have fewer. It never cuts within one write of the store,
// which has at most record.MaxSlots.
func Chunks(items []Item, size int) iter.Seq[[]Item] {
	return func(yield func([]Item) bool) {
		for len(items) > 0 {
			n := min(size, len(items))
			for n < len(items) && items[n].Desired.Version.Write == items[n-1].Desired.Version.Write {
				n++
			}
			if !yield(items[:n]) {
				return
			}
			items = items[n:]
		}
	}
}

// MaxSettling is how long changes wait for an unsettled file, and how long an open file must have been left alone.
const MaxSettling = 30 * time.Second

// findUnsettled sets RecentlyModified for the local changes whose files are still being written.
func (p *Plan) findUnsettled(open func(Item) bool) {
	for _, list := range [][]Item{p.Push, p.Conflict, p.Delete} {
		for n := range list {
			i := &list[n]
			i.RecentlyModified = !i.Base.Held && (i.RecentlyModified || open != nil && open(*i))
		}
	}
}

// setOpenAside moves the files that stay open to p.Open. One that loses its conflict stays: it is not published, and the incoming
// change must not wait.
func (p *Plan) setOpenAside(staysOpen func(Item) bool) {
	setAside := func(i Item) bool {
		waits := staysOpen != nil && staysOpen(i)
		if waits {
			p.Open = append(p.Open, i)
		}
		return waits
	}
	p.Push = slices.DeleteFunc(p.Push, setAside)
	p.Conflict = slices.DeleteFunc(p.Conflict, func(i Item) bool { return i.LocalWins() && setAside(i) })
}

// holdBack moves the local changes that have to wait to p.Settling: the unsettled ones, and all others while one of those has not
// been so for long, but not longer than MaxSettling. Removals that were held do not wait, since an agreement to them counts for one
// pass.
func (p *Plan) holdBack() {
	together, late := false, false
	for _, list := range [][]Item{p.Push, p.Conflict, p.Delete} {
		for _, i := range list {
			together = together || i.RecentlyModified && i.Waited < MaxSettling
			late = late || !i.RecentlyModified && i.Waited >= MaxSettling
		}
	}
	for _, list := range []*[]Item{&p.Push, &p.Conflict, &p.Delete} {
		*list = slices.DeleteFunc(*list, func(i Item) bool {
			wait := i.RecentlyModified || together && !late && !i.Base.Held
			if wait {
				p.Settling = append(p.Settling, i)
			}
			return wait
		})
	}
}
