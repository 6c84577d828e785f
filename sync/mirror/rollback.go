package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"syncagent/crdtstore/fault"
	"syncagent/internal/progress"
	"syncagent/sync/mirror/internal/backup"
	"syncagent/sync/mirror/internal/check"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/tree"
	"syncagent/sync/trigger"
)

// A change on trial may have to be rolled back. The journal names its paths before any of them is live, says when all of them
// are, and when they are to be rolled back. Options.Trial decides only about a change that is live as a whole. If a crash came
// before that, or during a rollback, the change is rolled back without a trial, and the next pass applies it again.

// After a rollback every path has its version of before, also if its file could not be put back: see plan.Base.Left. So the change
// is still to be made there, and no part of it counts as good.

// rollback runs Options.Trial after a change, and restores the previous files if it fails.
type rollback struct {
	s      *session
	edited []plan.Item // as of the last plan, see plan.Plan.Edited

	failure   string // why the run that is owed failed; empty: none is owed, or none has run
	output    []byte // of that run
	ran       bool   // the command has run in this pass, for the files as they are
	recovered bool   // see beforeRetry
}

// onTrial reports whether the step that is under way may be rolled back.
func (rb *rollback) onTrial() bool { return rb.possible() && !rb.s.stepper.Forced() }

// possible reports whether the session may take a change back when its files are in place.
func (rb *rollback) possible() bool { return rb.s.m.o.rollsBack() || rb.s.checker.fellBack }

func undoPaths(trial []journal.Undo) []string {
	paths := make([]string, len(trial))
	for n, t := range trial {
		paths[n] = t.Path
	}
	return paths
}

// visiblePaths returns the paths whose files a change replaces, adds or removes.
func visiblePaths(p plan.Plan, files []staged) (paths []string) {
	for _, i := range slices.Concat(p.RemoveFirst, p.Remove) {
		paths = append(paths, i.Path)
	}
	for _, f := range files {
		if f.temp != "" {
			paths = append(paths, f.item.Path)
		}
	}
	return paths
}

// clearBackup removes the previous files.
func (rb *rollback) clearBackup() error { return backup.Clear(rb.s.top, rb.s.m.state()) }

// backUp saves every file that the change replaces or removes, and records in the journal that the change is on trial. A path
// whose file cannot be saved fails.
func (rb *rollback) backUp(p plan.Plan, files []staged) error {
	s := rb.s
	if !rb.onTrial() {
		return nil
	}
	saved, err := backup.Make(s.top, s.m.state())
	if err != nil {
		return err
	}
	defer saved.Close()
	paths := visiblePaths(p, files)
	trial, failed := s.j.Undos(paths), false
	for n, path := range paths {
		trial[n].Saved, err = saved.Save(s.tree, path)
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
	if err := saved.Sync(); err != nil {
		return err
	}
	fault.Point("mirror.old-kept")
	return s.j.Append(journal.Record{Undo: trial})
}

// resume finishes what was on trial when the process ended. If somebody has changed these files since, the commands would judge
// the edit, and the mirror would then restore the change as if it had passed. So it goes back without a verdict.
func (rb *rollback) resume(ctx context.Context) error {
	s, now := rb.s, rb.s.j.Summary()
	edited := func(t journal.Undo) bool {
		i := plan.Item{Path: t.Path}
		i.Base, i.HasBase = s.j.Base(t.Path)
		return s.observe(&i) == nil && !i.OnDisk.SameAsBase && (i.HasBase || i.OnDisk.Kind == plan.Regular)
	}
	if now.UndoLive && !s.m.o.keepsEdits() && slices.ContainsFunc(now.Undo, edited) {
		if err := s.j.Append(rb.goesBack(now.Undo)); err != nil {
			return err
		}
	}
	if now.UndoLive && len(s.m.o.Check) > 0 && now.Blind == (journal.Blind{}) { // it has gone live after its check
		s.passed(progress.TestCheck)
	}
	return rb.conclude(ctx)
}

// goesBack returns the record before the rollback of a change that a service may have loaded.
func (rb *rollback) goesBack(trial []journal.Undo) journal.Record {
	n := rb.owe(undoPaths(trial))
	n.Back = true
	return n
}

// conclude runs Options.Trial and Options.Probe for the change that went live, if there is one, and rolls it back if they fail.
func (rb *rollback) conclude(ctx context.Context) error {
	s := rb.s
	trial, live := s.j.Summary().Undo, s.j.Summary().UndoLive
	if len(trial) == 0 {
		return nil
	}
	defer s.closeDirs()
	if !live {
		return rb.undo(trial)
	}
	paths := undoPaths(trial)
	if len(s.m.o.Trial) > 0 { // else the configuration changed in between: what is there stays
		r := rb.try(ctx, paths)
		if ctx.Err() != nil {
			return ctx.Err() // the command was interrupted: the next start runs it again
		}
		fault.Point("mirror.tried")
		if r.Err != nil {
			return rb.reject(ctx, trial, r, false)
		}
		s.passed(progress.TestCommand)
	}
	if rb.probes(trial) {
		s.generations.unshareBeforeProbe()
		s.m.settings.probeBegins()
		r := rb.probe(ctx, paths, (*check.Probe).Holds)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(r.Err, check.ErrOvertaken):
			return rb.yield(trial)
		case r.Err != nil:
			r.Err = fmt.Errorf("the probe failed: %w", r.Err)
			return rb.reject(ctx, trial, r, true)
		}
		s.passed(progress.TestProbe)
	}
	if err := s.j.Append(journal.Record{Decided: true, Ran: rb.paid()}); err != nil {
		return err
	}
	rb.failure = ""
	return errors.Join(rb.acceptEdits(), rb.clearBackup())
}

