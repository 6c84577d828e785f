package mirror

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/desired"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
)

// On a file system that ignores case, server.pem and Server.pem are one file. Removing one of these paths would remove the file of the
// other, and a mirror that publishes would then delete that in the source. So one path of such a group owns the file, and the mirror
// ignores the others, its twins.

// twinFinder finds the twins of one pass. It reads the disk only for paths that differ in nothing but case.
type twinFinder struct {
	site
	listed map[string]layout.Set // the names in directories, each read once
}

// merge returns the twins among the dirty paths, after it has marked all paths that differ from one of these only in case.
// The base of a twin passes to the owner, so that the file does not look like a local edit there.
func (t *twinFinder) merge() (twins layout.Set, err error) {
	twins, t.listed = layout.Set{}, map[string]layout.Set{}
	for _, group := range t.caseGroups() {
		for _, path := range group {
			t.todo.mark(path)
		}
		if !t.isOneFile(group) {
			continue
		}
		slices.SortFunc(group, t.byClaim)
		for _, twin := range group[1:] {
			twins[twin] = true
			if err := t.passBase(twin, group[0]); err != nil {
				return nil, err
			}
		}
	}
	return twins, nil
}

// caseGroups returns the groups of dirty or desired paths that differ only in case, and of which at least one is dirty.
func (t *twinFinder) caseGroups() (groups [][]string) {
	dirty := desired.Spellings{}
	for path := range t.todo.marked() {
		dirty.Add(path)
		if t.desired.Spellings[path] != nil && dirty[path] == nil {
			dirty[path] = layout.Set{}
		}
	}
	for lower, group := range dirty {
		maps.Copy(group, t.desired.Spellings[lower])
		if t.todo.isMarked(lower) || t.isDesired(lower) {
			group[lower] = true
		}
		if len(group) > 1 {
			groups = append(groups, slices.Collect(maps.Keys(group)))
		}
	}
	return groups
}

func (t *twinFinder) isDesired(path string) bool {
	_, ok := t.desired.At(path)
	return ok
}

// isOneFile reports whether the paths of a group name one file. Inode numbers cannot tell: hard links share them, and some file systems
// make up one for each name. If none of the paths exists yet, the marker shows whether the file system ignores case.
func (t *twinFinder) isOneFile(group []string) bool {
	var found []string
	for _, path := range group {
		if _, err := t.dir.files().Lstat(path); err == nil {
			found = append(found, path)
		}
	}
	if len(found) == 0 {
		_, err := t.dir.top.Lstat(strings.ToUpper(layout.Marker))
		return err == nil
	}
	return len(found) == len(group) && slices.ContainsFunc(found, t.isAlias)
}

// byClaim sorts the owner of a file first: a desired path, then the one that was written last, then the name that is on disk.
func (t *twinFinder) byClaim(a, b string) int {
	claim := func(path string) (rank int, written record.Version) {
		base, hasBase := t.j.Base(path)
		for _, holds := range []bool{t.isDesired(path), hasBase, hasBase || !t.isAlias(path)} {
			rank <<= 1
			if holds {
				rank++
			}
		}
		return rank, base.Version
	}
	rankA, writtenA := claim(a)
	rankB, writtenB := claim(b)
	return cmp.Or(rankB-rankA, writtenB.Compare(writtenA), strings.Compare(a, b))
}

// passBase takes the base from a twin, and gives it to the owner of the file if that has none.
func (t *twinFinder) passBase(twin, owner string) error {
	base, hasBase := t.j.Base(twin)
	if !hasBase {
		return nil
	}
	n := journal.Record{Done: &journal.Outcome{Gone: []journal.Gone{{Path: twin}}}}
	if _, hasOwn := t.j.Base(owner); !hasOwn {
		n.Base = []journal.File{journal.NewFile(owner, "", base)}
	}
	return t.j.Append(n)
}

// isAlias reports whether a part of a path is not spelled as its directory lists it.
func (t *twinFinder) isAlias(path string) bool {
	for ; path != "."; path = layout.Parent(path) {
		dir := layout.Parent(path)
		if t.listed[dir] == nil {
			t.listed[dir] = layout.Set{}
			entries, _ := t.dir.files().Entries(dir) // without them the paths count as one, which removes nothing
			for _, e := range entries {
				t.listed[dir][e.Name()] = true
			}
		}
		if !t.listed[dir][layout.Name(path)] {
			return true
		}
	}
	return false
}
