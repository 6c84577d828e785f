package mirror

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"

	"syncagent/internal/progress"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/step"
	"syncagent/sync/trigger"
)

// applier carries out the plan of a step: it stages the files, has them checked, puts them in place and has them tried.
type applier struct {
	site
	ledger      *ledger
	keeper      *keeper
	placer      *placer
	pruner      *pruner
	generations *generations
	stepper     *step.Stepper
	checker     *checker
	edits       *editGuard
	loader      *loader
	restorer    *restorer
	rollback    *rollback
	settings    *settingsTrial
	lookout     *lookout
	lockCheck   *lockCheck
	changing    func() // see arrivals.changing
}

// onTrial reports whether the step that is under way may be rolled back.
func (a *applier) onTrial() bool { return a.checker.mayTakeBack() && !a.stepper.Forced() }

// applyStep carries out the plan of one step, and records how it has ended.
func (a *applier) applyStep(ctx context.Context, p plan.Plan) error {
	p, err := a.edits.withoutKept(ctx, p, a.dryRun)
	if err != nil {
		return err
	}
	if len(p.Changes()) > 0 && a.waves() { // without waves the change has just come, and follow has said so
		a.o.Triggers.Changing(ctx)
	}
	if len(p.Changes()) > 0 {
		a.lookout.pause()
	}
	if err := a.stepper.NoteAttempt(func() bool { return a.loader.isDown(ctx) }); err != nil {
		return err
	}
	if err := a.settings.keepChanges(p, a.o.swaps()); err != nil {
		return err
	}
	if err := a.keeper.saveDisplaced(ctx, p.Changes()); err != nil {
		return err
	}
	if err := a.j.EndStep(journal.StepEnd{}); err != nil { // what the pass has published is no part of the step
		return err
	}
	apply := a.placer.apply
	if a.o.allOrNothing() {
		apply = a.applyAllOrNothing
	}
	removals := p.Removals()
	err = a.endStep(apply(ctx, p))
	onlyForCheck := a.checker.mayTakeBack() && !a.o.rollsBack()
	a.checker.stepEnded()
	if err == nil && onlyForCheck && a.o.swaps() && !a.o.Triggers.Empty() { // no command may find the generation that was kept for the check
		err = a.generations.retireOthers()
	}
	a.logForced(removals)
	a.keeper.conclude(err == nil)
	a.loader.stepEnded()
	if err != nil {
		return err
	}
	return a.keeper.restoreDisplaced()
}

// logForced names the files that have gone without a delete that commands could refuse.
func (a *applier) logForced(removals []plan.Item) {
	for _, i := range removals {
		_, stays := a.j.Base(i.Path)
		if why := a.stepper.WhyForced(i); why != "" && !stays {
			a.o.Log.Info("a file was removed", "dir", a.o.Dir, "path", i.Path, "cause", why)
		}
	}
}

// endStep closes the change of the step that is under way, with the tests that it has passed. Err is what has ended the step, and is
// returned. A change that is still on trial stays open for the next session.
func (a *applier) endStep(err error) error {
	end := a.ledger.takeTested()
	if len(a.j.Summary().Undo) > 0 {
		return err
	}
	a.settings.stepEnded(end)
	if end.Tests.Has(progress.TestProbe) {
		a.lookout.passed()
	}
	end.InTurn = a.stepper.InTurn() && !end.Undone
	end.Incomplete = err != nil || a.todo.outdatedWrites() > 0 || a.stepper.Incomplete()
	if a.kind.templated != nil {
		end.Template = a.kind.templated.TemplateDigest()
	}
	if failed := a.j.EndStep(end); err == nil {
		return failed
	}
	return err
}

