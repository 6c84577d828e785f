package importer

import (
	"errors"

	"syncagent/agent/convert"
	"syncagent/internal/record"
)

// A missing git submodule and a Git LFS pointer are left out like a link, so the store keeps the values that they stand for.

// isPointer reports whether a file holds a Git LFS pointer in place of its content. Files of an export never count,
// because the store really had that text.
func isPointer(v *convert.Value, content []byte) bool {
	return v.File != 0 && !v.Exported && convert.IsLFSPointer(content)
}

// takeSubmodule leaves out a missing submodule, unless the import would select none of its files. One whose directory does not even
// exist is unseen: it counts only if --delete would remove a value there.
func (i *Importer) takeSubmodule(v *convert.Value) error {
	switch {
	case i.filter.SkipsDir(v.Name), i.filter.ExcludesAllIn(v.Name), i.filter.LeavesOut(v.Name, true), i.own.Skips("/" + v.Name):
		return nil
	case errors.Is(v.LeftOut, convert.ErrAbsentSubmodule):
		i.noteUnseen(v)
		return nil
	}
	return i.skip(record.Join(i.prefix, v.Name), v.Name, v.LeftOut)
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
