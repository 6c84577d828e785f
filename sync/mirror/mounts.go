package mirror

import (
	"maps"
	"slices"

	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// A mirror must not publish the effects of a mount. When a file system below the root is unmounted, its files seem to be removed, or to
// be those that it covered. A new mount hides files in the same way. Neither is an edit. So the journal has the mount points, and nothing
// below one that came or went is written or published until the files are as the mirror knew them, or an operator confirms.
//
// Each call reads the kernel's table of mounts. Files are only read below a mount point that changed.

// mountGuard follows the mount points below one root. A nil one holds nothing back.
type mountGuard struct {
	site
	now     layout.Set // at the last Compare; nil: not known
	changed layout.Set // came or went, and took files along
}

// Holds reports whether a path has to wait for its mount point.
func (g *mountGuard) Holds(path string) bool { return g != nil && g.changed.Covers(path) }

// Compare finds the mount points that came or went and took files along, and reports whether these differ from the last time. It
// records all other changes in the journal, and those below which a path is confirmed.
func (g *mountGuard) Compare(confirmed layout.Set) (differs bool, err error) {
	if g == nil {
		return false, nil
	}
	g.now = g.read()
	if g.now == nil {
		return false, nil
	}
	recorded := layout.NewSet(g.j.Summary().Mounts...)
	next, changed := maps.Clone(g.now), layout.Set{}
	for _, mount := range slices.Concat(g.j.Summary().Mounts, slices.Collect(maps.Keys(g.now))) {
		if recorded[mount] == g.now[mount] || !g.tookFiles(mount, recorded[mount], confirmed) {
			continue
		}
		changed[mount] = true
		if recorded[mount] {
			next[mount] = true
		} else {
			delete(next, mount)
		}
	}
	differs, g.changed = !maps.Equal(changed, g.changed), changed
	if maps.Equal(next, recorded) {
		return differs, nil
	}
	list := slices.AppendSeq([]string{}, maps.Keys(next))
	return differs, g.j.Append(journal.Record{Mounts: &list})
}

// read returns the mount points below the root; nil if they are not known.
func (g *mountGuard) read() layout.Set {
	mounts, err := g.disk.MountsBelow(g.o.Dir)
	if err != nil {
		return nil
	}
	return layout.NewSet(mounts...)
}

// Moved reports whether the mount points have changed since Compare.
func (g *mountGuard) Moved() bool { return g != nil && !maps.Equal(g.now, g.read()) }

// tookFiles reports whether files of the mirror are missing below a mount point, and no operator has agreed to that. After an unmount
// other content counts, too: the directory may hold copies from before the file system was added.
func (g *mountGuard) tookFiles(mount string, unmounted bool, confirmed layout.Set) bool {
	below := layout.NewSet(mount)
	for path := range confirmed {
		if below.Covers(path) {
			return false
		}
	}
	var paths []string
	g.j.EachFile(func(path string) {
		if below.Covers(path) && g.filter.Takes(path) {
			paths = append(paths, path)
		}
	})
	return slices.ContainsFunc(paths, func(path string) bool {
		i := plan.Item{Path: path}
		i.Base, i.HasBase = g.j.Base(path)
		missing := g.dir.files().Observe(&i) != nil || i.OnDisk.Kind != plan.Regular
		return missing || (unmounted && !i.OnDisk.SameAsBase)
	})
}
