package mirror

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"syncagent/internal/atomicfile"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/statedir"
)

// The files of a released directory stay, and the application may still load them. The next mirror does not own them, but names them in
// a note until they are gone or its own. It finds their paths beside its journal.

const (
	inheritedFile = ".inherited"
	inheritedEnd  = "\x00" // between two paths
)

// inherited has the files that earlier mirrors have left in the directory.
type inherited struct {
	file  string
	paths []string // sorted; some may be gone
}

func readInherited(journalPath string) *inherited {
	state := statedir.Of(fsys.OS{}, journalPath)
	all := &inherited{file: state.Path(state.Name(inheritedFile))}
	text, _ := os.ReadFile(all.file) // most mirrors have none, and only a note depends on it
	if len(text) > 0 {
		all.paths = strings.Split(string(text), inheritedEnd)
	}
	return all
}

// add records more files.
func (all *inherited) add(paths []string) error {
	all.paths = slices.Compact(slices.Sorted(slices.Values(slices.Concat(all.paths, paths))))
	return all.save()
}

func (all *inherited) save() error {
	return atomicfile.Write(all.file, []byte(strings.Join(all.paths, inheritedEnd)), 0o600)
}

// first returns up to n files that are left, and forgets those before them that are not.
func (all *inherited) first(n int, isLeft func(path string) bool) (left []string) {
	rest := all.paths
	for ; len(rest) > 0 && len(left) < n; rest = rest[1:] {
		if isLeft(rest[0]) {
			left = append(left, rest[0])
		}
	}
	if len(left)+len(rest) < len(all.paths) {
		all.paths = slices.Concat(left, rest)
		_ = all.save() // otherwise the next session looks for them again
	}
	return left
}

// inheritedNotes returns the note about these files, if any is left.
func (s *session) inheritedNotes() []string {
	if s.inherited == nil {
		return nil
	}
	left := s.inherited.first(namedInNote+1, func(path string) bool {
		if _, own := s.j.Base(path); own {
			return false
		}
		_, err := os.Lstat(filepath.Join(s.o.Dir, path))
		return err == nil || errors.Is(err, fs.ErrPermission)
	})
	if len(left) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("files of an earlier prefix are still here: %s: remove them unless the application needs them", nameSome(left))}
}
