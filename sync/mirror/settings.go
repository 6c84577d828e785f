package mirror

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/check"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/savepoint"
	"syncagent/sync/trigger"
)

// A mirror that finds a savepoint in its state directory has its settings on trial; see StateDir. It runs as always, with three
// additions. It keeps each file in the savepoint before it first changes it. Its triggers run without delay. And when it has its files,
// it runs those tests on them that no change has made it run: the check, the commands if they are new, and the probe.

// settingsAgain is how soon a test of the settings is repeated after a failure, which another service may be about to repair.
const settingsAgain = time.Second

// settingsTrial is the state of that trial. A nil one does nothing. Only Run uses it, except for commandRuns.
type settingsTrial struct {
	stateDir string
	root     savepoint.Root
	triggers *trigger.Runner
	recorder *savepoint.Recorder
	log      *slog.Logger

	point  *savepoint.Point // nil: not opened yet
	record savepoint.Trial
	passed progress.Tests // by the files as they are
	loaded bool           // the commands have been asked for their run
	next   time.Time      // no test runs before then

	probeFailed bool // the last step was refused by the probe, after the time to come up

	continues bool // the mirror had this directory and prefix before the trial
}

// findSettingsTrial returns nil unless the state directory has a savepoint.
func (m *Mirror) findSettingsTrial() *settingsTrial {
	if !savepoint.Exists(m.o.StateDir) {
		return nil
	}
	t := &settingsTrial{
		stateDir: m.o.StateDir, root: savepoint.Root{Dir: m.o.Dir, File: m.o.File}, triggers: m.o.Triggers,
		recorder: &savepoint.Recorder{StateDir: m.o.StateDir}, log: m.o.Log,
	}
	t.triggers.SkipDelays(true)
	t.triggers.OnRun(func() func() { return t.commandRuns(true) })
	return t
}

// commandRuns records that a command other than a check runs, until end is called. Loads is false for a probe.
func (t *settingsTrial) commandRuns(loads bool) (end func()) {
	if t == nil {
		return func() {}
	}
	if err := t.recorder.CommandBegins(loads); err != nil {
		t.log.Warn("cannot record that a command runs: a rollback of the settings may remove a directory that it mounts", "error", err)
		return func() {}
	}
	return func() { _ = t.recorder.CommandEnded() } // without that record, new directories stay
}

// begin is called before a session touches the directory. Recovery and a conversion from or to a swap move files outside of any plan.
func (t *settingsTrial) begin(j *journal.Journal, swaps bool) error {
	if t == nil {
		return nil
	}
	now := j.Summary()
	if t.point == nil {
		t.continues = now.Header.ID != ""
		if err := t.open(now.Refused.Change); err != nil {
			return t.unlessEnded(err)
		}
	}
	paths := undoPaths(now.Undo)
	for _, f := range now.Staged {
		paths = append(paths, f.Path)
	}
	if swaps != (now.Generation != "") || now.Swap != nil {
		paths = append(paths, filesOf(j)...)
	}
	return t.keep(paths)
}

// open opens the savepoint. Refused is the change that the journal has a refusal of.
func (t *settingsTrial) open(refused string) (err error) {
	t.record, err = savepoint.ReadTrial(t.stateDir)
	if err != nil {
		return err
	}
	t.point, err = savepoint.Open(t.stateDir)
	if err != nil || t.record.Verdict.Result != progress.ResultUnknown {
		return err
	}
	t.record.Excused = refused
	return t.note(stillOpen)
}

// keepChanges is called before a plan is carried out. It leaves the files to keepReplaced that may turn out to be right already: they
// would have a second hard link for the whole trial, and cron ignores such a file.
func (t *settingsTrial) keepChanges(p plan.Plan, swaps bool) error {
	if t == nil || t.point == nil {
		return nil
	}
	paths := plan.Paths(p.Removals())
	for _, i := range p.Write {
		if swaps || i.OnDisk.Kind != plan.Regular {
			paths = append(paths, i.Path)
		}
	}
	return t.keep(paths)
}

