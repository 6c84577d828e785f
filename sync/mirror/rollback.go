package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"syncagent/internal/progress"
	"syncagent/internal/test/fault"
	"syncagent/sync/mirror/internal/check"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/step"
	"syncagent/sync/trigger"
)

// A change on trial may have to be rolled back. The journal names its paths before any of them is live, says when all of them
// are, and when they are to be rolled back. Options.Trial decides only about a change that is live as a whole. If a crash came
// before that, or during a rollback, the change is rolled back without a trial, and the next pass applies it again.

// After a rollback every path has its version of before, also if its file could not be put back: see plan.Base.Left. So the change
// is still to be made there, and no part of it counts as good.

// rollback decides whether a change on trial stays, and has the previous files restored if it does not.
type rollback struct {
	site
	ledger      *ledger
	commands    *commands
	stepper     *step.Stepper
	loader      *loader
	prober      *prober
	restorer    *restorer
	arrivals    *arrivals
	lookout     *lookout
	lockCheck   *lockCheck
	pruner      *pruner
	beforeProbe func() // is called before the probe judges a change

	edited []plan.Item // as of the last plan, see plan.Plan.Edited
}

// noteEdited takes the files of a plan that were edited while their change was on trial. They fail.
func (rb *rollback) noteEdited(items []plan.Item) {
	rb.edited = items
	for _, i := range items {
		rb.todo.setFailing(i.Path, "it was edited here while its change was on trial: put the value again")
	}
}

func undoPaths(trial []journal.Undo) []string {
	paths := make([]string, len(trial))
	for n, t := range trial {
		paths[n] = t.Path
	}
	return paths
}

// visiblePaths returns the paths whose files a change replaces, adds or removes.
func visiblePaths(p plan.Plan, files []staged) []string {
	paths := plan.Paths(p.Removals())
	for _, f := range files {
		if f.temp != "" {
			paths = append(paths, f.item.Path)
		}
	}
	return paths
}

// resume finishes what was on trial when the process ended. If somebody has changed these files since, the commands would judge
// the edit, and the mirror would then restore the change as if it had passed. So it goes back without a verdict.
func (rb *rollback) resume(ctx context.Context) error {
	now := rb.j.Summary()
	edited := func(t journal.Undo) bool {
		i := plan.Item{Path: t.Path}
		i.Base, i.HasBase = rb.j.Base(t.Path)
		if rb.dir.observe(&i) != nil || i.OnDisk.SameAsBase {
			return false
		}
		return i.HasBase || i.OnDisk.Kind == plan.Regular
	}
	if now.UndoLive && !rb.o.keepsEdits() && slices.ContainsFunc(now.Undo, edited) {
		if err := rb.j.Append(rb.goesBack(now.Undo)); err != nil {
			return err
		}
	}
	if now.UndoLive && len(rb.o.Check) > 0 && now.Blind == (journal.Blind{}) { // it has gone live after its check
		rb.ledger.passed(progress.TestCheck)
	}
	return rb.conclude(ctx)
}

// goesBack returns the record before the rollback of a change that a service may have loaded.
func (rb *rollback) goesBack(trial []journal.Undo) journal.Record {
	n := rb.loader.owe(undoPaths(trial))
	n.Back = true
	return n
}

// conclude runs Options.Trial and Options.Probe for the change that went live, if there is one, and rolls it back if they fail.
func (rb *rollback) conclude(ctx context.Context) error {
	trial, live := rb.j.Summary().Undo, rb.j.Summary().UndoLive
	if len(trial) == 0 {
		return nil
	}
	defer rb.dir.closeDirs()
	if !live {
		return rb.restorer.undo(trial)
	}
	rb.o.Triggers.Hold(false) // whatever an earlier rollback has left is on trial with this change
	if runs, err := rb.takeLock(ctx, trial); !runs {
		return err
	}
	paths := undoPaths(trial)
	if len(rb.o.Trial) > 0 { // else the configuration changed in between: what is there stays
		r := rb.loader.try(ctx, slices.Concat(paths, rb.loader.owed())) // a pass stands in for the run that is owed
		if ctx.Err() != nil {
			return ctx.Err() // the command was interrupted: the next start runs it again
		}
		fault.Point("mirror.tried")
		if r.Err != nil {
			return rb.reject(ctx, trial, r, false)
		}
		rb.ledger.passed(progress.TestCommand)
	}
	if rb.probes(trial) {
		rb.beforeProbe()
		judge := (*check.Probe).Holds
		if rb.stepper.IsInterim() {
			judge = (*check.Probe).HoldsBriefly
		}
		defer rb.commands.board.beginProbe()() // with the rollback, which ends in another probe
		r := rb.prober.probe(ctx, paths, judge)
		rb.commands.settings.noteProbe(r.Err)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case r.Err == nil:
			rb.ledger.passed(progress.TestProbe)
		case rb.arrivals.noneFor(paths) && rb.stepper.ForceIfAccepted(ctx): // the service must not load the old files in between
			rb.lookout.forced(paths)
		case errors.Is(r.Err, check.ErrOvertaken):
			return rb.yield(ctx, trial)
		default:
			r.Err = fmt.Errorf("the probe failed: %w", r.Err)
			return rb.reject(ctx, trial, r, true)
		}
	}
	if err := rb.loader.pay(journal.Record{Decided: true}); err != nil {
		return err
	}
	return errors.Join(rb.acceptEdits(), rb.restorer.clearBackup())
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
	rb.todo.outdate(1) // the next pass looks at them again, as they are failing
	return rb.ledger.record(journal.Record{Staged: fileRecords(files)}, o, files)
}

