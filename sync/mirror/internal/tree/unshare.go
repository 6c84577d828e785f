package tree

import (
	"errors"
	"io/fs"
	"strings"
	"syscall"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
)

const (
	// FewShared is the number of files that UnshareFew copies at most. Commands wait for these copies, and for their syncs.
	FewShared = 4
	// maxUnsharedSize is the size of the largest file that is copied. It covers cron jobs.
	maxUnsharedSize = 64 << 10
)

// UnshareFew replaces the small files below dir that have other names by copies. If they are many, it only reports that.
func (t *Tree) UnshareFew(dir string, durable bool) (many bool, err error) {
	shared, err := t.shared(dir, func(found int) bool { return found < FewShared })
	if errors.Is(err, fs.SkipAll) {
		return true, nil
	}
	defer t.CloseDirs()
	for _, path := range shared {
		err = errors.Join(err, t.unshare(path, t.Root, durable))
	}
	return false, err
}

// UnshareGenerations ends the hard links of all generations in up but the live one, while idle returns true. Their names there begin
// with start.
func UnshareGenerations(up fsys.Dir, start, live string, durable bool, idle func() bool) error {
	entries, err := up.Entries()
	t := Of(up)
	defer t.CloseDirs()
	for _, e := range entries {
		dir, own := strings.CutPrefix(e.Name(), start)
		if !own || !layout.IsGeneration(dir) || dir == live {
			continue
		}
		shared, failed := t.shared(e.Name(), func(int) bool { return idle() })
		if errors.Is(failed, fs.SkipAll) {
			break
		}
		err = errors.Join(err, failed)
		if len(shared) > 0 {
			// The scratch directory is named like a generation, so that it goes with them after a crash.
			err = errors.Join(err, t.unshareAll(shared, start+layout.NewGeneration(), durable, idle))
		}
	}
	return err
}

// unshareAll replaces files by copies while idle returns true. It makes them in a private directory, which it removes again.
func (t *Tree) unshareAll(paths []string, scratchName string, durable bool, idle func() bool) (err error) {
	if err := t.Root.Mkdir(scratchName, 0o700); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, t.Root.RemoveAll(scratchName)) }()
	scratch, err := OpenDir(t.Root, scratchName)
	if err != nil {
		return err
	}
	defer scratch.Close() //nolint:errcheck // opened for reading
	for _, path := range paths {
		if !idle() {
			break
		}
		if failed := t.unshare(path, scratch, durable); err == nil { // one error stands for thousands
			err = failed
		}
	}
	return err
}

// shared returns the small files below dir that have other names: cron runs no job of such a file. It asks goOn before each file, with
// the number that it has found. If that says no, it returns none, and fs.SkipAll.
func (t *Tree) shared(dir string, goOn func(found int) bool) (shared []string, err error) {
	defer t.CloseDirs()
	err = t.Walk(dir, func(path string) error {
		if !goOn(len(shared)) {
			shared = nil
			return fs.SkipAll
		}
		info, gone := t.Lstat(path)
		if gone == nil && info.Mode().IsRegular() && info.Size() <= maxUnsharedSize && info.Sys().(*syscall.Stat_t).Nlink > 1 {
			shared = append(shared, path)
		}
		return nil
	})
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return shared, err
}

// unshare replaces a file by a copy. It makes the copy in scratch, as somebody may be listing the file's directory. Durable syncs it.
func (t *Tree) unshare(path string, scratch fsys.Dir, durable bool) error {
	temp := layout.TempName()
	if err := t.CopyTo(path, scratch, temp, durable); err != nil {
		return err
	}
	dir, err := t.Open(layout.Parent(path))
	if err == nil {
		err = scratch.Rename(temp, dir, layout.Name(path))
	}
	if err != nil {
		return errors.Join(err, scratch.Remove(temp))
	}
	return nil
}
