package mirror

import (
	"cmp"
	"crypto/sha256"
	"io/fs"
	"iter"
	"slices"
	"strings"
	"time"

	"syncagent/crdtstore/record"
)

// hash is the SHA-256 of a file's content.
type hash [sha256.Size]byte

// base is what the mirror last put at a path, or found there equal to what it would have put.
type base struct {
	version record.Version
	hash    hash
	size    int64
	mode    fs.FileMode // of the file at that moment; 0: not known, or the mirror pulls
	held    bool        // its removal waits for somebody to agree
}

// kind of what is on disk at a path. Symbolic links are not followed.
type kind uint8

const (
	absent kind = iota
	regular
	directory
	other
)

// have is what is on disk at a path.
type have struct {
	kind        kind
	size        int64
	same        bool // a regular file with the content that base names
	attrs       bool // mode and owner are as wanted
	mode        fs.FileMode
	wrote       time.Time // modification time
	fingerprint fingerprint
}

// item is a path with all that is known about it.
type item struct {
	path      string // relative
	want      want
	wanted    bool
	have      have
	base      base
	based     bool
	ignored   bool           // the mirror's patterns leave it out
	confirmed bool           // somebody agreed to it for all hosts
	expires   bool           // it was to end by itself
	fresh     bool           // somebody may still be at work on it
	waited    time.Duration  // for that, or for others
	absence   Absence        // of the base's version, if the source does not show it any more
	changed   record.Version // what made us look, zero if unknown
}

// plan is what one pass has to do.
type plan struct {
	clear    []item // to remove first: they are where directories must be, or in directories that must go
	write    []item // in the order of their versions, so that those of one write are together
	remove   []item // to remove last
	forget   []item
	held     []item   // would be removed, but that is too many at once
	emptied  []item   // would be removed or deleted in the source, but nothing would be left: held until there are files again
	freed    []string // were held, and are not to be removed any more
	behind   []item   // would be removed, or go back, but the source is behind
	release  []item   // found, and somebody else's
	retain   []item   // would be removed, but nobody deleted them
	kept     []item   // changed on one side, and left like that
	push     []item
	drop     []item
	conflict []item
	settling []item // local changes that have to settle first
	fine     []string
	none     []string // neither wanted nor ours: directories that were made for them may be idle
}

// changes returns the items whose files the plan writes or removes.
func (p *plan) changes() []item { return slices.Concat(p.clear, p.write, p.remove) }

// dropChanges takes those of them out of the plan for which drop returns true.
func (p *plan) dropChanges(drop func(item) bool) {
	p.clear, p.write, p.remove = slices.DeleteFunc(p.clear, drop), slices.DeleteFunc(p.write, drop), slices.DeleteFunc(p.remove, drop)
}

// minHeld is how many files may always be removed at once.
const minHeld = 20

// rules are the options and circumstances that a plan depends on.
type rules struct {
	mode      Mode
	drift     Drift
	preserve  bool
	owned     int             // files that the mirror wrote; makePlan adds those that are new
	share     float64         // of them that may be removed at once
	before    int             // files that it had when the current series of removals began, if more than now
	open      func(item) bool // whether a program still writes the file; nil: none does
	confirmed set
}

// makePlan decides about items.
func makePlan(items iter.Seq[item], r rules) plan {
	var p plan
	var removals []item
	lists := [...]*[]item{
		write: &p.write, remove: &removals, forget: &p.forget, keep: &p.kept, push: &p.push, drop: &p.drop, conflict: &p.conflict,
		await: &p.behind, release: &p.release, retain: &p.retain,
	}
	for i := range items {
		a := r.decide(i)
		switch a {
		case remove, drop, await, retain:
		default:
			if i.base.held {
				p.freed = append(p.freed, i.path)
			}
			if !i.based && (a == write || a == push) {
				r.owned++ // so the share is the same before and after they are written
			}
		}
		if a == nothing {
			p.fine = append(p.fine, i.path)
		} else {
			*lists[a] = append(*lists[a], i)
		}
	}
	p.holdBack(r.open)
	var heldDrops []item
	p.drop, heldDrops = r.limitRemovals(p.drop)
	if len(p.drop) > 1 && len(p.drop) == r.owned && r.share < 1 {
		p.drop, p.emptied = r.splitConfirmed(p.drop)
	}
	slices.SortFunc(p.write, byVersion)
	removals, p.held = r.limitRemovals(removals)
	p.held = append(p.held, heldDrops...)
	if len(removals) > 0 && len(removals)+len(p.forget) >= r.owned && r.share < 1 { // nothing would be left
		var last []item
		removals, last = r.splitConfirmed(removals)
		p.emptied = append(p.emptied, last...)
	}
	files, dirs := set{}, set{}
	for _, i := range p.write {
		files[i.path] = true
		for d := parent(i.path); d != "."; d = parent(d) {
			dirs[d] = true
		}
	}
	for _, i := range removals {
		if dirs[i.path] || files.above(i.path) {
			p.clear = append(p.clear, i)
		} else {
			p.remove = append(p.remove, i)
		}
	}
	return p
}

// byVersion is the order in which files appear.
func byVersion(a, b item) int {
	return cmp.Or(a.want.version.Compare(b.want.version), strings.Compare(a.path, b.path))
}

func (r *rules) decide(i item) action {
	a := decide(i, r.drift)
	switch r.mode {
	case ModePush:
		return decidePush(i, r.drift, r.preserve)
	case ModeBoth:
		a = decideBoth(i, r.preserve)
	}
	if r.confirmed[i.path] {
		return a
	}
	a = i.keepUnexplained(a)
	if a == release && r.mode == ModeBoth {
		return push // only this host has had the file
	}
	return a
}

