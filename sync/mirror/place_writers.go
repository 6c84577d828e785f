package mirror

import (
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"syncagent/internal/sys/writing"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/statedir"
	"syncagent/sync/mirror/internal/tree"
)

// A program that has a file open keeps writing to the old one after the mirror has replaced or removed it, and no host gets those writes.
// An incoming change must not wait for that program, which may be a daemon that needs the change. So in ModeBoth the mirror names the
// file. It keeps the old file open for reading, and so can ask the kernel when the last writer is gone.

const (
	writersFile = ".writers" // has the paths of the old files by their IDs
	maxOldFiles = 100        // that are kept open; further ones are only logged
)

// oldFile is a file that has lost its path while it was open for writing.
type oldFile struct {
	path string
	file *os.File
}

// staleWriters has these files for as long as Run or Once lasts. A nil one has none.
type staleWriters struct {
	dir   string
	state statedir.State
	log   *slog.Logger

	files map[writing.ID]oldFile
	saved map[string]string // the content of writersFile
}

// findStaleWriters returns the old files of the last run whose writers it can still find.
func (m *Mirror) findStaleWriters() *staleWriters {
	if m.o.Mode != ModeBoth {
		return nil
	}
	w := &staleWriters{dir: m.o.Dir, state: m.state(), log: m.o.Log, files: map[writing.ID]oldFile{}}
	w.saved = recall[string](w.state, writersFile)
	if len(w.saved) == 0 {
		return w
	}
	for id, f := range writing.OpenDeleted(func(id writing.ID) bool { return w.saved[string(id)] != "" }) {
		w.files[id] = oldFile{w.saved[string(id)], f}
	}
	return w
}

func (w *staleWriters) close() {
	if w == nil {
		return
	}
	w.save()
	for _, old := range w.files {
		_ = old.file.Close() // opened for reading
	}
}

// during runs the replacement or removal of an item's file. It asks for a writer afterwards, when no program can open the file any more.
func (w *staleWriters) during(files *tree.Tree, i plan.Item, change func() error) error {
	if w == nil || i.OnDisk.Kind != plan.Regular {
		return change()
	}
	f := openLocal(files, i.Path)
	if f == nil {
		return change()
	}
	err := change()
	if err != nil || !w.keep(oldFile{i.Path, f}) {
		_ = f.Close() // opened for reading
	}
	return err
}

// openLocal opens a file of a local disk, and returns nil for any other. Those must not be open during their change, because SMB
// refuses to replace an open file. Their writers are not reported anyway.
func openLocal(files *tree.Tree, path string) *os.File {
	f, err := files.OpenFile(path)
	if err != nil {
		return nil
	}
	if local, ok := f.(*os.File); ok && writing.IsLocal(local) {
		return local
	}
	_ = f.Close() // opened for reading
	return nil
}

// keep takes over an old file if it has a writer, and reports whether it did.
func (w *staleWriters) keep(old oldFile) bool {
	if !old.hasWriter() {
		return false
	}
	w.log.Warn("a file was replaced or removed while a program had it open for writing: restart the program", "dir", w.dir, "path", old.path)
	info, err := old.file.Stat()
	if err != nil {
		return false
	}
	_, known := w.files[writing.IDOf(info)]
	if known || len(w.files) == maxOldFiles {
		return false
	}
	w.files[writing.IDOf(info)] = old
	return true
}

func (old oldFile) hasWriter() bool {
	open, known := writing.ByLease(old.file)
	return open && known
}

// dropEnded forgets the files that have no writer any more, or that a rollback has put back. It reports whether there were any.
func (w *staleWriters) dropEnded() (some bool) {
	if w == nil {
		return false
	}
	for id, old := range w.files {
		info, err := os.Lstat(filepath.Join(w.dir, old.path))
		isBack := err == nil && writing.IDOf(info) == id
		if isBack || !old.hasWriter() {
			_ = old.file.Close() // opened for reading
			delete(w.files, id)
			some = true
		}
	}
	return some
}

// save records the files for the next run.
func (w *staleWriters) save() {
	paths := map[string]string{}
	for id, old := range w.files {
		paths[string(id)] = old.path
	}
	if !maps.Equal(paths, w.saved) {
		w.saved = paths
		remember(w.state, writersFile, paths)
	}
}

// notes brings the files up to date, and names them.
func (w *staleWriters) notes() []string {
	if w == nil {
		return nil
	}
	w.dropEnded()
	w.save()
	if len(w.saved) == 0 {
		return nil
	}
	paths := slices.Compact(slices.Sorted(maps.Values(w.saved)))
	return []string{fmt.Sprintf("a program still has a replaced or removed file open, and what it writes there is not published: %s; restart the program",
		nameSome(paths))}
}