// keepAbsence is called before the root is opened, which makes a missing one. If that may stand in the place of a file, no command
// keeps it.
func (t *settingsTrial) keepAbsence(mayBeFile bool) error {
	if t == nil || t.point == nil {
		return nil
	}
	err := t.recorder.MakesDir(t.root.Dir)
	if err == nil && mayBeFile {
		err = t.point.KeepAbsence(t.root)
	}
	return t.unlessEnded(err)
}

// keepReplaced is called before staged files are put in place.
func (t *settingsTrial) keepReplaced(files []staged) error {
	if t == nil || t.point == nil {
		return nil
	}
	return t.keep(visiblePaths(plan.Plan{}, files))
}

func (t *settingsTrial) keep(paths []string) error {
	if !savepoint.Exists(t.stateDir) {
		t.close()
		return nil
	}
	return t.unlessEnded(t.point.Keep(t.root, paths))
}

// unlessEnded returns an error of the savepoint, unless its manager has removed it meanwhile.
func (t *settingsTrial) unlessEnded(err error) error {
	if err == nil {
		return nil
	}
	if savepoint.Exists(t.stateDir) {
		return fmt.Errorf("keep the files for a trial of the settings: %w", err)
	}
	t.close()
	return nil
}

func (t *settingsTrial) close() {
	if t == nil {
		return
	}
	if t.point != nil {
		t.point.Close()
	}
	t.point = nil
	t.triggers.SkipDelays(false)
}

// hasKept reports whether the savepoint has the marker of a root.
func (t *settingsTrial) hasKept(root savepoint.Root) bool {
	return t != nil && t.point != nil && t.point.HasRoot(root)
}

// undecided reports whether the verdict may still change.
func (t *settingsTrial) undecided() bool { return t != nil && t.point != nil && !t.record.Final }

// stepEnded takes in the tests of a change, which need not run again.
func (t *settingsTrial) stepEnded(end journal.StepEnd) {
	if t != nil && !end.Undone {
		t.passed |= end.Tests
	}
}

// checkPassed ends a refusal by the check: a command or a probe may take longer than the manager waits for a repair.
func (t *settingsTrial) checkPassed() {
	if t.undecided() && t.record.Verdict.Failure == progress.FailureCheck {
		_ = t.note(stillOpen) // the next verdict meets the same error
	}
}

// owedRunPassed notes that the command has succeeded after a rollback or a forced change, so it need not run for these files again.
func (t *settingsTrial) owedRunPassed() {
	if t != nil {
		t.passed |= progress.TestCommand
	}
}

// noteProbe takes in the result of the probe of a step.
func (t *settingsTrial) noteProbe(err error) {
	if t != nil {
		t.probeFailed = err != nil && !errors.Is(err, check.ErrNotLoaded) && !errors.Is(err, check.ErrOvertaken)
	}
}

// mirrorFails records that no session can run.
func (t *settingsTrial) mirrorFails(state State, err error) {
	if t.undecided() {
		_ = t.note(refusalOf("it is "+string(state), 0, err.Error())) // the manager has a time limit
	}
}

// finding is a verdict on the settings, with the fields of savepoint.Trial.
type finding struct {
	progress.Verdict
	final  bool
	detail string
}

var stillOpen = finding{Result: progress.ResultOpen}

func refusalOf(why string, kind progress.FailureKind, detail string) finding {
	return finding{Result: progress.ResultRefused, Why: why, Failure: kind, detail: detail}
}

func (t *settingsTrial) note(f finding) error {
	next := t.record
	next.Verdict, next.Final, next.Detail = f.Verdict, f.final, f.detail
	if next == t.record {
		return nil
	}
	if err := t.point.Record(next); err != nil {
		return t.unlessEnded(err)
	}
	t.record = next
	t.triggers.SkipDelays(!f.final)
	return nil
}

// trySettings takes the trial as far as it can after a pass, and records the verdict.
func (s *session) trySettings(ctx context.Context) error {
	t := s.settings
	if !t.undecided() || time.Now().Before(t.next) {
		return nil
	}
	f, err := s.testSettings(ctx)
	if err := errors.Join(err, ctx.Err()); err != nil || !t.undecided() {
		return err
	}
	if r := s.lockCheck.failure(); r.Err != nil && f.Result == progress.ResultOpen { // the trial would keep the lock while a command waits
		f = refusalOf(fmt.Sprint("its check fails: ", r.Err), progress.FailureCheck, string(r.Output))
	}
	if f.Result == progress.ResultRefused {
		t.next = time.Now().Add(settingsAgain)
	}
	return t.note(f)
}

