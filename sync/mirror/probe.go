package mirror

import (
	"context"
	"errors"
	"slices"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror/internal/check"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/step"
	"syncagent/sync/trigger"
)

// Options.Probe is the last part of a trial. The pass waits for it, so a state that the probe has not passed is never the last good
// one. If a later change cannot wait, the change on trial goes back without a verdict, and the next pass tries both together.

// DefaultHold is Options.Hold of a mirror that sets none.
const DefaultHold = check.DefaultHold

// maxYields is how many probes in a row give way to later changes. The next one runs to its verdict: a value that is written all the
// time must neither keep a good change out nor a bad one live. Only what takes a value away still ends it.
const maxYields = 2

// probes reports whether the probe judges a change. A mirror that fills an empty directory has nothing to go back to, and its service
// may wait for these files before it starts.
func (rb *rollback) probes(trial []journal.Undo) bool {
	s := rb.s
	replaces := slices.ContainsFunc(trial, func(t journal.Undo) bool { return t.Saved })
	return len(s.m.o.Probe) > 0 && (!s.stepper.Fills() || s.stepper.Once || replaces)
}

// probe lets the triggers see the files as they are, and has judge run the probe. Meanwhile no command waits for this mirror.
func (rb *rollback) probe(ctx context.Context, paths []string, judge func(*check.Probe, context.Context) trigger.Result) trigger.Result {
	s, changed := rb.s, layout.NewSet(paths...)
	s.m.filled.Store(true)
	s.m.probing.Store(true)
	defer s.m.probing.Store(false)
	s.notify()
	s.m.o.Triggers.Ignore()
	defer s.m.o.Triggers.Changing(ctx)
	if s.stepper.Once {
		_ = s.m.o.Triggers.RunPending(ctx, s.m.ran(s.j)) // Loaded finds what failed
	}
	r := judge(&check.Probe{
		Job: s.checker.job(s.m.o.Probe, paths), Hold: s.m.o.Hold,
		Loaded: func() (bool, error) { return check.Loaded(s.j, s.m.o.Triggers, s.m.o.Prefix, changed) }, Overtaken: rb.overtaken,
	}, ctx)
	if !errors.Is(r.Err, check.ErrOvertaken) {
		s.m.yields = 0
	}
	return r
}

// isDown reports whether the service is known to fail with the files as they are.
func (rb *rollback) isDown(ctx context.Context) bool {
	job := rb.s.checker.job(rb.s.m.o.Probe, nil)
	return rb.failure != "" || len(rb.s.m.o.Probe) > 0 && job.Run(ctx).Err != nil
}

// overtaken implements check.Probe.Overtaken. After a crash the trial is finished before the source is watched.
func (rb *rollback) overtaken() (waits, mayRepair bool) {
	s := rb.s
	if s.inbox == nil {
		return !s.stepper.Once, !s.stepper.Once && s.sourceHasMoved()
	}
	gaveWay := s.m.yields >= maxYields
	waits = s.inbox.Has(func(path string, c Change) bool {
		return s.m.filter.Takes(record.Relative(s.m.o.Prefix, path)) && (!gaveWay || s.takesAway(c))
	})
	return waits, waits && !gaveWay && s.lasting.Load()
}

// takesAway reports whether a change ends a value without a later one: it has expired, was deleted, or its author was revoked.
func (s *session) takesAway(c Change) bool {
	had, _ := s.desired.At(s.desired.Relative(c.Path))
	if c.MadeOf == "" {
		return c.Deleted || c.Version.Compare(had.Version) < 0
	}
	now := step.ParseValues(c.MadeOf)
	for path, v := range step.ParseValues(had.MadeOf).Shown() {
		if now[path].Compare(v) < 0 {
			return true
		}
	}
	return false
}

// sourceHasMoved reports whether the source has shown anything else than the files when it was listed, apart from values with a TTL.
func (s *session) sourceHasMoved() (moved bool) {
	for path, d := range s.desired.Files {
		b, _ := s.j.Base(path)
		moved = moved || d.Expires.IsZero() && b.Version != d.Version
	}
	s.j.EachBase(func(path string, b plan.Base) {
		moved = moved || b.Expires.IsZero() && !s.desired.Has(path)
	})
	return moved
}

// yield takes a change back whose probe was overtaken. Nothing is refused.
func (rb *rollback) yield(trial []journal.Undo) error {
	rb.ran = false
	rb.s.outdated++
	rb.s.m.yields++
	if err := rb.s.j.Append(rb.goesBack(trial)); err != nil {
		return err
	}
	return rb.takeBack(trial)
}
