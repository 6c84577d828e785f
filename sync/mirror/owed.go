package mirror

import (
	"context"
	"maps"
	"slices"

	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/trigger"
)

// Options.Trial is also the command that makes a service load its files. After a rollback, and after a step that nothing can refuse,
// it has to run like a trigger: until it succeeds. The journal has marks for that run before the files change, under the name of a
// trigger that no file can have. Only a run that succeeds removes them, whatever the source shows by then.

const owedName = journal.Trial

// loader runs Options.Trial, and keeps track of the runs that are owed.
type loader struct {
	site
	commands  *commands
	backlog   *backlog
	lockCheck *lockCheck

	failure   string // why the run that is owed failed; empty: none is owed, or none has run
	output    []byte // of that run
	ran       bool   // the command has run in this pass, for the files as they are
	recovered bool   // see beforeRetry
}

// lastFailure returns why the run that is owed failed, and lastOutput what it printed.
func (ld *loader) lastFailure() string { return ld.failure }
func (ld *loader) lastOutput() []byte  { return ld.output }

// staysDown reports whether the run that is owed fails, and has not succeeded since before this step.
func (ld *loader) staysDown() bool { return ld.failure != "" && !ld.recovered }

// filesChanged notes that the command has not seen the files as they are.
func (ld *loader) filesChanged() { ld.ran = false }

// stepEnded ends what beforeRetry has found.
func (ld *loader) stepEnded() { ld.recovered = false }

// try runs the command for changed paths.
func (ld *loader) try(ctx context.Context, paths []string) trigger.Result {
	defer ld.backlog.block(!ld.ran)()
	ld.ran = true
	return ld.commands.try(ctx, paths)
}

// owe returns a record that asks for a run for these paths.
func (ld *loader) owe(paths []string) journal.Record {
	if len(ld.o.Trial) == 0 {
		return journal.Record{}
	}
	return journal.Record{Due: journal.NewMarks(owedName, paths, ld.j.Summary().Seq)}
}

// oweWithoutTrial records that a run is owed for a change that goes live without a trial.
func (ld *loader) oweWithoutTrial(p plan.Plan, files []staged) error {
	if len(ld.o.Trial) == 0 {
		return nil
	}
	ld.filesChanged()
	return ld.j.Append(ld.owe(visiblePaths(p, files)))
}

// owed returns the paths for which a run is owed.
func (ld *loader) owed() []string {
	if len(ld.o.Trial) == 0 {
		return nil
	}
	return slices.Sorted(maps.Keys(ld.j.DueOf(owedName)))
}

// pay records, in one line with n, that the command has succeeded with the files as they are.
func (ld *loader) pay(n journal.Record) error {
	if len(ld.owed()) > 0 {
		n.Ran = &journal.Ran{Trigger: owedName, Seq: ld.j.Summary().Seq}
	}
	ld.failure = ""
	return ld.j.Append(n)
}

// runOwed runs the command if a run is owed. It sets ld.failure.
func (ld *loader) runOwed(ctx context.Context) error {
	paths := ld.owed()
	if len(paths) == 0 || ld.staysHeld() {
		return nil
	}
	if !ld.lockCheck.mayRun(ctx, paths) {
		return ctx.Err()
	}
	ld.lock.oweProbe(paths)
	r := ld.try(ctx, paths)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if r.Err != nil {
		ld.failure, ld.output = r.Err.Error(), r.Output
		return ld.j.Tried(journal.Ran{Trigger: owedName, Seq: ld.j.Summary().Seq, Failed: owedFails(ld.failure)})
	}
	ld.commands.settings.owedRunPassed()
	return ld.pay(journal.Record{})
}

// afterPass runs the command if a run is owed and due: the files have changed, or it is time for a retry.
func (ld *loader) afterPass(ctx context.Context, due bool) error {
	defer func() { ld.ran = false }()
	released := ld.o.Triggers.IsHeld() && !ld.staysHeld()
	if ld.ran || (!due && !released) {
		return nil
	}
	return ld.runOwed(ctx)
}

// beforeRetry runs the command on the old files before a step is tried again whose rollback did not help. If it succeeds now, the
// service is back, and another failure of the step is the fault of its files.
func (ld *loader) beforeRetry(ctx context.Context) error {
	if len(ld.owed()) == 0 {
		return nil
	}
	err := ld.runOwed(ctx)
	ld.recovered = len(ld.owed()) == 0
	return err
}

// isDown reports whether the service is known to fail with the files as they are.
func (ld *loader) isDown(ctx context.Context) bool {
	if ld.failure != "" {
		return true
	}
	job := ld.commands.probeJob(nil)
	return len(ld.o.Probe) > 0 && job.Run(ctx).Err != nil
}