// reject rolls back the change whose trial has failed, and runs the command for the old files. If it succeeds with them, the change
// is at fault, and stays refused. Otherwise a service may not be up yet, and the change is tried again.
func (rb *rollback) reject(ctx context.Context, trial []journal.Undo, r trigger.Result, byProbe bool) error {
	paths := undoPaths(trial)
	refusal := rb.stepper.NewRefusal(fmt.Sprintf("it was rolled back: %v", r.Err), progress.FailureCommand)
	isLastTry := rb.stepper.FollowsRevival()
	if err := rb.stepper.Refuse(refusal, rb.goesBack(trial)); err != nil {
		return err
	}
	if err := rb.restorer.takeBack(trial); err != nil {
		return err
	}
	if err := rb.pruner.prune(ctx); err != nil {
		return err
	}
	if left := rb.j.Left(slices.Values(paths)); len(left) > 0 {
		// A failure with these files would not excuse the change. It is judged again once they are back, but never on top of an edit.
		rb.o.Log.Error("a change failed, and some files are not back", "dir", rb.o.Dir, "paths", len(left), "first", left[0])
		refusal.Why = fmt.Sprintf("it failed, and its rollback is incomplete: %v", r.Err)
		refusal.Retry = !rb.o.keepsEdits()
		rb.loader.filesChanged()
		rb.commands.refused(refusal.Why, r.Output)
		return rb.stepper.Refuse(refusal, journal.Record{})
	}
	rb.o.Log.Error("a change was rolled back", "dir", rb.o.Dir, "paths", len(trial))
	if byProbe && !rb.stepper.MayRevive() && !rb.stepper.Incomplete() { // a crash from here on must not have the change loaded again
		rb.stepper.SetOldFiles(refusal, step.OldFilesUnknown)
	}
	if err := rb.loader.runOwed(ctx); err != nil {
		if byProbe {
			rb.lookout.stayedDown(paths, nil)
		}
		return err
	}
	failure := rb.loader.lastFailure()
	refusal.Retry = rb.loader.staysDown() || rb.stepper.Incomplete()
	if failure != "" {
		refusal.Why += "; on the files before it, the command failed too: " + failure
		if refusal.Retry {
			refusal.Why += "; it is tried again"
		}
	}
	old := step.OldFilesIgnored
	if byProbe && failure == "" {
		refusal, old = rb.probeOldFiles(ctx, paths, refusal, isLastTry)
	}
	switch {
	case !refusal.Retry:
		refusal.Kind = progress.FailureCommand
	case failure != "" && len(rb.o.Probe) == 0 && !refusal.Kind.WasDown():
		refusal.Kind = progress.FailureUnclear
	}
	rb.commands.refused(refusal.Why, r.Output)
	return rb.stepper.RefuseWith(refusal, old, journal.Record{})
}

// probes reports whether the probe judges a change. A mirror that fills an empty directory has nothing to go back to, and its service
// may wait for these files before it starts. If backends leave a service that is down, the probe could only bring dead ones back,
// while new ones wait.
func (rb *rollback) probes(trial []journal.Undo) bool {
	replaces := slices.ContainsFunc(trial, func(t journal.Undo) bool { return t.Saved })
	fillsEmpty := (rb.stepper.Fills() || rb.stepper.ResumesFill()) && !rb.once && !replaces
	return len(rb.o.Probe) > 0 && !fillsEmpty && !rb.stepper.DropsWhileDown()
}
