package mirror

import (
	"errors"
	"maps"
	"slices"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
)

// The mode, owner and lists of a directory may be all that lets the application in, and keeps others out. So if a file on trial needs
// the name of a directory that a rollback could not make again, that is parked; see tree.Tree.Park. The journal has each hidden name as a
// directory of the mirror, and keeps the real name until dropParked.

// onTrial reports whether the files that move now may have to go back.
func (pl *placer) onTrial() bool { return len(pl.j.Summary().Undo) > 0 }

func (pl *placer) park(dir string) error {
	if err := pl.j.Append(journal.Record{Made: []string{layout.Parked(dir)}}); err != nil {
		return err
	}
	return pl.dir.files().Park(dir)
}

// unpark brings back the directories that were parked at or above some paths. It returns only errors that concern all paths.
func (pl *placer) unpark(paths []string) error {
	parked := layout.Set{}
	for _, path := range paths {
		for d := path; d != "."; d = layout.Parent(d) {
			if pl.j.MadeDir(layout.Parked(d)) {
				parked[d] = true
			}
		}
	}
	for _, d := range slices.Sorted(maps.Keys(parked)) { // parents first
		err := pl.dir.files().Unpark(d)
		if fsys.AffectsAll(err) {
			return err
		}
		if err != nil {
			pl.o.Log.Warn("a directory cannot be put back with its mode and owner", "dir", pl.o.Dir, "path", d, "error", err)
		}
	}
	return nil
}

// dropParked removes the parked directories. Nothing may be on trial.
func (pl *placer) dropParked() error {
	made := pl.j.Dirs()
	var o journal.Outcome
	for d := range made {
		if !layout.IsParked(layout.Name(d)) {
			continue
		}
		err := pl.dir.top.RemoveParked(d)
		if fsys.AffectsAll(err) {
			return err
		}
		if err != nil {
			pl.o.Log.Warn("an empty directory cannot be removed", "dir", pl.o.Dir, "path", d, "error", err)
		}
		o.Unmade = append(o.Unmade, d)
	}
	if len(o.Unmade) == 0 {
		return nil
	}
	for d := range made {
		if made[layout.Parked(d)] && !pl.hasDir(d) {
			o.Unmade = append(o.Unmade, d)
		}
	}
	return pl.recordUnmade(o)
}

// withoutDirs calls fn while those of some directories that are empty are gone.
func (pl *placer) withoutDirs(dirs []string, fn func()) (err error) {
	saved := pl.settingsOf(dirs)
	var gone []string
	for _, d := range childrenFirst(dirs) {
		if removed, _ := pl.dir.files().RemoveDir(d); removed { // its real removal reports the errors
			gone = append(gone, d)
		}
	}
	fn()
	for _, d := range slices.Backward(gone) {
		err = errors.Join(err, pl.dir.files().MakeDir(d))
	}
	return errors.Join(err, pl.restoreSettings(saved))
}
