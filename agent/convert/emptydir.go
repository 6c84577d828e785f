package convert

import (
	"bytes"
	"errors"
	"hash/maphash"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"syncagent/internal/filter"
	"syncagent/internal/record"
)

// ErrEmptyDir marks a directory without entries. That is all that an archive has of a git submodule, and all that shows of a disk which
// is not mounted.
var ErrEmptyDir = errors.New("an empty directory, as for a git submodule without its files, but the store has values below it")

// isLitter reports whether a directory with such an entry may still count as empty.
func isLitter(name string) bool { return name == ".git" || name == ".DS_Store" }

// dirContent is what an archive has shown of a directory so far. It only grows.
type dirContent uint8

const (
	notSeen    dirContent = iota
	noEntries             // but litter
	noFiles               // only directories, and what an import skips by default
	holdsFiles            // at any depth, as in Dir.hasFiles
)

// archivedDirs finds the empty directories and the submodules without files in an archive, whose members may come in any order.
type archivedDirs struct {
	seed       maphash.Seed
	contents   map[uint64]dirContent // by the hash of the name
	empty      map[string]bool       // the names of those with noEntries
	submodules []string              // that a .gitmodules lists
}

func newArchivedDirs() *archivedDirs {
	return &archivedDirs{seed: maphash.MakeSeed(), contents: map[uint64]dirContent{}, empty: map[string]bool{}}
}

func (a *archivedDirs) content(dir string) dirContent { return a.contents[maphash.String(a.seed, dir)] }

// raise notes that a directory and all above it have at least some content.
func (a *archivedDirs) raise(dir string, to dirContent) {
	for ; a.content(dir) < to; dir = path.Dir(dir) {
		a.contents[maphash.String(a.seed, dir)] = to
		delete(a.empty, dir)
	}
}

// inLitter reports whether a member is litter, or lies in it.
func inLitter(name string) bool { return slices.ContainsFunc(strings.Split(name, "/"), isLitter) }

// addDir notes a directory of the archive.
func (a *archivedDirs) addDir(name string) {
	if name == "." || len(name) > record.MaxPath || inLitter(name) {
		return
	}
	a.raise(path.Dir(name), noFiles)
	if a.content(name) == notSeen {
		a.raise(name, noEntries)
		a.empty[name] = true
	}
}

// add notes any other member of the archive. Its content can still be read afterwards.
func (a *archivedDirs) add(v *Value) error {
	switch {
	case inLitter(v.Name):
	case filter.LeftOut(path.Base(v.Name)) != "":
		a.raise(path.Dir(v.Name), noFiles)
	case v.LeftOut != nil: // a link in place of a submodule is reported once, as a link
		a.raise(v.Name, holdsFiles)
	default:
		a.raise(path.Dir(v.Name), holdsFiles)
	}
	if path.Base(v.Name) != gitModules || v.Content == nil {
		return nil
	}
	content, err := io.ReadAll(io.LimitReader(v.Content, maxGitModules))
	v.Content = io.MultiReader(bytes.NewReader(content), v.Content)
	a.submodules = append(a.submodules, submodulesIn(path.Dir(v.Name), content)...)
	return err
}

// report calls fn for each submodule without files, and each other empty directory. Call it at the end of the input.
func (a *archivedDirs) report(fn func(*Value) error) error {
	reasons := map[string]error{}
	for name := range a.empty {
		reasons[name] = ErrEmptyDir
	}
	for _, name := range a.submodules {
		switch a.content(name) {
		case notSeen:
			reasons[name] = ErrAbsentSubmodule
		case noEntries, noFiles:
			reasons[name] = ErrSubmodule
		}
	}
	for _, name := range slices.Sorted(maps.Keys(reasons)) {
		if err := fn(&Value{Name: name, File: fs.ModeIrregular, LeftOut: reasons[name]}); err != nil {
			return err
		}
	}
	return nil
}