// acceptEdits ends the rollback of files that were edited, since a trial has passed with them.
func (rb *rollback) acceptEdits() error {
	if len(rb.edited) == 0 {
		return nil
	}
	var files []staged
	var o journal.Outcome
	for _, i := range rb.edited {
		if i.HasBase {
			files = append(files, inPlaceAs(i.Path, i.Base))
		} else {
			o.Gone = append(o.Gone, journal.Gone{Path: i.Path})
		}
	}
	rb.s.outdated++ // the next pass looks at them again, as they are failing
	return rb.s.recordOutcome(journal.Record{Staged: fileRecords(files)}, o, files)
}

// reject rolls back the change whose trial has failed, and runs the command for the old files. If it succeeds with them, the change
// is at fault, and stays refused. Otherwise a service may not be up yet, and the change is tried again.
func (rb *rollback) reject(ctx context.Context, trial []journal.Undo, r trigger.Result, byProbe bool) error {
	s, paths := rb.s, undoPaths(trial)
	refusal := s.stepper.NewRefusal(fmt.Sprintf("it was rolled back: %v", r.Err), progress.FailureCommand)
	if err := s.stepper.Refuse(refusal, rb.goesBack(trial)); err != nil {
		return err
	}
	if err := rb.takeBack(trial); err != nil {
		return err
	}
	if left := s.j.Left(slices.Values(paths)); len(left) > 0 {
		// A failure with these files would not excuse the change. It is judged again once they are back, but never on top of an edit.
		s.m.o.Log.Error("a change failed, and some files are not back", "dir", s.m.o.Dir, "paths", len(left), "first", left[0])
		refusal.Why = fmt.Sprintf("it failed, and its rollback is incomplete: %v", r.Err)
		refusal.Retry, rb.ran = !s.m.o.keepsEdits(), false
		s.m.lastOutput = check.NewOutput(refusal.Why, r.Output)
		return s.stepper.Refuse(refusal, journal.Record{})
	}
	s.m.o.Log.Error("a change was rolled back", "dir", s.m.o.Dir, "paths", len(trial))
	if err := rb.runOwed(ctx); err != nil {
		return err
	}
	if rb.failure != "" {
		refusal.Why += fmt.Sprintf("; on the files before it, the command failed too: %s; it is tried again", rb.failure)
	}
	refusal.Retry = rb.failure != "" && !rb.recovered || s.stepper.Incomplete()
	if byProbe && rb.failure == "" && rb.probe(ctx, paths, (*check.Probe).Answers).Err != nil {
		refusal.Why, refusal.Retry = refusal.Why+"; it did not succeed with the files before it either; it is tried again", true
	}
	switch {
	case !refusal.Retry:
		refusal.Kind = progress.FailureCommand
	case rb.failure != "" && len(s.m.o.Probe) == 0 && !refusal.Kind.WasDown():
		refusal.Kind = progress.FailureUnclear
	}
	s.m.lastOutput = check.NewOutput(refusal.Why, r.Output)
	return s.stepper.Refuse(refusal, journal.Record{})
}

// try runs Options.Trial for changed paths.
func (rb *rollback) try(ctx context.Context, paths []string) trigger.Result {
	s := rb.s
	rb.ran = true
	s.m.filled.Store(true) // the command may start a service that waits for that
	s.m.ranAt = time.Now()
	defer func() { s.m.ranFor = time.Since(s.m.ranAt) }()
	changes := make([]trigger.Change, len(paths))
	for i, path := range paths {
		changes[i].Path = s.desired.Absolute(path)
	}
	defer s.m.work.Pause()() // the triggers watch their commands
	return s.m.o.Triggers.Try(ctx, trigger.Command{Args: s.m.o.Trial, Timeout: s.m.o.Timeout}, s.m.run, changes)
}

