package mirror

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror/internal/displaced"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/step"
)

// newStepper returns the Stepper of a session; once is that of Once.
func (s *session) newStepper(once bool) *step.Stepper {
	m := s.m
	waves := len(m.o.Waves) > 0 && !once
	o := step.Options{
		Dir: &directory{s: s, displaced: displaced.Files{State: m.state()}}, Journal: s.j, Gate: m.gate,
		Prefix: m.o.Prefix, File: m.o.File, Direction: m.o.Mode.direction(), RestoreDrift: m.o.Drift == DriftRestore,
		Waves: waves, Guarded: waves || m.o.canRefuse(), Once: once, Running: m.o.Running, Work: &m.work,
		Commands: fmt.Sprintf("%s %q %q", m.digestCheck(), m.o.Trial, m.o.Probe),
	}
	o.Takes = func(path string) bool { // other hosts name these paths
		return layout.CheckName(path) == "" && m.filter.Takes(path) && !record.Reserved(record.Join(m.o.Prefix, path))
	}
	if c := m.composer(); c != nil {
		o.Composer = composition{s, c}
	}
	return step.New(o)
}

// directory is a session as a step.Directory, whose comments say what the methods do.
type directory struct {
	s         *session
	displaced displaced.Files
}

func (d *directory) Desired(path string) (plan.Desired, bool) { return d.s.desired.At(path) }
func (d *directory) DesiredPaths() []string                   { return slices.Collect(maps.Keys(d.s.desired.Files)) }
func (d *directory) Outdated() bool                           { return d.s.outdated > 0 }
func (d *directory) Failure(path string) string               { return d.s.failing[path] }
func (d *directory) Mark(path string)                         { d.s.mark(path) }
func (d *directory) BeforeRetry(ctx context.Context) error    { return d.s.rollback.beforeRetry(ctx) }

func (d *directory) Pin(path string, to plan.Desired) {
	if to.Version.IsZero() {
		d.s.desired.Remove(d.s.desired.Absolute(path), d.s.mark)
	} else {
		d.s.desired.Set(path, to, d.s.mark)
	}
}

func (d *directory) Fail(path, why string) {
	if _, left := d.s.dirty[path]; left {
		d.s.setFailing(path, why)
	}
}

func (d *directory) SameContent(ctx context.Context, items []plan.Item) (layout.Set, error) {
	return d.s.sameContent(ctx, items)
}

func (d *directory) Causes(ctx context.Context, versions map[string]record.Version) (map[string]step.Cause, error) {
	if len(versions) == 0 {
		return map[string]step.Cause{}, nil
	}
	absences, err := d.s.m.src.Absences(ctx, versions)
	if err != nil {
		return nil, fmt.Errorf("ask for what is gone below %s: %w", d.s.m.o.Prefix, err)
	}
	return causesOf(absences), nil
}

func causesOf(absences map[string]Absence) map[string]step.Cause {
	causes := make(map[string]step.Cause, len(absences))
	for path, why := range absences {
		causes[path] = step.Cause(why)
	}
	return causes
}

func (d *directory) Present(ctx context.Context) (step.Values, error) {
	now := step.Values{}
	_, err := d.s.m.src.List(ctx, d.s.m.o.Prefix, func(f File) error {
		d.s.m.work.Step()
		now[f.Path] = f.Version
		return nil
	})
	return now, err
}

func (d *directory) Describe(ctx context.Context, versions map[string]record.Version) (map[string]plan.Desired, error) {
	var items []plan.Item
	for path, v := range versions {
		items = append(items, plan.Item{Path: path, Desired: plan.Desired{Version: v}})
	}
	found := map[string]plan.Desired{}
	for some := range slices.Chunk(items, chunkFiles) {
		_, err := d.s.fetch(ctx, some, func(i plan.Item, f File, _ io.Reader) error {
			if !f.Version.IsZero() { // else it is damaged
				found[i.Path] = d.s.m.desiredOf(f)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

func (d *directory) Apply(ctx context.Context, p plan.Plan) error {
	s := d.s
	if len(p.Changes()) > 0 && s.stepper.Waves { // without waves the change has just come, and follow has said so
		s.m.o.Triggers.Changing(ctx)
	}
	if err := s.stepper.NoteAttempt(func() bool { return s.rollback.isDown(ctx) }); err != nil {
		return err
	}
	if err := s.m.settings.keepChanges(p); err != nil {
		return err
	}
	if err := d.saveDisplaced(ctx, p.Changes()); err != nil {
		return err
	}
	if err := s.j.EndStep(journal.StepEnd{}); err != nil { // what the pass has published is no part of the step
		return err
	}
	err := s.endStep(s.apply(ctx, p))
	s.keeper.conclude(err == nil)
	s.rollback.recovered = false
	if err != nil {
		return err
	}
	return d.displaced.Restore(d.trees(), s.j)
}

func (d *directory) trees() displaced.Trees { return displaced.Trees{Root: d.s.top, Own: d.s.tree} }

// saveDisplaced saves the files of others and the local edits that a rollout replaces.
func (d *directory) saveDisplaced(ctx context.Context, changes []plan.Item) error {
	s := d.s
	inTheWay, asked := []plan.Item{}, map[string]record.Version{}
	for _, i := range changes {
		if s.m.o.Mode == ModePull && d.displaces(i) {
			inTheWay, asked[s.desired.Absolute(i.Path)] = append(inTheWay, i), record.Version{}
		}
	}
	causes, err := d.Causes(ctx, asked)
	if err != nil {
		return err
	}
	byRollout := slices.DeleteFunc(inTheWay, func(i plan.Item) bool { return causes[s.desired.Absolute(i.Path)] != step.Rollout })
	return d.displaced.Save(d.trees(), byRollout)
}

// displaces reports whether a change replaces something that the store cannot give back.
func (d *directory) displaces(i plan.Item) bool {
	s := d.s
	if !i.HasBase {
		mayExist := i.OnDisk.Kind != plan.Absent || s.m.swaps()
		return mayExist && displaced.InTheWay(s.top, i.Path)
	}
	if !s.m.o.keepsEdits() || i.OnDisk.SameAsBase || i.Base.Left != nil {
		return false
	}
	return i.OnDisk.Kind == plan.Absent || displaced.InTheWay(s.tree, i.Path)
}

// composition is a Composer as a step.Composer.
type composition struct {
	s      *session
	source Composer
}

func (c composition) Explain(ctx context.Context, versions map[string]record.Version) (map[string]step.Cause, error) {
	absences, err := c.source.Explain(ctx, versions)
	return causesOf(absences), err
}

func (c composition) Compose(ctx context.Context, values Values) (plan.Desired, bool, error) {
	f, ok, err := c.source.Compose(ctx, values)
	i := plan.Item{Path: c.s.m.o.File, Desired: c.s.m.desiredOf(f)}
	if ok && err == nil {
		_ = c.s.observe(&i) // it finds the mode; the plan reports a file that cannot be looked at
	}
	return i.Desired, ok, err
}
