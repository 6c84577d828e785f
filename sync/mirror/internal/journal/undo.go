package journal

import (
	"iter"
	"slices"

	"syncagent/sync/mirror/internal/plan"
)

// Undos returns the bases of paths, to be recorded before a change that may be rolled back.
func (j *Journal) Undos(paths []string) []Undo {
	trial := make([]Undo, len(paths))
	for n, path := range paths {
		trial[n].Path = path
		if b, ok := j.Base(path); ok {
			old := NewFile(path, "", b)
			trial[n].Old = &old
		}
	}
	return trial
}

// oldFiles returns the files that a rollback puts back.
func oldFiles(trial []Undo) (files []File) {
	for _, u := range trial {
		if u.Old != nil {
			files = append(files, *u.Old)
		}
	}
	return files
}

// BaseAfter returns the base of a path after its rollback; false if it has none. Left says that its file is not back.
func (j *Journal) BaseAfter(t Undo, left bool) (b plan.Base, based bool, err error) {
	if t.Old != nil {
		b, err = t.Old.Base()
	}
	now, written := j.Base(t.Path)
	if now.Kept.Lost { // the file that comes back may be a copy, which lacks the owner too
		b.Kept = now.Kept
	}
	if !left || t.Old == nil && !written {
		return b, t.Old != nil, err
	}
	if written {
		b.Hash, b.Size, b.Mode, b.Forced = now.Hash, now.Size, now.Mode, now.Forced
		b.Kept = now.Kept
	}
	b.Left = new(now.Written())
	return b, true, err
}

// Left returns those of the paths that a rollback could not put back, sorted.
func (j *Journal) Left(paths iter.Seq[string]) []string {
	return slices.DeleteFunc(slices.Sorted(paths), func(path string) bool {
		b, _ := j.Base(path)
		return b.Left == nil
	})
}
