package mirror

import (
	"maps"
	"slices"

	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// When a file system below the root is unmounted, its files seem to be removed, or to be those that it covered. A new mount hides
// files in the same way. Neither is an edit. So a mirror that publishes records its mount points, and nothing below one that came or
// went is written or published until the files are as the mirror knew them, or an operator confirms.

const whyMountChanged = "a file system above it was unmounted or mounted: undo that, or confirm to publish the directory as it is"

// compareMounts sets s.changedMounts to the mount points that came or went and took files along. It records all other changes.
func (s *session) compareMounts(confirmed layout.Set) error {
	s.mounts = s.readMounts()
	if s.mounts == nil {
		return nil
	}
	recorded := layout.NewSet(s.j.Summary().Mounts...)
	next, changed := maps.Clone(s.mounts), layout.Set{}
	for _, mount := range slices.Concat(s.j.Summary().Mounts, slices.Collect(maps.Keys(s.mounts))) {
		if recorded[mount] == s.mounts[mount] || !s.tookFiles(mount, recorded[mount], confirmed) {
			continue
		}
		changed[mount] = true
		if recorded[mount] {
			next[mount] = true
		} else {
			delete(next, mount)
		}
	}
	if !maps.Equal(changed, s.changedMounts) {
		s.changedMounts = changed
		s.markAll()
	}
	if maps.Equal(next, recorded) {
		return nil
	}
	list := slices.AppendSeq([]string{}, maps.Keys(next))
	return s.j.Append(journal.Record{Mounts: &list})
}

// readMounts returns the mount points below the root; nil if they are not known, or do not matter.
func (s *session) readMounts() layout.Set {
	if s.m.sink == nil {
		return nil
	}
	mounts, err := s.m.disk.MountsBelow(s.m.o.Dir)
	if err != nil {
		return nil
	}
	return layout.NewSet(mounts...)
}

// mountsMoved reports whether the mount points have changed since the pass began.
func (s *session) mountsMoved() bool { return !maps.Equal(s.mounts, s.readMounts()) }

// tookFiles reports whether files of the mirror are missing below a mount point, and no operator has agreed to that. After an unmount
// other content counts, too: the directory may hold copies from before the file system was added.
func (s *session) tookFiles(mount string, unmounted bool, confirmed layout.Set) bool {
	below := layout.NewSet(mount)
	for path := range confirmed {
		if below.Covers(path) {
			return false
		}
	}
	var paths []string
	s.j.EachFile(func(path string) {
		if below.Covers(path) && s.m.filter.Takes(path) {
			paths = append(paths, path)
		}
	})
	return slices.ContainsFunc(paths, func(path string) bool {
		i := plan.Item{Path: path}
		i.Base, i.HasBase = s.j.Base(path)
		return s.tree.Observe(&i) != nil || i.OnDisk.Kind != plan.Regular || unmounted && !i.OnDisk.SameAsBase
	})
}
