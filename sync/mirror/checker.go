package mirror

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"

	"syncagent/internal/progress"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/sandbox"
	"syncagent/sync/mirror/internal/step"
	"syncagent/sync/trigger"
)

// checker runs Options.Check: while a change is staged, or when its files are in place. It does the latter with Options.CheckInPlace,
// and for a step that cannot be shown to the check in any other way. Such a change is on trial, but the journal does not call it live
// before the check has passed. So a crash takes it back, too.
type checker struct {
	site
	ledger      *ledger
	commands    *commands
	stepper     *step.Stepper
	journalPath string
	board       *board
	lockCheck   *lockCheck

	fellBack bool // the step that is under way has no private view
}

// errCheckInPlace says that a step has to start again, to be checked in place.
var errCheckInPlace = errors.New("the check cannot see the staged files")

// staged and inPlace report whether the step that is under way is checked in that way.
func (c *checker) staged() bool  { return c.runs() && !c.inPlace() }
func (c *checker) inPlace() bool { return c.runs() && (c.o.CheckInPlace || c.fellBack) }
func (c *checker) runs() bool    { return len(c.o.Check) > 0 && !c.stepper.Forced() }

// mayTakeBack reports whether the step that is under way may be taken back when its files are in place.
func (c *checker) mayTakeBack() bool { return c.o.rollsBack() || c.fellBack }

// stepEnded lets the next step ask for a view again. Many hosts can show a changed file, but not a new one.
func (c *checker) stepEnded() { c.fellBack = false }

// checkStaged checks a change before anything of it is visible. If that fails, the step is refused. Errors include errCheckInPlace.
func (c *checker) checkStaged(ctx context.Context, p plan.Plan, files []staged) error {
	if !c.staged() {
		return nil
	}
	r, noView, err := c.runOn(ctx, proposal{plan: p, files: files})
	switch {
	case err != nil:
		return fmt.Errorf("show the staged files to the check: %w", err)
	case noView == nil:
		return c.judge(ctx, r)
	case errors.Is(noView, sandbox.ErrNoRoom): // the old files could not be kept either, and a retry will have its view
		return c.judge(ctx, trigger.Result{Exit: -1, Err: noView})
	case ctx.Err() != nil:
		return ctx.Err()
	}
	again := c.stepper.NewRefusal("", progress.FailureCheck)
	again.Why = c.commands.liveRefusals.why(again)
	// To call Once is to ask for another try. A trial of the settings waits only seconds for the files of another service.
	triesAgain := c.once || c.commands.settings.undecided()
	if again.Why != "" && c.stepper.Repeats() && !triesAgain {
		return c.stepper.Refuse(again, journal.Record{})
	}
	c.o.Log.Info("a change is checked in place, because the check has no private view", "dir", c.o.Dir, "cause", noView)
	c.fellBack = true
	return errCheckInPlace
}

// ask runs the check on staged files, and records nothing. It returns false if they cannot be shown to it.
func (c *checker) ask(ctx context.Context, next proposal) (r trigger.Result, seen bool) {
	r, noView, err := c.runOn(ctx, next)
	return r, err == nil && noView == nil
}

// askInPlace runs the check on the live files, of which some have changed, and records nothing.
func (c *checker) askInPlace(ctx context.Context, changed []string) trigger.Result {
	job := c.commands.job(c.o.Check, changed)
	return job.On(ctx, filepath.Join(c.o.Dir, c.j.Summary().Generation))
}

// checkPlaced checks a change whose files are in place. If that fails, the step is refused.
func (c *checker) checkPlaced(ctx context.Context, p plan.Plan) error {
	return c.judge(ctx, c.askInPlace(ctx, plan.Paths(p.Changes())))
}

// judge records the result of a check.
func (c *checker) judge(ctx context.Context, r trigger.Result) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if r.Err == nil {
		c.ledger.passed(progress.TestCheck)
		c.lockCheck.checkPassed()
		return c.endUnchecked()
	}
	c.o.Log.Warn("check refused a change", "dir", c.o.Dir, "exit", r.Exit, "error", r.Err, "took", r.Took)
	refusal := c.stepper.NewRefusal(fmt.Sprintf("the check refused it: %v", r.Err), progress.FailureCheck)
	if c.fellBack {
		c.commands.liveRefusals.add(refusal)
	}
	c.commands.refused(refusal.Why, r.Output)
	return c.stepper.Refuse(refusal, journal.Record{})
}

// digestCheck names the settings of the check, whose words may be secret.
func (o *Options) digestCheck() string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %t", o.Check, o.CheckInPlace)))
}
