package mirror

import (
	"context"
	"slices"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror/internal/desired"
	"syncagent/sync/mirror/internal/displaced"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/step"
)

// applier carries out the plan of a step: it stages the files, has them checked, puts them in place and has them tried.
type applier struct {
	o            *Options
	j            *journal.Journal
	dir          *workdir
	todo         *worklist
	desired      *desired.State
	ledger       *ledger
	fetcher      *fetcher
	mover        *mover
	keeper       *keeper
	generations  *generations
	stepper      *step.Stepper
	checker      *checker
	loader       *loader
	restorer     *restorer
	rollback     *rollback
	settings     *settingsTrial
	displaced    displaced.Files
	changing     func()              // see arrivals.changing
	showReplaced func(keptIn string) // in the status
}

// onTrial reports whether the step that is under way may be rolled back.
func (a *applier) onTrial() bool { return a.checker.mayTakeBack() && !a.stepper.Forced() }

// applyStep carries out the plan of one step, and records how it has ended.
func (a *applier) applyStep(ctx context.Context, p plan.Plan) error {
	if len(p.Changes()) > 0 && a.stepper.Waves { // without waves the change has just come, and follow has said so
		a.o.Triggers.Changing(ctx)
	}
	if err := a.stepper.NoteAttempt(func() bool { return a.loader.isDown(ctx) }); err != nil {
		return err
	}
	if err := a.settings.keepChanges(p); err != nil {
		return err
	}
	if err := a.saveDisplaced(ctx, p.Changes()); err != nil {
		return err
	}
	if err := a.j.EndStep(journal.StepEnd{}); err != nil { // what the pass has published is no part of the step
		return err
	}
	err := a.endStep(a.apply(ctx, p))
	if keptIn := a.keeper.conclude(err == nil); keptIn != "" {
		a.showReplaced(keptIn)
	}
	a.loader.stepEnded()
	if err != nil {
		return err
	}
	return a.displaced.Restore(a.dir.trees(), a.j)
}

// endStep closes the change of the step that is under way, with the tests that it has passed. Err is what has ended the step, and is
// returned. A change that is still on trial stays open for the next session.
func (a *applier) endStep(err error) error {
	end := a.ledger.takeTested()
	if len(a.j.Summary().Undo) > 0 {
		return err
	}
	a.settings.stepEnded(end)
	end.InTurn = a.stepper.InTurn() && !end.Undone
	end.Incomplete = err != nil || a.todo.outdated > 0 || a.stepper.Incomplete()
	end.Template = a.fetcher.templateDigest()
	if failed := a.j.EndStep(end); err == nil {
		return failed
	}
	return err
}

// saveDisplaced saves the files of others and the local edits that a rollout replaces.
func (a *applier) saveDisplaced(ctx context.Context, changes []plan.Item) error {
	inTheWay, asked := []plan.Item{}, map[string]record.Version{}
	for _, i := range changes {
		if a.o.Mode == ModePull && a.displaces(i) {
			inTheWay, asked[a.o.absolute(i.Path)] = append(inTheWay, i), record.Version{}
		}
	}
	causes, err := a.fetcher.Causes(ctx, asked)
	if err != nil {
		return err
	}
	byRollout := slices.DeleteFunc(inTheWay, func(i plan.Item) bool { return causes[a.o.absolute(i.Path)] != step.Rollout })
	return a.displaced.Save(a.dir.trees(), byRollout)
}

// displaces reports whether a change replaces something that the store cannot give back.
func (a *applier) displaces(i plan.Item) bool {
	if !i.HasBase {
		mayExist := i.OnDisk.Kind != plan.Absent || a.o.swaps()
		return mayExist && displaced.InTheWay(a.dir.top, i.Path)
	}
	if !a.o.keepsEdits() || i.OnDisk.SameAsBase || i.Base.Left != nil {
		return false
	}
	return i.OnDisk.Kind == plan.Absent || displaced.InTheWay(a.dir.tree, i.Path)
}
