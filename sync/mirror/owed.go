package mirror

import (
	"context"
	"maps"
	"slices"

	"syncagent/internal/startlimit"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
)

// Options.Trial is also the command that makes a service load its files. After a rollback, and after a step that nothing can refuse,
// it has to run like a trigger: until it succeeds. The journal has marks for that run before the files change, under the name of a
// trigger that no file can have. Only a run that succeeds removes them, whatever the source shows by then.

const owedName = journal.Trial

// owe returns a record that asks for a run for these paths.
func (rb *rollback) owe(paths []string) journal.Record {
	if len(rb.s.m.o.Trial) == 0 {
		return journal.Record{}
	}
	return journal.Record{Due: journal.NewMarks(owedName, paths, rb.s.j.Summary().Seq)}
}

// oweIfForced records that a run is owed for a change that goes live without a trial.
func (rb *rollback) oweIfForced(p plan.Plan, files []staged) error {
	if len(rb.s.m.o.Trial) == 0 || rb.onTrial() {
		return nil
	}
	rb.ran = false
	return rb.s.j.Append(rb.owe(visiblePaths(p, files)))
}

// owed returns the paths for which a run is owed.
func (rb *rollback) owed() []string {
	if len(rb.s.m.o.Trial) == 0 {
		return nil
	}
	return slices.Sorted(maps.Keys(rb.s.j.DueOf(owedName)))
}

// paid returns the record of a run that succeeded; nil if none was owed.
func (rb *rollback) paid() *journal.Ran {
	if len(rb.owed()) == 0 {
		return nil
	}
	return &journal.Ran{Trigger: owedName, Seq: rb.s.j.Summary().Seq}
}

// runOwed runs the command if a run is owed. It sets rb.failure.
func (rb *rollback) runOwed(ctx context.Context) error {
	paths := rb.owed()
	if len(paths) == 0 {
		return nil
	}
	r := rb.try(ctx, paths)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if r.Err != nil {
		rb.failure, rb.output = r.Err.Error(), r.Output
		if advice := startlimit.Advice(rb.s.m.o.Trial, r.Output); advice != "" {
			rb.failure += " (" + advice + ")"
		}
		return rb.s.j.Tried(journal.Ran{Trigger: owedName, Seq: rb.s.j.Summary().Seq, Failed: owedFails(rb.failure)})
	}
	rb.failure = ""
	return rb.s.j.Append(journal.Record{Ran: rb.paid()})
}

// afterPass runs the command if a run is owed, and either the files have changed or it is time for a retry.
func (rb *rollback) afterPass(ctx context.Context) error {
	defer func() { rb.ran = false }()
	if rb.ran || !rb.s.stepper.Retry && len(rb.s.changes) == 0 {
		return nil
	}
	return rb.runOwed(ctx)
}

// beforeRetry runs the command on the old files before a step is tried again whose rollback did not help. If it succeeds now, the
// service is back, and another failure of the step is the fault of its files.
func (rb *rollback) beforeRetry(ctx context.Context) error {
	if len(rb.owed()) == 0 {
		return nil
	}
	err := rb.runOwed(ctx)
	rb.recovered = rb.failure == ""
	return err
}