// testSettings runs the tests that are missing.
func (s *session) testSettings(ctx context.Context) (finding, error) {
	t, o, paths := s.settings, s.o, filesOf(s.j)
	if f, lacks := s.lacksFiles(); lacks {
		return f, nil
	}
	if len(paths) == 0 {
		return s.testWithoutFiles(ctx), nil
	}
	needs := func(test progress.Tests, command []string) bool { return len(command) > 0 && !t.passed.Has(test) }
	if needs(progress.TestCheck, o.Check) {
		r := s.commands.checkLive(ctx, paths)
		if r.Err != nil {
			return refusalOf(fmt.Sprint("its check fails: ", r.Err), progress.FailureCheck, string(r.Output)), nil //nolint:nilerr // a refusal is an outcome
		}
		t.passed |= progress.TestCheck
	}
	if t.record.Load && !t.loaded {
		if err := s.loadOnce(ctx, paths); err != nil {
			return finding{}, err
		}
		t.loaded = true
	}
	if f, lacks := s.lacksRuns(); lacks {
		return f, nil
	}
	if needs(progress.TestProbe, o.Probe) {
		if r := s.probeSettings(ctx, paths); r.Err != nil {
			f := refusalOf(fmt.Sprint("its probe fails: ", r.Err), progress.FailureCommand, string(r.Output))
			f.final = true // the application has had its time to come up
			return f, nil  //nolint:nilerr // a refusal is an outcome
		}
		t.passed |= progress.TestProbe
	}
	return t.pass(), nil
}

func (t *settingsTrial) pass() finding {
	return finding{Result: progress.ResultPassed, Tests: t.passed, final: true}
}

// Exit codes by which a shell says that it has not run a command.
const (
	shellCannotRun = 126
	shellNotFound  = 127
)

// testWithoutFiles runs only the commands that are new. A check that runs and fails says that the application needs files: then they wait for
// the first ones. A probe has nothing to ask for yet.
func (s *session) testWithoutFiles(ctx context.Context) finding {
	t, o := s.settings, s.o
	if !t.record.Load {
		return t.pass()
	}
	if !t.loaded && len(o.Check) > 0 {
		r := s.commands.checkLive(ctx, nil)
		if r.Exit == shellCannotRun || r.Exit == shellNotFound {
			return refusalOf(fmt.Sprint("its check cannot be run: ", r.Err), progress.FailureCheck, string(r.Output))
		}
		if r.Err != nil {
			return t.pass()
		}
	}
	if len(o.Trial) > 0 && !t.passed.Has(progress.TestCommand) {
		if !s.lockCheck.mayRun(ctx, nil) {
			return stillOpen
		}
		s.oweProbeIfUp(ctx)
		if r := s.loader.try(ctx, nil); r.Err != nil {
			return refusalOf(fmt.Sprint("its command fails: ", r.Err), progress.FailureCommand, string(r.Output))
		}
		t.passed |= progress.TestCommand
	}
	if !t.loaded {
		if !o.Triggers.Empty() {
			s.oweProbeIfUp(ctx)
		}
		for _, one := range o.Triggers.Status() {
			o.Triggers.Restore(one.Name, s.j.Summary().Seq, []trigger.Change{{Path: o.Prefix}}) // those of paths below it ignore that
		}
		t.loaded = true
	}
	for _, one := range o.Triggers.Status() {
		switch {
		case one.Runs > 0 && one.LastError != "":
			return refusalOf("its command fails: "+one.LastError, progress.FailureCommand, string(one.LastOutput))
		case one.Pending:
			return stillOpen
		}
	}
	return t.pass()
}

// oweProbeIfUp is called before a command runs without files. An application that works without them keeps the restart lock until it is
// back. One that is down may need its first files, and must not block the other hosts until they come.
func (s *session) oweProbeIfUp(ctx context.Context) {
	if s.lock != nil && !s.loader.isDown(ctx) {
		s.lock.oweProbe(nil)
	}
}

