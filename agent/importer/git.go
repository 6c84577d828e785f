package importer

import (
	"errors"

	"syncagent/agent/convert"
)

// A missing git submodule and a Git LFS pointer are left out like a link, so the store keeps the values that they stand for.

// leavesOutPointer reports whether a file is a Git LFS pointer that the user has not asked for. An export has only what a store had.
func (i *Importer) leavesOutPointer(v *convert.Value, content []byte) bool {
	if v.File == 0 || v.Exported || !convert.IsLFSPointer(content) {
		return false
	}
	isSource := i.collects && i.dir == "" // as in `rollout start --from FILE`
	return !isSource && !i.filter.NamesFile(v.Name)
}

// excludesSubmodule reports whether a value is a missing submodule, and a pattern such as /theme/** excludes all its files.
func (i *Importer) excludesSubmodule(v *convert.Value) bool {
	return errors.Is(v.LeftOut, convert.ErrSubmodule) && i.filter.ExcludesAllIn(v.Name)
}

// LeftOutUnfetched reports whether the import has left out a missing submodule or a pointer.
func (i *Importer) LeftOutUnfetched() bool { return i.unfetched.Count > 0 }

// gitHints returns the lines that say how to accept the submodules and pointers that were left out. Each begins with a line break.
func (i *Importer) gitHints() (hints string) {
	for _, path := range i.unfetched.First {
		hints += "\nto keep what is stored at " + path + " on purpose, add --exclude " + i.quotedPattern(path)
	}
	if i.firstPointer != "" {
		hints += "\nto store the text of a pointer on purpose, add " + i.alsoInclude([]string{i.firstPointer})
	}
	return hints
}