// limitRemovals returns the removals that may happen and those that are held: what was held before and, if the others are too many,
// all to which nobody agreed.
func (r *rules) limitRemovals(removals []item) (free, held []item) {
	var more []item
	for _, i := range removals {
		if r.confirmed[i.path] || i.confirmed {
			free = append(free, i)
		} else if i.base.held && r.share < 1 {
			held = append(held, i)
		} else {
			more = append(more, i)
		}
	}
	gone := 0 // in earlier passes of the series
	if many(more) {
		gone = max(r.before-r.owned, 0)
	}
	if len(more) > minHeld && float64(gone+len(more)) > r.share*float64(gone+r.owned) {
		return free, append(held, more...)
	}
	return append(free, more...), held
}

// many reports whether removals can be part of a series. Values that expire are not: nobody removed them by mistake.
func many(removals []item) bool {
	count := 0
	for _, i := range removals {
		if !i.expires {
			count++
		}
	}
	return count > minHeld
}

// splitConfirmed returns the removals to which somebody agreed, if only by a time when the value expires, and the others.
func (r *rules) splitConfirmed(removals []item) (yes, no []item) {
	for _, i := range removals {
		if r.confirmed[i.path] || i.confirmed || i.expires {
			yes = append(yes, i)
		} else {
			no = append(no, i)
		}
	}
	return yes, no
}

// chunks cuts the writes into pieces of at least size items (the last may have fewer), never within one write of the
// store, which has at most record.MaxSlots.
func chunks(items []item, size int) iter.Seq[[]item] {
	return func(yield func([]item) bool) {
		for len(items) > 0 {
			n := min(size, len(items))
			for n < len(items) && items[n].want.version.Write == items[n-1].want.version.Write {
				n++
			}
			if !yield(items[:n]) {
				return
			}
			items = items[n:]
		}
	}
}

// action is what is to be done about a path.
type action uint8

const (
	nothing  action = iota
	write           // put the wanted content in place of whatever is there
	remove          // the mirror wrote it and it is no longer wanted
	forget          // as remove, but there is nothing of ours on disk any more
	keep            // the change stays, on whatever side it was made
	push            // put the local file into the source
	drop            // the file is gone: delete the path in the source
	conflict        // both sides have an edit
	await           // it would go, but the source may only be behind
	release         // it was found, and belongs to somebody else
	retain          // it would go, but nobody deleted it: it stays until somebody agrees
)

// decide is the policy of a mirror that pulls. What is wanted is written, over whatever has the name, unless drift says that
// local changes stay. What is not wanted is removed if and only if the mirror wrote it. A directory never counts as a file of
// the mirror.
func decide(i item, drift Drift) action {
	switch {
	case i.wanted && drift != DriftRestore && i.drifted():
		return keep
	case i.wanted:
		if i.based && i.base.version == i.want.version && i.have.kind == regular && i.have.same && i.have.attrs {
			return nothing
		}
		return write
	case !i.based:
		return nothing
	case i.ignored, i.have.kind == absent, i.have.kind == directory:
		return forget
	default:
		return remove
	}
}

// drifted reports whether somebody changed or removed the mirror's file, and nothing newer is wanted.
func (i *item) drifted() bool {
	return i.based && i.base.version == i.want.version && !(i.have.kind == regular && i.have.same)
}

// localChange reports whether somebody changed the file on this host since it was last equal to the source.
func (i *item) localChange(preserve bool) bool {
	if !i.based {
		return i.have.kind == regular
	}
	if i.have.kind != regular || !i.have.same {
		return true
	}
	return i.wanted && i.base.version == i.want.version && i.modeChanged(preserve)
}

// remoteChange reports whether the source changed since it was last equal to the file.
func (i *item) remoteChange() bool {
	if !i.wanted {
		return i.based
	}
	return !i.based || i.base.version != i.want.version
}

// decidePush is the policy of a mirror that pushes: a local change is put. What others changed in the source stays,
// unless drift says that it is undone; it is never taken over.
func decidePush(i item, drift Drift, preserve bool) action {
	switch {
	case i.have.kind == other:
		return keep // a link or a device is no content
	case i.have.kind == regular && i.localChange(preserve):
		return push
	case i.have.kind == regular: // unchanged here
		switch {
		case !i.remoteChange(), i.absence == Withdrawn: // a host that may not read the path sees no change
			return nothing
		case drift == DriftRestore:
			return push
		}
		return keep
	case !i.based:
		return nothing
	case i.remoteChange() && i.absence != Withdrawn: // somebody else wrote it since
		return forget
	}
	return drop
}

// decideBoth is the policy of a mirror that goes both ways.
func decideBoth(i item, preserve bool) action {
	local, remote := i.localChange(preserve), i.remoteChange()
	switch {
	case !local && !remote: // a mode that somebody set here stays
		return nothing
	case !local && i.wanted:
		return write
	case !local:
		return remove
	case i.have.kind == other && i.based && !remote:
		return write // a link or a device is no content: the file comes back
	case !remote && i.have.kind == regular:
		return push
	case !remote:
		return drop
	case i.have.kind == regular && i.wanted:
		return conflict
	case i.have.kind == regular:
		return push // an edit beats a removal
	case i.wanted:
		return write // here too
	}
	return forget
}

// localWins reports whether the file was edited later than the source.
func (i *item) localWins() bool {
	return i.have.wrote.After(time.UnixMilli(i.want.version.HLC.Milli()))
}
