package mirror

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/tree"
)

// On a file system that ignores case, server.pem and Server.pem are one file. Removing one of these paths would remove the file of the
// other, and a mirror that publishes would then delete that in the source. So one path of such a group owns the file, and the others,
// its twins, are ignored.

const whyTwin = "another path differs only in case, and the file system has one file for both: rename one of them"

// spellings maps a path in lower case to the other spellings that are in use. Paths in lower case take no memory.
type spellings map[string]layout.Set

func (s spellings) add(path string) {
	lower := strings.ToLower(path)
	if lower == path {
		return
	}
	if s[lower] == nil {
		s[lower] = layout.Set{}
	}
	s[lower][path] = true
}

func (s spellings) remove(path string) {
	lower := strings.ToLower(path)
	delete(s[lower], path)
	if len(s[lower]) == 0 {
		delete(s, lower)
	}
}

// mergeTwins returns the twins among the dirty paths, after it has marked all paths that differ from one of these only in case.
// The base of a twin passes to the owner, so that the file does not look like a local edit there.
func (s *session) mergeTwins() (twins layout.Set, err error) {
	twins = layout.Set{}
	listed := listings{s.tree, map[string]layout.Set{}}
	for _, group := range s.caseGroups() {
		for _, path := range group {
			s.mark(path)
		}
		if !s.isOneFile(group, listed) {
			continue
		}
		slices.SortFunc(group, func(a, b string) int { return s.byClaim(a, b, listed) })
		for _, twin := range group[1:] {
			twins[twin] = true
			if err := s.passBase(twin, group[0]); err != nil {
				return nil, err
			}
		}
	}
	return twins, nil
}

// caseGroups returns the groups of dirty or desired paths that differ only in case, and of which at least one is dirty.
func (s *session) caseGroups() (groups [][]string) {
	dirty := spellings{}
	for path := range s.dirty {
		dirty.add(path)
		if s.desired.spellings[path] != nil && dirty[path] == nil {
			dirty[path] = layout.Set{}
		}
	}
	for lower, group := range dirty {
		maps.Copy(group, s.desired.spellings[lower])
		if _, marked := s.dirty[lower]; marked || s.desired.has(lower) {
			group[lower] = true
		}
		if len(group) > 1 {
			groups = append(groups, slices.Collect(maps.Keys(group)))
		}
	}
	return groups
}

// isOneFile reports whether the paths of a group name one file. Inode numbers cannot tell: hard links share them, and some file systems
// make up one for each name. If none of the paths exists yet, the marker shows whether the file system ignores case.
func (s *session) isOneFile(group []string, listed listings) bool {
	var found []string
	for _, path := range group {
		if _, err := s.tree.Lstat(path); err == nil {
			found = append(found, path)
		}
	}
	if len(found) == 0 {
		_, err := s.top.Lstat(strings.ToUpper(layout.Marker))
		return err == nil
	}
	return len(found) == len(group) && slices.ContainsFunc(found, listed.isAlias)
}

// byClaim sorts the owner of a file first: a desired path, then the one that was written last, then the name that is on disk.
func (s *session) byClaim(a, b string, listed listings) int {
	claim := func(path string) (rank int, written record.Version) {
		base, hasBase := s.j.Base(path)
		_, desired := s.desired.at(path)
		for _, holds := range []bool{desired, hasBase, hasBase || !listed.isAlias(path)} {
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
func (s *session) passBase(twin, owner string) error {
	base, hasBase := s.j.Base(twin)
	if !hasBase {
		return nil
	}
	n := journal.Record{Done: &journal.Outcome{Gone: []journal.Gone{{Path: twin}}}}
	if _, hasOwn := s.j.Base(owner); !hasOwn {
		n.Base = []journal.File{journal.NewFile(owner, "", base)}
	}
	return s.j.Append(n)
}

// listings has the names in directories, each read once.
type listings struct {
	tree  *tree.Tree
	names map[string]layout.Set
}

// isAlias reports whether a part of a path is not spelled as its directory lists it.
func (l listings) isAlias(path string) bool {
	for ; path != "."; path = layout.Parent(path) {
		dir := layout.Parent(path)
		if l.names[dir] == nil {
			l.names[dir] = layout.Set{}
			entries, _ := l.tree.Entries(dir) // without them the paths count as one, which removes nothing
			for _, e := range entries {
				l.names[dir][e.Name()] = true
			}
		}
		if !l.names[dir][layout.Name(path)] {
			return true
		}
	}
	return false
}