// takeBack rolls a change back in the middle of a pass, so its paths have to be looked at again.
func (rb *rollback) takeBack(trial []journal.Undo) error {
	err := rb.undo(trial)
	for _, t := range trial {
		rb.s.mark(t.Path)
	}
	return err
}

// undo rolls a change back and ends its trial.
func (rb *rollback) undo(trial []journal.Undo) (err error) {
	rb.s.tested.Undone = true
	if rb.s.j.Summary().Generation != "" {
		err = rb.s.generations.rollBackSwap(trial)
	} else {
		err = rb.rollBack(trial)
	}
	if err != nil {
		return fmt.Errorf("roll back: %w", err)
	}
	return rb.clearBackup()
}

// rollBack removes what the change added, and puts everything back that it replaced or removed. After a crash a part of that
// may have been done.
func (rb *rollback) rollBack(trial []journal.Undo) error {
	s := rb.s
	saved, err := backup.Open(s.top, s.m.state())
	if err != nil {
		return err
	}
	defer saved.Close()
	left, idle := layout.Set{}, layout.Set{}
	to := backup.Target{
		Tree: s.tree, Journal: s.j, KeepsEdits: s.m.o.keepsEdits(), Remove: s.removeFile,
		Put: func(i plan.Item, temp string) error { return s.putInPlace(staged{item: i, temp: temp}) },
	}
	restore := func(t journal.Undo) error {
		err := saved.Restore(t, to)
		if err == nil || fsys.AffectsAll(err) {
			return err
		}
		left[t.Path] = true // one path that cannot be put back does not keep the others
		s.m.o.Log.Warn("a path stays as it is while its change goes back", "dir", s.m.o.Dir, "path", t.Path, "reason", err)
		return nil
	}
	for _, t := range trial { // first, since directories may be where files were
		if t.Saved {
			continue
		}
		if err := restore(t); err != nil {
			return err
		}
		for d := layout.Parent(t.Path); d != "." && s.j.MadeDir(d); d = layout.Parent(d) {
			idle[d] = true
		}
	}
	var kept []string
	for _, t := range trial {
		if !t.Saved {
			continue
		}
		kept = append(kept, t.Path)
		for d := layout.Parent(t.Path); d != "."; d = layout.Parent(d) {
			delete(idle, d) // it is needed
		}
	}
	for d := range idle { // what a crash left in them would be in the way
		if err := s.tree.Sweep(d, false); err != nil {
			return err
		}
	}
	var o journal.Outcome
	s.removeDirs(idle, &o)
	if err := rb.makeOldDirs(kept); err != nil {
		return err
	}
	for _, t := range trial {
		if !t.Saved {
			continue
		}
		if err := restore(t); err != nil {
			return err
		}
	}
	if err := s.tree.Sync(); err != nil {
		return err
	}
	fault.Point("mirror.rolled-back")
	back := slices.Clone(trial)
	for n, t := range back {
		if !t.Saved && to.KeepsEdits && t.Old != nil && t.Old.Left == nil { // somebody had removed the file, and that counts
			back[n].Old = nil
		}
	}
	files, gone, err := rb.asBefore(back, left)
	if err != nil {
		return err
	}
	o.Gone = gone
	return s.recordOutcome(journal.Record{Decided: true, Staged: fileRecords(files)}, o, files)
}

// asBefore returns the outcome of a rollback: the bases before the change, and the paths that had none. Left are those that are not back.
func (rb *rollback) asBefore(trial []journal.Undo, left layout.Set) (files []staged, gone []journal.Gone, err error) {
	for _, t := range trial {
		b, based, err := rb.s.j.BaseAfter(t, left[t.Path])
		switch {
		case err != nil:
			return nil, nil, err
		case based:
			files = append(files, inPlaceAs(t.Path, b))
		default:
			gone = append(gone, journal.Gone{Path: t.Path})
		}
	}
	return files, gone, nil
}

// makeOldDirs makes the directories of the files that are put back.
func (rb *rollback) makeOldDirs(kept []string) error {
	unmade, err := rb.s.makeDirsOf(kept)
	if err != nil {
		return err
	}
	for _, err := range unmade {
		if !tree.IsObstacle(err) {
			return err
		}
	}
	return rb.s.tree.Sync() // a file must not move into a directory that a power cut takes away
}
