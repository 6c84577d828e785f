package mirror

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/rootdir"
	"syncagent/sync/mirror/internal/savepoint"
	"syncagent/sync/mirror/internal/statedir"
	"syncagent/sync/mirror/internal/tree"
)

// A StateDir is the state directory of one directory or file. Its methods let a manager of services try new settings there:
//
//  1. It stops the mirror, and calls Save.
//  2. It starts a mirror with the new settings. That keeps each file before it first changes it, tests the settings on the files that it
//     then has, and records a verdict; see settings.go.
//  3. It reads the verdict with Trial. After a refusal it stops that mirror, and calls KeepEdits, KeepRefusals, Restore and RemoveTrialDirs.
//  4. It calls DropSavepoint.
//
// Only Trial, HasFilesOnTrial and DropSavepoint may be called while a mirror runs. After a crash, the manager continues with Restore or DropSavepoint.
type StateDir string

type (
	// SettingsTrial is the record of the trial. Its fields are Verdict, Final (a refusal is not tried again), Detail (of a refusal; it
	// may name paths and repeat output) and Load (see Save).
	SettingsTrial = savepoint.Trial
	// Restored says what Restore has found. Its fields are Touched (a mirror was about to change a file), Changed (a file was not as
	// before) and Left (why some paths are not back).
	Restored = savepoint.Restored
)

// Save makes the savepoint. With load, the next mirror runs its commands once, even if its files are in place.
func (d StateDir) Save(load bool) error { return savepoint.Make(string(d), SettingsTrial{Load: load}) }

// Trial returns the record of the trial. The error is fs.ErrNotExist without a savepoint.
func (d StateDir) Trial() (SettingsTrial, error) { return savepoint.ReadTrial(string(d)) }

// DropSavepoint ends the trial. It is no error if there is none.
func (d StateDir) DropSavepoint() error { return savepoint.Remove(string(d)) }

// Restore brings files and journals back to the savepoint, apart from what KeepEdits and KeepRefusals have kept. It does nothing if there is none.
func (d StateDir) Restore() (r Restored, err error) {
	if !savepoint.Exists(string(d)) {
		return r, nil
	}
	err = d.with(func(p *savepoint.Point) error {
		r, err = p.Restore()
		return err
	})
	if err != nil {
		return r, err
	}
	return r, d.restoreRefusals()
}

// RemoveTrialDirs is called after Restore, with the state directories of all mirrors that were tried together. It removes the empty
// directories that these have made, unless a command other than a check has run since: that may have mounted one in a container. It
// returns the new directories that stay.
func RemoveTrialDirs(tried []StateDir) (stay []string, err error) {
	names := make([]string, len(tried))
	for i, d := range tried {
		names[i] = string(d)
	}
	return savepoint.RemoveDirs(names)
}