// applyAllOrNothing carries out the plan as one change. Nothing of it is visible before everything is staged and checked.
func (a *applier) applyAllOrNothing(ctx context.Context, p plan.Plan) error {
	var err error
	if a.o.swaps() {
		err = a.generations.links(func(string) bool { return false })
	} else {
		err = a.placer.removeIdleDirs(p.Unmanaged) // empty directories that a crash left would be in the way
	}
	if err != nil {
		return err
	}
	if err := a.pruner.prune(ctx); err != nil {
		return err
	}
	if len(p.Changes()) == 0 {
		return a.placer.removeFiles(nil, p.Forget)
	}
	if err := a.dir.top.ClearDir(layout.NextDir); err != nil {
		return err
	}
	defer a.placer.clearNext()
	p.Write, err = a.placer.writable(p)
	if err != nil {
		return err
	}
	outdated := a.todo.outdatedWrites()
	files, err := a.placer.stageAll(ctx, p.Write, a.onTrial())
	if err != nil {
		return err
	}
	if a.todo.outdatedWrites() > outdated {
		return nil // all or nothing: the watch is about to report what is gone
	}
	if err := a.placer.failLocked(p, files); err != nil {
		return err
	}
	if a.placer.failsAny(p) {
		return a.applyRest(ctx, p)
	}
	if len(visiblePaths(p, files)) == 0 {
		return a.placer.replace(p, files) // nothing that anybody could see changes
	}
	goesOn, err := a.lockForCheck(ctx, visiblePaths(p, files))
	if !goesOn {
		return err
	}
	err = a.vet(ctx, p, files)
	if errors.Is(err, errCheckInPlace) { // files are staged in another way for a trial
		return a.applyAllOrNothing(ctx, p)
	}
	if errors.Is(err, errBadName) {
		return a.applyRest(ctx, p)
	}
	if err != nil || a.stepper.Refused() {
		return err
	}
	if err := a.completeGeneration(p, files); err != nil {
		return fmt.Errorf("stage unchanged files: %w", err)
	}
	if !a.onTrial() {
		err = a.loader.oweWithoutTrial(p, files)
	} else if !a.o.swaps() {
		err = a.restorer.backUp(p, files)
	}
	if err != nil {
		return err
	}
	if a.placer.failsAny(p) { // the backup has failed for some
		return a.applyRest(ctx, p)
	}
	return a.goLive(ctx, p, files)
}

// applyRest starts again without the writes of which a path has failed.
func (a *applier) applyRest(ctx context.Context, p plan.Plan) error {
	if err := a.placer.findDeletes(ctx, &p); err != nil {
		return err
	}
	return a.applyAllOrNothing(ctx, a.placer.withoutFailedWrites(p))
}

// vet has the check judge staged files, and then the file system their names.
func (a *applier) vet(ctx context.Context, p plan.Plan, files []staged) error {
	if err := a.checker.checkStaged(ctx, p, files); err != nil || a.stepper.Refused() {
		return err
	}
	return nameStaged(a.site, files, func(i plan.Item) bool {
		return a.o.swaps() || hasDoubtfulName(i) // with a swap, the staging directory is the next generation
	})
}

// dryRun implements the type of that name. It reports no errors, because the step itself meets them again.
func (a *applier) dryRun(ctx context.Context, items []plan.Item) (r trigger.Result, seen bool) {
	var p plan.Plan
	p.SetChanges(items)
	if a.o.swaps() && a.generations.links(func(string) bool { return false }) != nil {
		return r, false
	}
	defer a.placer.clearNext()
	writes, err := a.placer.writable(p)
	if err != nil {
		return r, false
	}
	outdated := a.todo.outdatedWrites()
	files, err := a.placer.stageAll(ctx, writes, false)
	if err != nil || a.todo.outdatedWrites() > outdated {
		return r, false
	}
	return a.checker.ask(ctx, proposal{plan: p, files: files})
}

// announceConfirmed calls Options.OnConfirmed, if that is due.
func (a *applier) announceConfirmed(files []staged) error {
	if a.o.OnConfirmed == nil || !a.stepper.Confirmed() {
		return nil
	}
	sums := map[string][sha256.Size]byte{}
	for _, f := range files {
		sums[f.item.Path] = f.base.Hash
	}
	return a.o.OnConfirmed(sums)
}

