package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/tree"
	"syncagent/sync/trigger"
)

// allOrNothing reports whether a pass must stage every file before it makes any visible. Check, trial, probe and swap need this.
func (m *Mirror) allOrNothing() bool { return m.o.canRefuse() || m.swaps() }

// applyAllOrNothing carries out the plan as one change. Nothing of it is visible before everything is staged and checked.
func (s *session) applyAllOrNothing(ctx context.Context, p plan.Plan) error {
	var err error
	if s.m.swaps() {
		err = s.generations.links(func(string) bool { return false })
	} else {
		err = s.removeIdleDirs(p.Unmanaged) // empty directories that a crash left would be in the way
	}
	if err != nil {
		return err
	}
	if len(p.Write)+len(p.RemoveFirst)+len(p.Remove) == 0 {
		return s.removeFiles(nil, p.Forget)
	}
	if err := s.top.ClearDir(layout.NextDir); err != nil {
		return err
	}
	defer s.clearNext()
	p.Write, err = s.writable(p)
	if err != nil {
		return err
	}
	outdated := s.outdated
	files, err := s.stageAll(ctx, p.Write)
	if err != nil {
		return err
	}
	if s.outdated > outdated {
		return nil // all or nothing: the watch is about to report what is gone
	}
	if rest, dropped := s.withoutFailedWrites(p); dropped {
		return s.applyAllOrNothing(ctx, rest)
	}
	if !slices.ContainsFunc(files, func(f staged) bool { return f.temp != "" }) && len(p.RemoveFirst)+len(p.Remove) == 0 {
		return s.replace(p, files) // nothing that anybody could see changes
	}
	if err := s.completeNext(p, files); err != nil {
		return fmt.Errorf("stage unchanged files: %w", err)
	}
	if err := s.checker.checkStaged(ctx, p, files); err != nil || s.stepper.Refused != "" {
		return err
	}
	if err := s.rollback.oweIfForced(p, files); err != nil {
		return err
	}
	goLive := s.generations.goLive
	if !s.m.swaps() {
		if err := s.rollback.backUp(p, files); err != nil {
			return err
		}
		if rest, dropped := s.withoutFailedWrites(p); dropped {
			return s.applyAllOrNothing(ctx, rest)
		}
		goLive = s.replace
	}
	defer s.checker.withhold(ctx)()
	if err := goLive(p, files); err != nil {
		return err
	}
	if err := s.checker.checkPlaced(ctx, p); err != nil {
		return err
	}
	return s.rollback.conclude(ctx)
}

// writable returns the writes that can be done once p.RemoveFirst is gone.
func (s *session) writable(p plan.Plan) ([]plan.Item, error) {
	leaving := make(layout.Set, len(p.RemoveFirst))
	for _, i := range p.RemoveFirst {
		leaving[i.Path] = true
	}
	return s.filterItems(p.Write, func(i plan.Item) error {
		err := s.blocked(i, leaving)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // else the directory will be made
			return err
		}
		if s.generations.live != nil { // the name in the root becomes a link
			if info, err := s.root.Dir.Lstat(layout.First(i.Path)); err == nil && info.IsDir() {
				return tree.ErrDirInWay
			}
		}
		return nil
	})
}

// replace makes the change visible.
func (s *session) replace(p plan.Plan, files []staged) error {
	if err := s.removeFiles(p.RemoveFirst, nil); err != nil {
		return err
	}
	items := make([]plan.Item, 0, len(files))
	for _, f := range files {
		items = append(items, f.item)
	}
	if _, err := s.makeDirs(items); err != nil {
		return err
	}
	files = slices.DeleteFunc(files, func(f staged) bool { _, failed := s.failing[f.item.Path]; return failed })
	if err := s.place(files); err != nil {
		return err
	}
	return s.removeFiles(p.Remove, p.Forget)
}

func (s *session) clearNext() {
	if err := s.top.ClearDir(layout.NextDir); err != nil {
		s.m.o.Log.Warn("cannot remove staged files", "dir", s.m.o.Dir, "error", err)
	}
}

// completeNext links the unchanged files into the staging directory.
func (s *session) completeNext(p plan.Plan, files []staged) error {
	from, stay := "", layout.Set{}
	switch {
	case s.m.swaps():
		var err error
		from = s.j.Summary().Generation + "/"
		stay, err = s.generations.remainingFiles(p)
		if err != nil {
			return err
		}
	case !s.checker.staged():
		return nil // nobody looks
	default:
		s.j.EachFile(func(path string) { stay[path] = true })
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
	return s.top.LinkStaged(from, slices.Sorted(maps.Keys(stay)), s.tree, s.m.swaps())
}

func runCommand(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result {
	return c.Run(ctx, stdin, env...)
}

// withoutFailedWrites returns the plan without the writes of which a path failed. It is for changes that become visible as a
// whole. All paths of a failed write wait, and so do removals of which the write is not known. Dropped reports whether
// anything was left out.
func (s *session) withoutFailedWrites(p plan.Plan) (rest plan.Plan, dropped bool) {
	why, last := map[record.ID]string{}, ""
	for _, i := range p.Changes() {
		if reason, failed := s.failing[i.Path]; failed {
			last = "it waits for " + s.desired.Absolute(i.Path) + ", which cannot be written: " + reason
			why[i.WriteID()] = last
		}
	}
	if last == "" {
		return p, false
	}
	why[record.ID{}] = last
	p.DropChanges(func(i plan.Item) bool {
		reason, yes := why[i.WriteID()]
		if _, failed := s.failing[i.Path]; yes && !failed {
			s.setFailing(i.Path, reason)
		}
		return yes
	})
	return p, true
}
