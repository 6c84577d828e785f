package mirror

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"syncagent/internal/progress"
	"syncagent/sync/mirror/internal/check"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/step"
	"syncagent/sync/trigger"
)

// checker runs Options.Check: while a change is staged, and when its files are in place. A check that has passed the staged files may
// have asked a daemon, which saw the old ones. So it runs again in place, unless it has used $SYNCAGENT_STAGED. It runs only in place with
// Options.CheckInPlace, and for a step that cannot be shown to it in any other way. checker_repair.go has a check that the live files fail.
//
// A change that is checked in place is on trial, but the journal does not call it live before the check has passed. So a crash takes it
// back, too.
type checker struct {
	site
	ledger    *ledger
	commands  *commands
	stepper   *step.Stepper
	board     *board
	lockCheck *lockCheck

	// Of the step that is under way.
	placed  whyInPlace
	failed  failedRun       // in place
	refusal journal.Refusal // by the check; after a failure in place, it is recorded only if the stepper says Refused

	wait      *trigger.PartsWait // see partsWait
	waitsWith string             // nameOf its change
}

// whyInPlace says why a step is checked in place, although Options.CheckInPlace is not set.
type whyInPlace uint8

const (
	notInPlace whyInPlace = iota
	noView                // the staged files cannot be shown to the check
	secondRun             // they have passed
	asRepair              // they have failed, and so have the live ones; see checker_repair.go
)

// errCheckInPlace says that a step has to start again, to be checked in place.
var errCheckInPlace = errors.New("the check cannot see the staged files")

// staged and inPlace report whether the step that is under way is checked in that way.
func (c *checker) staged() bool  { return c.runs() && !c.o.CheckInPlace && c.placed != noView }
func (c *checker) inPlace() bool { return c.runs() && (c.o.CheckInPlace || c.placed != notInPlace) }
func (c *checker) runs() bool    { return len(c.o.Check) > 0 && !c.stepper.Forced() }

// mayTakeBack reports whether the step that is under way may be taken back when its files are in place.
func (c *checker) mayTakeBack() bool { return c.o.rollsBack() || c.placed != notInPlace }

// stepEnded lets the next step ask for a view again. Many hosts can show a changed file, but not a new one.
func (c *checker) stepEnded() { c.placed = notInPlace }

// checkStaged checks a change before anything of it is visible. If that fails, the step is refused. Errors include errCheckInPlace.
func (c *checker) checkStaged(ctx context.Context, p plan.Plan, files []staged) error {
	if !c.staged() {
		return nil
	}
	c.placed = notInPlace // a step may start again without some of its files
	if err := c.repeatRefusal(ctx); err != nil || c.stepper.Refused() {
		return err
	}
	o, err := c.runWithParts(ctx, proposal{plan: p, files: files})
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, check.ErrNoRoom): // the old files could not be kept either, and a retry may find room
		return c.judge(ctx, trigger.Result{Exit: -1, Err: err})
	case err != nil:
		return fmt.Errorf("show the staged files to the check: %w", err)
	case o.NoView != nil:
		c.o.Log.Info("a change is checked in place, because the check has no private view", "dir", c.o.Dir, "cause", o.NoView)
		c.placed = noView
		return errCheckInPlace
	case o.Err == nil && !o.UsedStaged:
		c.placed = secondRun
		return nil
	case o.Err != nil && c.mayRepair(ctx, o):
		c.o.Log.Info("a change is checked in place, because the check fails with the live files too", "dir", c.o.Dir)
		c.placed = asRepair
		return nil
	}
	return c.judge(ctx, o.Result)
}

// runWithParts is runOn, and repeats a check that fails while other parts of the same writes arrive.
func (c *checker) runWithParts(ctx context.Context, next proposal) (check.Outcome, error) {
	for {
		began := time.Now()
		o, err := c.runOn(ctx, next)
		if err != nil || o.Err == nil || !c.partsHelp(ctx, failedRun{plan: next.plan, began: began}) {
			return o, err
		}
	}
}

// ask runs the check on staged files, and records nothing. It returns false if they cannot be shown to it.
func (c *checker) ask(ctx context.Context, next proposal) (r trigger.Result, seen bool) {
	o, err := c.runOn(ctx, next)
	return o.Result, err == nil && o.NoView == nil
}

// checkPlaced checks a change whose files are in place. If that fails, the caller takes them back, and calls tookBack.
func (c *checker) checkPlaced(ctx context.Context, p plan.Plan) (passed bool, err error) {
	c.lockCheck.beforeCheck()
	began := time.Now()
	r := c.runInPlace(ctx, p)
	if c.placed == secondRun && r.Exit > 0 && ctx.Err() == nil { // one passing failure must not stop a good change for ever
		began = time.Now()
		r = c.runInPlace(ctx, p)
	}
	c.failed = failedRun{Result: r, plan: p, began: began}
	if r.Err != nil && c.partsMayHelp(ctx, c.failed) {
		c.refusal = c.newRefusal(r)
		return false, nil
	}
	return r.Err == nil, c.judge(ctx, r)
}

func (c *checker) runInPlace(ctx context.Context, p plan.Plan) trigger.Result {
	if c.placed == secondRun || c.placed == asRepair { // make would skip the files that it has seen in an earlier run
		for _, i := range p.Write {
			restore := c.dir.files().Renew(i.Path, time.Now())
			defer restore()
		}
	}
	return c.commands.checkInPlace(ctx, plan.Paths(p.Changes()))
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
	c.refusal = c.newRefusal(r)
	return c.refuse(r)
}

// newRefusal returns the refusal of the step under way by a run of the check.
func (c *checker) newRefusal(r trigger.Result) journal.Refusal {
	refusal := c.stepper.NewRefusal(fmt.Sprintf("the check refused it: %v", r.Err), progress.FailureCheck)
	refusal.Retry = c.placed != noView && c.placed != secondRun // see checker_retry.go
	return refusal
}

// refuse records c.refusal, which a run has led to.
func (c *checker) refuse(r trigger.Result) error {
	c.o.Log.Warn("check refused a change", "dir", c.o.Dir, "exit", r.Exit, "error", r.Err, "took", r.Took)
	if c.placed == asRepair {
		c.noteNoRepair(c.refusal)
	}
	c.commands.refused(c.refusal.Why, r.Output)
	return c.stepper.Refuse(c.refusal, journal.Record{})
}

// digestCheck names the settings of the check, whose words may be secret.
func (o *Options) digestCheck() string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %t", o.Check, o.CheckInPlace)))
}
