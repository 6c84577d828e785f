package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"syncagent/crdtstore/fault"
	"syncagent/sync/trigger"
)

// A change on trial may have to be rolled back. The journal names its paths before any of them is live, says when all of them
// are, and when they are to be rolled back. Options.Trial decides only about a change that is live as a whole. If a crash came
// before that, or during a rollback, the change is rolled back without a trial, and the next pass applies it again.

// What it replaces lies beside the journal meanwhile, where no command finds it below the mirror's directory.

// trial tries changes with Options.Trial, and takes them back.
type trial struct {
	*session
	kept *tree // of what a change on trial replaced, while that is open
}

// openKept opens the directory of what a change on trial replaced, as s.kept. Up to a336e89 that was in the root.
func (s *trial) openKept() error {
	dir, err := openDir(s.root.r, prevDir)
	if errors.Is(err, fs.ErrNotExist) {
		err = s.m.besideJournal(func(state folder) error {
			dir, err = state.Folder(s.m.stateName(prevDir))
			return err
		})
	}
	if errors.Is(err, fs.ErrNotExist) { // somebody took it away: what is at the paths stays
		dir, err = nil, nil
	}
	s.kept = newTree(dir, -1, -1, map[string]fingerprint{})
	return err
}

// clearKept removes what a change on trial replaced.
func (s *trial) clearKept() error {
	return errors.Join(s.top.clearDir(prevDir), s.m.besideJournal(func(state folder) error {
		if _, err := state.Lstat(s.m.stateName(prevDir)); errors.Is(err, fs.ErrNotExist) {
			return nil // to remove it would be an error on a read-only disk
		}
		return state.RemoveAll(s.m.stateName(prevDir))
	}))
}

// keepOld keeps everything that the change replaces or removes, and records in the journal that the change is on trial. A path
// whose old file cannot be kept fails.
func (s *trial) keepOld(p plan, files []staged) error {
	if len(s.m.o.Trial) == 0 {
		return nil
	}
	if err := s.clearKept(); err != nil {
		return err
	}
	dir, err := s.m.makeBeside(s.m.stateName(prevDir))
	if err != nil {
		return err
	}
	s.kept = newTree(dir, -1, -1, map[string]fingerprint{})
	defer s.kept.close()
	var paths []string
	for _, i := range slices.Concat(p.clear, p.remove) {
		paths = append(paths, i.path)
	}
	for _, f := range files {
		if f.temp != "" {
			paths = append(paths, f.item.path)
		}
	}
	trial, failed := s.j.tried(paths), false
	for n, path := range paths {
		trial[n].Kept, err = s.keepFile(path)
		if err == nil {
			continue
		}
		failed = true
		if general := s.fail(path, err); general != nil {
			return general
		}
	}
	if len(trial) == 0 || failed {
		return nil
	}
	if err := s.kept.sync(); err != nil {
		return err
	}
	fault.Point("mirror.old-kept")
	return s.j.append(line{Trial: trial})
}

