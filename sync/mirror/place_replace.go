package mirror

import (
	"errors"
	"io/fs"
	"maps"
	"slices"
	"syscall"

	"syncagent/internal/test/fault"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/tree"
)

// In ModeBoth somebody may edit a file after the plan was made and before it is carried out. So a file is not overwritten:
// it is renamed, compared with what the plan rests on, and put back if it differs.

// putInPlace renames a staged file to its path.
func (pl *placer) putInPlace(f staged) error {
	var err error
	if f.item.OnDisk.Kind == plan.Directory {
		err = pl.freeName(f.item.Path)
	}
	switch {
	case err != nil:
		return err
	case pl.o.Mode != ModeBoth:
		return pl.dir.files().Move(f.temp, f.item.Path)
	case f.item.OnDisk.Kind == plan.Directory:
		err = tree.ErrChanged // what is there now was not seen yet
	default:
		err = pl.writers.during(pl.dir.files(), f.item, func() error { return pl.dir.files().ReplaceObserved(f.item, f.temp) })
	}
	if errors.Is(err, tree.ErrEditAside) {
		pl.keeper.keepAside(f.temp, f.item.Path)
	}
	if errors.Is(err, tree.ErrChanged) {
		pl.settler.wait(f.item.Path, 0) // an edit: look again
	}
	return err
}

// freeName takes away the empty directories that have the name of a file.
func (pl *placer) freeName(path string) error {
	if pl.onTrial() {
		err := pl.park(path)
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.EXDEV) { // overlayfs cannot rename a directory of an image
			return err
		}
	}
	return pl.dir.files().RemoveEmptyDirs(path)
}

// removeFile removes a file that is not wanted any more.
func (pl *placer) removeFile(i plan.Item) error {
	if i.OnDisk.Kind == plan.Absent || i.OnDisk.Kind == plan.Directory {
		return nil // it is gone already, and only its trial was missing
	}
	if pl.o.Mode != ModeBoth {
		return pl.dir.files().Remove(i.Path)
	}
	err := pl.writers.during(pl.dir.files(), i, func() error { return pl.dir.files().RemoveObserved(i) })
	if errors.Is(err, tree.ErrEditAside) {
		temp := layout.Join(layout.Parent(i.Path), layout.RemovedName(i.Path))
		pl.keeper.keepAside(temp, i.Path)
		_ = pl.dir.files().Discard(temp) // the sweep will find it
	}
	if errors.Is(err, tree.ErrChanged) {
		pl.settler.wait(i.Path, 0)
	}
	return err
}

// makeDirsOf makes the directories above paths that are missing. Unmade says why some cannot be made.
func (pl *placer) makeDirsOf(paths []string) (unmade map[string]error, err error) {
	missing, unmade := layout.Set{}, map[string]error{}
	for _, path := range paths {
		for d := layout.Parent(path); d != "."; d = layout.Parent(d) {
			if _, err := pl.dir.files().Open(d); !errors.Is(err, fs.ErrNotExist) {
				break
			}
			missing[d] = true
		}
	}
	if len(missing) == 0 {
		return nil, nil
	}
	dirs := slices.Sorted(maps.Keys(missing)) // parents first
	// The journal names them before they exist, so that we know after a crash which directories are ours.
	if err := pl.j.Append(journal.Record{Made: dirs}); err != nil {
		return nil, err
	}
	fault.Point("mirror.directories-noted")
	var fresh []string
	for _, d := range dirs {
		restored, err := pl.root.makeDir(d)
		if !restored {
			fresh = append(fresh, d)
		}
		if err != nil && unmade[layout.Parent(d)] != nil {
			err = unmade[layout.Parent(d)]
		}
		if err != nil {
			unmade[d] = err
		}
	}
	return unmade, pl.noteInherited(fresh)
}

// noteInherited records what new directories have inherited, so that a later change of their parents is not taken for one of theirs.
func (pl *placer) noteInherited(dirs []string) error {
	n := journal.Record{Inherited: map[string]string{}}
	for _, d := range dirs {
		has, err := pl.dir.files().SettingsOf(d)
		if digest := pl.dir.files().Digest(has); err == nil && digest != pl.j.Inherited(d) && pl.j.MadeDir(d) {
			n.Inherited[d] = digest
		}
	}
	if len(n.Inherited) == 0 {
		return nil
	}
	return pl.j.Append(n)
}