// goLive makes a staged change visible, and has it tried.
func (a *applier) goLive(ctx context.Context, p plan.Plan, files []staged) error {
	if err := a.announceConfirmed(files); err != nil {
		return err
	}
	if a.checker.inPlace() { // no command may see the files before their check
		a.changing()
		a.o.Triggers.Changing(ctx)
		a.ledger.withhold()
		defer a.ledger.dropWithheld()
	}
	if a.checker.staged() {
		for _, f := range files { // the old files may have been edited or touched during the check
			a.placer.makeNewer(f)
		}
	}
	a.lookout.endPostponement()
	if a.stepper.Forced() {
		a.lookout.forced(visiblePaths(p, files))
	}
	show := a.placer.replace
	if a.o.swaps() {
		show = a.swap
	}
	if err := show(p, files); err != nil {
		return err
	}
	a.placer.clearNext() // no command may find a file twice, or with a second hard link
	if err := a.pruner.prune(ctx); err != nil {
		return errors.Join(err, a.takeBackIfStopped(ctx))
	}
	if err := a.endMove(ctx, p); err != nil {
		return errors.Join(err, a.takeBackIfStopped(ctx))
	}
	return a.rollback.conclude(ctx)
}

// takeBackIfStopped takes back a change whose check in place the end of ctx has interrupted. The next session would do that too, but a
// service that is removed has none, and an application may start before it.
func (a *applier) takeBackIfStopped(ctx context.Context) error {
	if ctx.Err() == nil || !awaitsTakeBack(a.j) {
		return nil
	}
	return a.restorer.takeBack(a.j.Summary().Undo)
}

// swap makes the change visible as a new generation.
func (a *applier) swap(p plan.Plan, files []staged) error {
	kept, err := a.keeper.keep(files)
	if err != nil || len(kept) < len(files) {
		return err
	}
	removals, err := a.keeper.keepRemoved(p.Removals())
	if err != nil || len(removals) < len(p.Removals()) {
		return err
	}
	return a.generations.goLive(p, files, a.onTrial(), !a.checker.inPlace())
}

// endMove ends the move of a change on trial: it is live, unless the check in place fails. Then it is taken back.
func (a *applier) endMove(ctx context.Context, p plan.Plan) error {
	now := a.j.Summary()
	if len(now.Undo) == 0 || now.UndoLive {
		return nil
	}
	passed := true
	if a.checker.inPlace() {
		var err error
		passed, err = a.checker.checkPlaced(ctx, p)
		if err != nil {
			return err
		}
	}
	if passed {
		return a.ledger.announce(journal.Record{Live: true}, nil)
	}
	if err := a.restorer.takeBack(now.Undo); err != nil {
		return err
	}
	if err := a.ledger.announce(journal.Record{}, layout.NewSet(undoPaths(now.Undo)...)); err != nil {
		return err
	}
	if err := a.pruner.prune(ctx); err != nil { // the directories of the refused files
		return err
	}
	return a.checker.tookBack(ctx)
}

// completeGeneration links the unchanged files into the staging directory, if that is the next generation.
func (a *applier) completeGeneration(p plan.Plan, files []staged) error {
	if !a.o.swaps() {
		return nil
	}
	stay, err := a.generations.remainingFiles(p)
	if err != nil {
		return err
	}
	if err := a.dir.top.LinkStaged(a.j.Summary().Generation+"/", unstaged(stay, files), a.dir.files()); err != nil {
		return err
	}
	return a.generations.stageChangedDirs(".")
}

// unstaged returns the paths that the staging directory lacks for the whole state, given those that a change does not remove.
func unstaged(stay layout.Set, files []staged) []string {
	for _, f := range files {
		if f.temp == "" { // the directory had it before the mirror, so the journal may not
			stay[f.item.Path] = true
		} else {
			delete(stay, f.item.Path)
		}
	}
	return slices.Sorted(maps.Keys(stay))
}
