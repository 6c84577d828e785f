package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/step"
)

// newStepper returns the Stepper of a session.
func newStepper(at site, gate *step.Gate, dir step.Directory, lookout step.Lookout) *step.Stepper {
	o := at.o
	stepping := step.Options{
		Dir: dir, Journal: at.j, Gate: gate, Lookout: lookout,
		Prefix: o.Prefix, File: o.File, Direction: o.Mode.direction(), RestoreDrift: o.Drift == DriftRestore,
		Waves: at.waves(), Probes: len(o.Probe) > 0, Guarded: at.guarded, Once: at.once, Running: o.Running, Work: at.work,
		Commands: fmt.Sprintf("%s %q %q", o.digestCheck(), o.Trial, o.Probe),
		Takes: func(path string) bool { // other hosts name these paths
			return layout.CheckName(path) == "" && at.filter.Takes(path) && !record.Reserved(o.absolute(path))
		},
	}
	if at.lock != nil {
		stepping.MayRun = at.lock.mayRun
	}
	if at.kind.composer != nil {
		stepping.Composer = composition{at, at.kind.composer}
	}
	return step.New(stepping)
}

// directory implements step.Directory, whose comments say what the methods do.
type directory struct {
	*fetcher
	apply       func(context.Context, plan.Plan) error
	beforeRetry func(context.Context) error
}

func (d *directory) Apply(ctx context.Context, p plan.Plan) error { return d.apply(ctx, p) }

func (d *directory) Desired(path string) (plan.Desired, bool) { return d.desired.At(path) }
func (d *directory) DesiredPaths() []string                   { return slices.Collect(maps.Keys(d.desired.Files)) }
func (d *directory) Outdated() bool                           { return d.todo.outdatedWrites() > 0 }
func (d *directory) Failure(path string) string               { return d.todo.found().failing[path] }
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
	if d.todo.isMarked(path) {
		d.todo.setFailing(path, why)
	}
}

// composition is a Composer as a step.Composer.
type composition struct {
	site
	Composer
}

func (c composition) Compose(ctx context.Context, values Values) (plan.Desired, bool, error) {
	f, ok, err := c.Composer.Compose(ctx, values)
	i := plan.Item{Path: c.o.File, Desired: c.o.desiredOf(f)}
	if ok && err == nil {
		_ = c.dir.observe(&i) // it finds the mode; the plan reports a file that cannot be looked at
	}
	return i.Desired, ok, err
}
