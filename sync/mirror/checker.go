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
// Options.CheckInPlace, and for a step that cannot be shown to it in any other way.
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

	// Of the step that is under way. At most one of the flags is set.
	fellBack bool            // it has no private view
	again    bool            // its staged files have passed, and the check runs again in place
	refusal  journal.Refusal // by the check
	output   []byte          // of that check
}

// errCheckInPlace says that a step has to start again, to be checked in place.
var errCheckInPlace = errors.New("the check cannot see the staged files")

// staged and inPlace report whether the step that is under way is checked in that way.
func (c *checker) staged() bool  { return c.runs() && !c.o.CheckInPlace && !c.fellBack }
func (c *checker) inPlace() bool { return c.runs() && (c.o.CheckInPlace || c.fellBack || c.again) }
func (c *checker) runs() bool    { return len(c.o.Check) > 0 && !c.stepper.Forced() }

// mayTakeBack reports whether the step that is under way may be taken back when its files are in place.
func (c *checker) mayTakeBack() bool { return c.o.rollsBack() || c.fellBack || c.again }

// stepEnded lets the next step ask for a view again. Many hosts can show a changed file, but not a new one.
func (c *checker) stepEnded() { c.fellBack, c.again = false, false }

// checkStaged checks a change before anything of it is visible. If that fails, the step is refused. Errors include errCheckInPlace.
func (c *checker) checkStaged(ctx context.Context, p plan.Plan, files []staged) error {
	if !c.staged() {
		return nil
	}
	c.again = false // a step may start again without some of its files
	if err := c.repeatRefusal(ctx); err != nil || c.stepper.Refused() {
		return err
	}
	o, err := c.runOn(ctx, proposal{plan: p, files: files})
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, check.ErrNoRoom): // the old files could not be kept either, and a retry may find room
		return c.judge(ctx, trigger.Result{Exit: -1, Err: err})
	case err != nil:
		return fmt.Errorf("show the staged files to the check: %w", err)
	case o.NoView != nil:
		c.o.Log.Info("a change is checked in place, because the check has no private view", "dir", c.o.Dir, "cause", o.NoView)
		c.fellBack = true
		return errCheckInPlace
	case o.Err == nil && !o.UsedStaged:
		c.again = true
		return nil
	}
	return c.judge(ctx, o.Result)
}

// ask runs the check on staged files, and records nothing. It returns false if they cannot be shown to it.
func (c *checker) ask(ctx context.Context, next proposal) (r trigger.Result, seen bool) {
	o, err := c.runOn(ctx, next)
	return o.Result, err == nil && o.NoView == nil
}

// checkPlaced checks a change whose files are in place. If that fails, the step is refused.
func (c *checker) checkPlaced(ctx context.Context, p plan.Plan) error {
	if c.again { // make would skip the files that it has seen in the first run
		for _, i := range p.Write {
			restore := c.dir.files().Renew(i.Path, time.Now())
			defer restore()
		}
	}
	c.lockCheck.beforeCheck()
	return c.judge(ctx, c.commands.checkInPlace(ctx, plan.Paths(p.Changes())))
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
	c.refusal, c.output = c.stepper.NewRefusal(fmt.Sprintf("the check refused it: %v", r.Err), progress.FailureCheck), r.Output
	c.refusal.Retry = !c.fellBack && !c.again // see checker_retry.go
	c.commands.refused(c.refusal.Why, r.Output)
	return c.stepper.Refuse(c.refusal, journal.Record{})
}

// digestCheck names the settings of the check, whose words may be secret.
func (o *Options) digestCheck() string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %t", o.Check, o.CheckInPlace)))
}
