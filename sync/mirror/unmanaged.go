package mirror

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/rootdir"
	"syncagent/sync/mirror/internal/tree"
)

// A mirror that pulls removes only its own files. An unmanaged file, from an image or an earlier tool, stays even if its value is deleted.
// It may be the key of somebody who has left, so nobody may be told that it is gone.

// withUnmanaged completes the progress of a path of which the journal has no version.
func (m *Mirror) withUnmanaged(j *journal.Journal, rel string, p Progress) Progress {
	leavesIt := m.o.Mode == ModePull || m.board.heldRemovals()[rel] // else it is an edit
	if !leavesIt || !m.hasFile(j, rel) || m.belongsToAnother(rel) || m.isSecondName(j, rel) {
		return p
	}
	if rendered, _ := Rendered(filepath.Join(m.o.Dir, rel)); rendered { // a template has ended, and has left its own text
		return p
	}
	// The mirror may have written it just now. A file is first staged and then has a base, so this order cannot miss both.
	arrives := slices.ContainsFunc(j.Summary().Staged, func(f journal.File) bool { return f.Path == rel })
	if b, _ := j.Base(rel); arrives || !b.Version.IsZero() {
		p.Missing = true
	} else {
		p.Unmanaged = true
	}
	return p
}

// hasFile reports whether anything but a directory may be at a path.
func (m *Mirror) hasFile(j *journal.Journal, rel string) bool {
	info, err := m.disk.Lstat(filepath.Join(m.o.Dir, j.Summary().Generation, rel))
	if err != nil && m.o.swaps() { // files of others are in the root
		info, err = m.disk.Lstat(filepath.Join(m.o.Dir, rel))
	}
	return err == nil && !info.IsDir() || errors.Is(err, fs.ErrPermission)
}

// belongsToAnother reports whether a file is that of a template, or of a mirror below this one. The mirror of the same single value does
// not count: it may have run only once, and then nobody else would say that the file of a deleted value is still there.
func (m *Mirror) belongsToAnother(rel string) bool {
	if m.o.File != "" {
		return false
	}
	claims := func(dir, file string) bool {
		_, err := m.disk.Lstat(filepath.Join(m.o.Dir, dir, fsys.MarkerOf(file)))
		if err != nil {
			return false
		}
		marker := rootdir.MarkerAt(filepath.Join(m.o.Dir, dir), file)
		sameValue := marker.Value && record.Join(marker.Prefix, file) == m.o.absolute(rel)
		return !marker.Released && !sameValue
	}
	for dir := layout.Parent(rel); dir != "."; dir = layout.Parent(dir) {
		if claims(dir, "") {
			return true
		}
	}
	return claims(layout.Parent(rel), layout.Name(rel))
}

// isSecondName reports whether the file system ignores case, and shows the file of another value at a path; see twins.go.
func (m *Mirror) isSecondName(j *journal.Journal, rel string) (twin bool) {
	upper, err := m.disk.Lstat(filepath.Join(m.o.Dir, strings.ToUpper(rel)))
	lower, failed := m.disk.Lstat(filepath.Join(m.o.Dir, strings.ToLower(rel)))
	if err == nil && failed == nil && fsys.SameFile(upper, lower) {
		j.EachFile(func(path string) { twin = twin || path != rel && strings.EqualFold(path, rel) })
	}
	return twin
}

// walkSelected calls visit for each entry at or below a directory that is no directory itself, and no internal file of a mirror. It leaves
// out the subdirectories that the patterns exclude, that enters refuses, or that it cannot read.
func (m *Mirror) walkSelected(in *tree.Tree, dir string, enters func(dir string) bool, visit func(rel string, e fs.DirEntry)) {
	entries, _ := in.Entries(dir)
	for _, e := range entries {
		rel := layout.Join(dir, e.Name())
		switch {
		case strings.HasPrefix(e.Name(), layout.OwnPrefix):
		case !e.IsDir():
			visit(rel, e)
		case enters(rel) && !m.filter.SkipsDir(rel):
			m.walkSelected(in, rel, enters, visit)
		}
	}
}

func everyDir(string) bool { return true }

// unmanagedAfter returns the files that are unmanaged after the steps of a preview, sorted.
func (m *Mirror) unmanagedAfter(s *session, steps []Step) (files []string) {
	named := layout.Set{}
	for _, step := range steps {
		named[step.Path] = true
	}
	visit := func(rel string, e fs.DirEntry) {
		_, desired := s.desired.At(rel)
		switch {
		case desired, named[m.o.absolute(rel)], !m.filter.Takes(rel):
		case layout.Parent(rel) == "." && !e.Type().IsRegular() && s.dir.isLink(rel), m.belongsToAnother(rel):
		default:
			files = append(files, filepath.Join(m.o.Dir, rel))
		}
	}
	m.walkSelected(s.dir.top, ".", everyDir, visit)
	if s.dir.hasLive() {
		m.walkSelected(s.dir.files(), ".", everyDir, visit)
	}
	slices.Sort(files)
	return slices.Compact(files)
}
