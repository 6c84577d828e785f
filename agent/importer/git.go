package importer

import (
	"errors"

	"syncagent/agent/convert"
)

// A missing git submodule and a Git LFS pointer are left out like a link, so the store keeps the values that they stand for.

// isPointer reports whether a file holds a Git LFS pointer in place of its content. A file of an export is what the store had.
func isPointer(v *convert.Value, content []byte) bool {
	return v.File != 0 && !v.Exported && convert.IsLFSPointer(content)
}

// excludesSubmodule reports whether a value is a missing submodule, and a pattern such as /theme/** excludes all its files.
func (i *Importer) excludesSubmodule(v *convert.Value) bool {
	return errors.Is(v.LeftOut, convert.ErrSubmodule) && i.filter.ExcludesAllIn(v.Name)
}

// LeftOutUnfetched reports whether the import has left out a missing submodule or a pointer.
func (i *Importer) LeftOutUnfetched() bool { return i.unfetched.Count > 0 }

// gitHints returns the lines that say how to do without the submodules and pointers that were left out. Each begins with a line break.
func (i *Importer) gitHints() (hints string) {
	for _, path := range i.unfetched.First {
		hints += "\nto keep what is stored at " + path + " on purpose, add --exclude " + i.quotedPattern(path)
	}
	return hints
}
