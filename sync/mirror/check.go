package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/tree"
)

// applyAllOrNothing carries out the plan as one change. Nothing of it is visible before everything is staged and checked.
func (a *applier) applyAllOrNothing(ctx context.Context, p plan.Plan) error {
	var err error
	if a.o.swaps() {
		err = a.generations.links(func(string) bool { return false })
	} else {
		err = a.removeIdleDirs(p.Unmanaged) // empty directories that a crash left would be in the way
	}
	if err != nil {
		return err
	}
	if len(p.Write)+len(p.RemoveFirst)+len(p.Remove) == 0 {
		return a.removeFiles(nil, p.Forget)
	}
	if err := a.dir.top.ClearDir(layout.NextDir); err != nil {
		return err
	}
	defer a.clearNext()
	p.Write, err = a.writable(p)
	if err != nil {
		return err
	}
	outdated := a.todo.outdated
	files, err := a.stageAll(ctx, p.Write)
	if err != nil {
		return err
	}
	if a.todo.outdated > outdated {
		return nil // all or nothing: the watch is about to report what is gone
	}
	if rest, dropped := a.withoutFailedWrites(p); dropped {
		return a.applyAllOrNothing(ctx, rest)
	}
	if !slices.ContainsFunc(files, func(f staged) bool { return f.temp != "" }) && len(p.RemoveFirst)+len(p.Remove) == 0 {
		return a.replace(p, files) // nothing that anybody could see changes
	}
	if err := a.completeNext(p, files); err != nil {
		return fmt.Errorf("stage unchanged files: %w", err)
	}
	if err := a.checker.checkStaged(ctx, p, files); err != nil || a.stepper.Refused != "" {
		return err
	}
	if !a.onTrial() {
		err = a.loader.oweWithoutTrial(p, files)
	} else if !a.o.swaps() {
		err = a.restorer.backUp(p, files)
	}
	if err != nil {
		return err
	}
	if rest, dropped := a.withoutFailedWrites(p); dropped { // the backup has failed for some
		return a.applyAllOrNothing(ctx, rest)
	}
	return a.goLive(ctx, p, files)
}

// goLive makes a staged change visible, and has it tried.
func (a *applier) goLive(ctx context.Context, p plan.Plan, files []staged) error {
	if a.checker.inPlace() { // no command may see the files before their check
		a.changing()
		a.o.Triggers.Changing(ctx)
		a.ledger.withhold()
		defer a.ledger.dropWithheld()
	}
	show := a.replace
	if a.o.swaps() {
		show = a.swap
	}
	if err := show(p, files); err != nil {
		return err
	}
	if err := a.endMove(ctx, p); err != nil {
		return err
	}
	return a.rollback.conclude(ctx)
}

// swap makes the change visible as a new generation.
func (a *applier) swap(p plan.Plan, files []staged) error {
	kept, err := a.keeper.keep(files)
	if err != nil || len(kept) < len(files) {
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
	if a.checker.inPlace() {
		a.clearNext()
		if err := a.checker.checkPlaced(ctx, p); err != nil {
			return err
		}
	}
	if a.stepper.Refused == "" {
		return a.ledger.announce(journal.Record{Live: true}, nil)
	}
	if err := a.restorer.takeBack(now.Undo); err != nil {
		return err
	}
	return a.ledger.announce(journal.Record{}, layout.NewSet(undoPaths(now.Undo)...))
}

// writable returns the writes that can be done once p.RemoveFirst is gone.
func (a *applier) writable(p plan.Plan) ([]plan.Item, error) {
	leaving := make(layout.Set, len(p.RemoveFirst))
	for _, i := range p.RemoveFirst {
		leaving[i.Path] = true
	}
	return a.filterItems(p.Write, func(i plan.Item) error {
		err := a.blocked(i, leaving)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // else the directory will be made
			return err
		}
		if a.dir.live != nil { // the name in the root becomes a link
			if info, err := a.dir.root.Dir.Lstat(layout.First(i.Path)); err == nil && info.IsDir() {
				return tree.ErrDirInWay
			}
		}
		return nil
	})
}

// replace makes the change visible.
func (a *applier) replace(p plan.Plan, files []staged) error {
	if err := a.removeFiles(p.RemoveFirst, nil); err != nil {
		return err
	}
	items := make([]plan.Item, 0, len(files))
	for _, f := range files {
		items = append(items, f.item)
	}
	if _, err := a.makeDirs(items); err != nil {
		return err
	}
	files = slices.DeleteFunc(files, func(f staged) bool { _, failed := a.todo.failure(f.item.Path); return failed })
	if err := a.place(files); err != nil {
		return err
	}
	return a.removeFiles(p.Remove, p.Forget)
}

func (a *applier) clearNext() {
	if err := a.dir.top.ClearDir(layout.NextDir); err != nil {
		a.o.Log.Warn("cannot remove staged files", "dir", a.o.Dir, "error", err)
	}
}

// completeNext links the unchanged files into the staging directory.
func (a *applier) completeNext(p plan.Plan, files []staged) error {
	from, stay := "", layout.Set{}
	switch {
	case a.o.swaps():
		var err error
		from = a.j.Summary().Generation + "/"
		stay, err = a.generations.remainingFiles(p)
		if err != nil {
			return err
		}
	case !a.checker.staged():
		return nil // nobody looks
	default:
		a.j.EachFile(func(path string) { stay[path] = true })
		for _, i := range slices.Concat(p.RemoveFirst, p.Remove, p.Forget) {
			delete(stay, i.Path)
		}
	}
	for _, f := range files {
		if f.temp == "" { // the directory had it before the mirror, so the journal may not
			stay[f.item.Path] = true
		} else {
			delete(stay, f.item.Path)
		}
	}
	return a.dir.top.LinkStaged(from, slices.Sorted(maps.Keys(stay)), a.dir.tree, a.o.swaps())
}

// withoutFailedWrites returns the plan without the writes of which a path failed. It is for changes that become visible as a
// whole. All paths of a failed write wait, and so do removals of which the write is not known. Dropped reports whether
// anything was left out.
func (a *applier) withoutFailedWrites(p plan.Plan) (rest plan.Plan, dropped bool) {
	why, last := map[record.ID]string{}, ""
	for _, i := range p.Changes() {
		if reason, failed := a.todo.failure(i.Path); failed {
			last = "it waits for " + a.o.absolute(i.Path) + ", which cannot be written: " + reason
			why[i.WriteID()] = last
		}
	}
	if last == "" {
		return p, false
	}
	why[record.ID{}] = last
	p.DropChanges(func(i plan.Item) bool {
		reason, yes := why[i.WriteID()]
		if _, failed := a.todo.failure(i.Path); yes && !failed {
			a.todo.setFailing(i.Path, reason)
		}
		return yes
	})
	return p, true
}