// keepFile keeps what is at the path; false if there is nothing or a directory.
func (s *trial) keepFile(path string) (bool, error) {
	info, err := s.tree.lstat(path)
	if errors.Is(err, fs.ErrNotExist) || isReason(err) || err == nil && info.IsDir() {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, s.tree.save(path, s.kept, path)
}

// concludeTrial runs Options.Trial for the change that went live, if there is one, and rolls the change back if it fails.
// After a crash it finishes what was on trial then.
func (s *trial) concludeTrial(ctx context.Context) error {
	trial, live := s.j.now().trial, s.j.now().live
	if len(trial) == 0 {
		return nil
	}
	defer s.closeDirs()
	if !live {
		_, err := s.undo(trial)
		return err
	}
	why, said := "", ""
	if len(s.m.o.Trial) > 0 { // else the configuration changed in between: what is there stays
		r := s.try(ctx, trial)
		if ctx.Err() != nil {
			return ctx.Err() // the command was interrupted: the next start runs it again
		}
		fault.Point("mirror.tried")
		if r.Err != nil {
			why, said = fmt.Sprintf("it was rolled back: %v", r.Err), tail(r.Output)
		}
	}
	if why == "" {
		if err := s.j.append(line{Tried: true}); err != nil {
			return err
		}
		s.m.failedRollbacks = 0
		return s.clearKept()
	}
	if err := s.j.append(line{Back: true}); err != nil {
		return err
	}
	left, err := s.undo(trial)
	if err != nil {
		return err
	}
	if r := s.try(ctx, trial); r.Err != nil { // the files are not the reason: a service may not be up yet
		why += fmt.Sprintf("; on the files before it, the command failed too: %v; it is tried again", r.Err)
		s.m.retryAt = time.Now().Add(min(retryMin<<min(s.m.failedRollbacks, 10), retryMax) / 2)
		s.m.failedRollbacks++
	}
	s.m.last = refusal{why, said, time.Now()}
	for _, t := range trial {
		if left[t.Path] {
			s.mark(t.Path)
			continue
		}
		delete(s.dirty, t.Path)
		s.m.rejected[t.Path], s.failing[t.Path] = why, why
	}
	s.m.o.Log.Error("a change was rolled back", "dir", s.m.o.Dir, "paths", len(trial))
	return nil
}

func (s *trial) try(ctx context.Context, trial []triedFile) trigger.Result {
	s.m.filled.Store(true) // the command may start a service that waits for that
	s.m.ranAt = time.Now()
	defer func() { s.m.ranFor = time.Since(s.m.ranAt) }()
	changes := make([]trigger.Change, len(trial))
	for i, t := range trial {
		changes[i].Path = s.want.absolute(t.Path)
	}
	return s.m.o.Triggers.Try(ctx, trigger.Command{Args: s.m.o.Trial, Timeout: s.m.o.Timeout}, s.m.run, changes)
}

// undo rolls a change back and ends its trial. It returns the paths that stay as they are.
func (s *trial) undo(trial []triedFile) (left set, err error) {
	if s.j.now().shown != "" {
		err = s.generations.rollBackSwap(trial)
	} else {
		left, err = s.rollBack(trial)
	}
	if err != nil {
		return nil, fmt.Errorf("roll back: %w", err)
	}
	return left, s.clearKept()
}

// rollBack removes what the change added, and puts everything back that it replaced or removed. After a crash a part of that
// may have been done.
func (s *trial) rollBack(trial []triedFile) (left set, err error) {
	if err := s.openKept(); err != nil {
		return nil, err
	}
	defer s.kept.close()
	left, idle := set{}, set{}
	for _, t := range trial { // first, since directories may be where files were
		if t.Kept {
			continue
		}
		if err := s.restoreFile(t, left); err != nil {
			return nil, err
		}
		for d := parent(t.Path); d != "." && s.j.madeDir(d); d = parent(d) {
			idle[d] = true
		}
	}
	var kept []string
	for _, t := range trial {
		if !t.Kept {
			continue
		}
		kept = append(kept, t.Path)
		for d := parent(t.Path); d != "."; d = parent(d) {
			delete(idle, d) // it is needed
		}
	}
	for d := range idle { // what a crash left in them would be in the way
		if err := s.tree.sweep(d, false); err != nil {
			return nil, err
		}
	}
	var o outcome
	s.removeDirs(idle, &o)
	if err := s.makeOldDirs(kept); err != nil {
		return nil, err
	}
	for _, t := range trial {
		if !t.Kept {
			continue
		}
		if err := s.restoreFile(t, left); err != nil {
			return nil, err
		}
	}
	if err := s.tree.sync(); err != nil {
		return nil, err
	}
	fault.Point("mirror.rolled-back")
	var back []triedFile
	for _, t := range trial {
		if left[t.Path] {
			continue
		}
		if !t.Kept { // there was nothing, whatever the mirror knew
			t.Old = nil
		}
		back = append(back, t)
	}
	files, gone, err := asBefore(back)
	if err != nil {
		return nil, err
	}
	o.Gone = gone
	return left, s.recordOutcome(line{Tried: true, Staged: stagedLines(files)}, o, files)
}

// asBefore returns what the mirror knew of paths before a change that went back: its files, and what was not its own.
func asBefore(trial []triedFile) (files []staged, gone []goneFile, err error) {
	for _, t := range trial {
		if t.Old == nil {
			gone = append(gone, goneFile{Path: t.Path})
			continue
		}
		b, err := t.Old.base()
		if err != nil {
			return nil, nil, err
		}
		files = append(files, inPlaceAs(t.Path, b))
	}
	return files, gone, nil
}

// makeOldDirs makes the directories of the files that are put back.
func (s *trial) makeOldDirs(kept []string) error {
	unmade, err := s.makeDirsOf(kept)
	if err != nil {
		return err
	}
	for _, err := range unmade {
		if !isReason(err) {
			return err
		}
	}
	return s.tree.sync() // a file must not move into a directory that a power cut takes away
}

// restoreFile makes one path what it was before the change. It adds to left what cannot be put back and, if edits count in this
// mirror, what somebody edited since.
func (s *trial) restoreFile(t triedFile, left set) error {
	i, old, kept := item{path: t.Path}, item{path: t.Path}, item{path: t.Path}
	i.base, i.based = s.j.at(t.Path)
	if t.Old != nil {
		b, err := t.Old.base()
		if err != nil {
			return err
		}
		old.base, old.based, kept.base, kept.based = b, true, b, true
	}
	err := errors.Join(s.tree.observe(&i), s.tree.observe(&old), s.kept.observe(&kept))
	there := i.have.kind != absent
	edited := there && !(i.based && i.have.same) && (s.m.o.Mode == ModeBoth || s.m.o.Drift != DriftRestore)
	switch {
	case err != nil:
	case t.Kept && (kept.sameAs(&i) || old.have.same && !kept.have.same && !i.have.same): // it was never replaced, or put back before a crash
		s.tree.touched[parent(t.Path)] = true
	case edited:
		err = errSwapped
	case !t.Kept && !there:
	case !t.Kept:
		err = s.removeFile(i)
	case i.have.kind == directory:
		err = errDirInWay
	default:
		temp := join(parent(t.Path), tempName())
		err = s.kept.save(t.Path, s.tree, temp)
		if err == nil {
			err = s.putInPlace(staged{item: i, temp: temp})
		}
		if err != nil {
			_ = s.tree.discard(temp) // the sweep will find it
		}
	}
	if err != nil && !isGeneral(err) { // one path that cannot be put back does not keep the others
		left[t.Path] = true
		s.m.o.Log.Warn("a path stays as it is while its change goes back", "dir", s.m.o.Dir, "path", t.Path, "reason", err)
		return nil
	}
	return err
}

// sameAs reports whether a kept file is the one that is at its path now, or does not exist any more.
func (i *item) sameAs(now *item) bool {
	return i.have.kind == absent || i.have.kind == now.have.kind && i.have.fingerprint.inode == now.have.fingerprint.inode &&
		i.have.fingerprint.wrote == now.have.fingerprint.wrote // a copy on another disk may have the same number
}
