package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror/internal/desired"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/step"
)

// stepOptions returns the settings of a session's Stepper; once is that of Once.
func (m *Mirror) stepOptions(j *journal.Journal, once bool) step.Options {
	waves := len(m.o.Waves) > 0 && !once
	return step.Options{
		Journal: j, Gate: m.gate,
		Prefix: m.o.Prefix, File: m.o.File, Direction: m.o.Mode.direction(), RestoreDrift: m.o.Drift == DriftRestore,
		Waves: waves, Guarded: waves || m.o.canRefuse(), Once: once, Running: m.o.Running, Work: &m.work,
		Commands: fmt.Sprintf("%s %q %q", m.o.digestCheck(), m.o.Trial, m.o.Probe),
		Takes: func(path string) bool { // other hosts name these paths
			return layout.CheckName(path) == "" && m.filter.Takes(path) && !record.Reserved(m.o.absolute(path))
		},
	}
}

// directory implements step.Directory, whose comments say what the methods do.
type directory struct {
	*fetcher
	desired     *desired.State
	todo        *worklist
	apply       func(context.Context, plan.Plan) error
	beforeRetry func(context.Context) error
}

func (d *directory) Apply(ctx context.Context, p plan.Plan) error { return d.apply(ctx, p) }

func (d *directory) Desired(path string) (plan.Desired, bool) { return d.desired.At(path) }
func (d *directory) DesiredPaths() []string                   { return slices.Collect(maps.Keys(d.desired.Files)) }
func (d *directory) Outdated() bool                           { return d.todo.outdated > 0 }
func (d *directory) Failure(path string) string               { return d.todo.failing[path] }
func (d *directory) Mark(path string)                         { d.todo.mark(path) }
func (d *directory) BeforeRetry(ctx context.Context) error    { return d.beforeRetry(ctx) }

func (d *directory) Pin(path string, to plan.Desired) {
	if to.Version.IsZero() {
		d.desired.Remove(d.desired.Absolute(path), d.todo.mark)
	} else {
		d.desired.Set(path, to, d.todo.mark)
	}
}

func (d *directory) Fail(path, why string) {
	if _, left := d.todo.dirty[path]; left {
		d.todo.setFailing(path, why)
	}
}

// composition is a Composer as a step.Composer.
type composition struct {
	o       *Options
	source  Composer
	observe func(*plan.Item) error
}

func (c composition) Explain(ctx context.Context, versions map[string]record.Version) (map[string]step.Cause, error) {
	absences, err := c.source.Explain(ctx, versions)
	return causesOf(absences), err
}

func (c composition) Compose(ctx context.Context, values Values) (plan.Desired, bool, error) {
	f, ok, err := c.source.Compose(ctx, values)
	i := plan.Item{Path: c.o.File, Desired: c.o.desiredOf(f)}
	if ok && err == nil {
		_ = c.observe(&i) // it finds the mode; the plan reports a file that cannot be looked at
	}
	return i.Desired, ok, err
}