// lacksFiles says why the directory is not ready for the tests. The settings are not at fault for local edits, for changes that wait, or
// for a change that was refused before the trial. They are tested on the last good state then. Nor are they at fault if a template has taken
// a file over: a deploy deletes its value only after the trial.
func (s *session) lacksFiles() (f finding, lacks bool) {
	status, refusal := s.board.get(), s.j.Summary().Refused
	excused := refusal.Change != "" && refusal.Change == s.settings.record.Excused && status.Files > 0
	detail := status.LastError + "\n" + status.LastOutput
	if s.sourceFault() != "" {
		return refusalOf("it is incomplete", 0, detail), true
	}
	for path, why := range s.fileReasons() {
		_, edited := s.todo.found().drifted[path]
		takenOver := s.settings.continues && s.isRendered(path)
		switch {
		case edited, takenOver, s.stepper.HoldsBack(path), why == refusal.Why && excused:
		case why == refusal.Why:
			failed, _, _ := strings.Cut(why, "; ") // the rest is about the earlier files and retries, which the manager replaces
			f = refusalOf(failed, refusal.Kind, detail)
			f.final = s.settings.probeFailed
			return f, true
		default:
			return refusalOf("it is incomplete", 0, detail), true
		}
	}
	switch {
	case s.todo.outdatedWrites() > 0, s.stepper.Standing().Pinned, s.settler.unsettled(), status.Files == 0 && status.State == StateSyncing:
		return stillOpen, true
	case status.Files == 0 && status.State == StateHeld:
		return refusalOf("it is held", 0, detail), true
	}
	return f, false
}

// loadOnce has the commands run for all files, unless a change has made them run already.
func (s *session) loadOnce(ctx context.Context, paths []string) error {
	if len(s.o.Trial) > 0 && !s.settings.passed.Has(progress.TestCommand) {
		if err := s.j.Append(s.loader.owe(paths)); err != nil {
			return err
		}
		if err := s.loader.runOwed(ctx); err != nil {
			return err
		}
	}
	seq := s.j.Summary().Seq
	for _, t := range s.o.Triggers.Status() {
		if t.Runs > 0 || t.Pending {
			continue
		}
		covered := slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return !record.Covers(t.Path, s.desired.Absolute(path)) })
		if err := s.j.Append(journal.Record{Due: journal.NewMarks(t.Name, covered, seq)}); err != nil {
			return err
		}
		if len(covered) > 0 {
			s.lock.oweProbe(paths)
		}
		s.o.Triggers.Restore(t.Name, seq, s.o.changesOf(covered))
	}
	return nil
}

// lacksRuns reads from the journal's verdicts whether all commands have succeeded for the files in place.
func (s *session) lacksRuns() (f finding, lacks bool) {
	output := s.loader.lastOutput()
	for _, t := range s.o.Triggers.Status() {
		if t.Pending && t.Runs == 0 { // a failure in the journal is that of the earlier settings
			return stillOpen, true
		}
		if t.LastError != "" {
			output = t.LastOutput
		}
	}
	v := progress.Overall(s.j.Standing().Unsettled)
	wasBlind := v.Result == progress.ResultUnjudged && s.j.Summary().Blind != journal.Blind{} // the check has seen the files in place since
	switch {
	case v.Result == progress.ResultPassed, wasBlind:
		return f, false
	case v.Result == progress.ResultOpen:
		return stillOpen, true
	}
	return refusalOf("its command fails: "+v.Why, progress.FailureCommand, string(output)), true
}

// probeSettings runs the probe on files that no change has had probed. A long hold is meant for waves, and would delay every host.
func (s *session) probeSettings(ctx context.Context, paths []string) trigger.Result {
	_ = s.settings.note(stillOpen) // the next verdict meets the same error
	endProbe := s.board.beginProbe()
	defer endProbe()
	probe := check.Probe{
		Job: s.commands.probeJob(paths), Hold: min(s.o.Hold, DefaultHold),
		Loaded: func() (bool, []byte, error) { return true, nil, nil }, Overtaken: func() (waits, mayRepair bool) { return false, false },
	}
	return probe.Holds(ctx)
}