// KeepEdits is called before Restore, which would destroy what somebody has edited during the trial. With inPlace those edits stay, and
// the earlier files are set aside. Otherwise the edits are set aside. It returns the names of what is set aside.
func (d StateDir) KeepEdits(inPlace bool) (aside []string, err error) {
	written := map[string][]plan.Base{}
	err = d.eachJournal(func(_ string, j *journal.Journal) error {
		j.EachBase(func(path string, b plan.Base) { written[path] = append(written[path], b) })
		for _, f := range j.Summary().Staged {
			if b, err := f.Base(); err == nil {
				written[f.Path] = append(written[f.Path], b)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	err = d.with(func(p *savepoint.Point) error {
		if err := p.Spare(statedir.HasLosers); err != nil { // they may have no other copy
			return err
		}
		aside, err = p.KeepEdits(written, inPlace)
		return err
	})
	return aside, err
}

func (d StateDir) with(fn func(*savepoint.Point) error) error {
	p, err := savepoint.Open(string(d))
	if err != nil {
		return err
	}
	defer p.Close()
	return fn(p)
}

// journals returns the paths of the journals. There are two if a prefix has turned out to be a single value.
func (d StateDir) journals() (paths []string, err error) {
	names, err := os.ReadDir(string(d))
	for _, e := range names {
		if filepath.Ext(e.Name()) == ".journal" {
			paths = append(paths, filepath.Join(string(d), e.Name()))
		}
	}
	return paths, err
}

// eachJournal calls fn with the journals that have had a directory.
func (d StateDir) eachJournal(fn func(path string, j *journal.Journal) error) error {
	journals, err := d.journals()
	for _, path := range journals {
		j, failed := journal.Open(fsys.OS{}, path, slog.New(slog.DiscardHandler))
		if failed != nil {
			return failed
		}
		if j.Summary().Header.ID != "" {
			err = errors.Join(err, fn(path, j))
		}
		err = errors.Join(err, j.Close())
	}
	return err
}

// HasFilesOnTrial reports whether a change of values is in place that has no verdict yet, or that is being rolled back.
func (d StateDir) HasFilesOnTrial() (bool, error) {
	journals, err := d.journals()
	for _, path := range journals {
		j, err := journal.Peek(fsys.OS{}, path)
		if err != nil {
			return false, err
		}
		if len(j.Summary().Undo) > 0 {
			return true, nil
		}
	}
	return false, err
}

// HasLoaded reports whether the trial has started a command of this mirror, other than its check and its probe.
func (d StateDir) HasLoaded() (bool, error) { return savepoint.HasLoaded(string(d)) }

// Owe has the next mirror run its commands until they succeed, as after a change of all its files. Under a restart lock they wait for the
// check, unless the application may be down because of the trial.
func (d StateDir) Owe(mayBeDown bool) error {
	return d.eachJournal(func(path string, j *journal.Journal) error {
		if mayBeDown {
			if err := statedir.Of(fsys.OS{}, path).WriteFile(clearedFile, []byte(anyGrant)); err != nil {
				return err
			}
		}
		return j.Append(journal.Record{Due: journal.NewMarks(owedName, filesOf(j), j.Summary().Seq)})
	})
}

func filesOf(j *journal.Journal) (paths []string) {
	j.EachFile(func(path string) { paths = append(paths, path) })
	return paths
}

// Release makes the mirror's directory an ordinary one, so that another mirror can have it, or a directory in it. The files stay, and
// the journals are removed. It needs a savepoint, and does nothing if a mirror is running there. A mirror that shares its directory gives
// up only its file. A single file keeps a released marker, so that no mirror around it publishes it.
//
// With followed, a mirror of another prefix is about to take the directory, and removes the files; see former.go.
func (d StateDir) Release(dir string, followed bool) error {
	journals, err := d.journals()
	if err != nil {
		return err
	}
	root := savepoint.Root{Dir: dir}
	for _, path := range journals {
		j, err := journal.Peek(fsys.OS{}, path)
		if err != nil {
			return err
		}
		head := j.Summary().Header
		if file := statedir.FileOf(path, head.Dir, append(filesOf(j), filepath.Base(dir))...); file != "" {
			root = savepoint.Root{Dir: head.Dir, File: file}
		}
	}
	if isLocked(root) {
		return nil
	}
	if err := d.with(func(p *savepoint.Point) error { return p.Keep(root, nil) }); err != nil {
		return err
	}
	for _, path := range journals {
		state := statedir.Of(fsys.OS{}, path)
		if followed && root.File == "" {
			err = errors.Join(err, os.Rename(path, state.Path(state.Name(formerFile))))
		} else {
			err = errors.Join(err, state.RemoveFile(formerFile), os.Remove(path))
		}
	}
	marker := rootdir.MarkerAt(root.Dir, root.File)
	if root.File != "" || marker.OnlyFile() != "" {
		return errors.Join(err, rootdir.Release(root.Dir, root.File, marker.ID))
	}
	return errors.Join(err, RemoveMarker(root.Dir))
}

func isLocked(root savepoint.Root) bool {
	dir, err := fsys.SharedOS(root.File).OpenDir(root.Dir)
	if err != nil {
		return false
	}
	defer dir.Close() //nolint:errcheck // opened for reading
	_, err = dir.Lstat(layout.Marker)
	return err == nil && fsys.Locked(dir, layout.Marker)
}

// HasMarker reports whether a directory is the root of a mirror, which need not be running.
func HasMarker(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, layout.Marker))
	return err == nil
}

// RemoveLeftovers removes those files of a stopped mirror that goes selects, unless somebody has edited them. Goes gets the relative
// path, and whether the value has a TTL. A mirror that gets the journal later has never had these files. It needs a savepoint.
func (d StateDir) RemoveLeftovers(goes func(path string, expires bool) bool) error {
	return d.endLeftovers(goes, removeLeftover)
}

func removeLeftover(top *tree.Tree, generation, path string) error {
	if err := top.Remove(filepath.Join(generation, path)); err != nil {
		return err
	}
	if to, _ := top.Root.Readlink(layout.First(path)); to == layout.LiveLink+"/"+path { // it leads nowhere now
		return top.Remove(path)
	}
	return nil
}

// RewriteLeftover is RemoveLeftovers for a mirror of one file that must not go missing. The file gets this content instead, and keeps
// its mode, owner and extended attributes.
func (d StateDir) RewriteLeftover(content []byte) error {
	return d.endLeftovers(func(string, bool) bool { return true }, func(top *tree.Tree, generation, path string) error {
		return top.Rewrite(filepath.Join(generation, path), content)
	})
}

// leftoverEnd takes the value out of a file that nobody has edited. Generation is empty without a swap of directories.
type leftoverEnd func(top *tree.Tree, generation, path string) error

func (d StateDir) endLeftovers(goes func(path string, expires bool) bool, end leftoverEnd) error {
	return d.with(func(p *savepoint.Point) error {
		return d.eachJournal(func(journalPath string, j *journal.Journal) error {
			var paths []string
			j.EachBase(func(path string, b plan.Base) {
				if goes(path, !b.Expires.IsZero()) {
					paths = append(paths, path)
				}
			})
			if len(paths) == 0 {
				return nil
			}
			root := savepoint.Root{Dir: j.Summary().Header.Dir}
			root.File = statedir.FileOf(journalPath, root.Dir, paths[0])
			if err := p.Keep(root, paths); err != nil {
				return err
			}
			return endUnedited(j, root, paths, end)
		})
	})
}

func endUnedited(j *journal.Journal, root savepoint.Root, paths []string, end leftoverEnd) error {
	now := j.Summary()
	top, err := root.Open() // a restore knows temporary files by its mark
	if err != nil || top.Root == nil {
		return err
	}
	defer top.Close()
	var o journal.Outcome
	for _, path := range slices.Sorted(slices.Values(paths)) {
		i := plan.Item{Path: filepath.Join(now.Generation, path)}
		i.Base, i.HasBase = j.Base(path)
		if top.Observe(&i) != nil || !i.OnDisk.SameAsBase {
			continue
		}
		if err := end(top, now.Generation, path); err != nil {
			return err
		}
		o.Gone = append(o.Gone, journal.Gone{Path: path})
	}
	return errors.Join(top.Sync(), j.Append(journal.Record{Done: &o}))
}
