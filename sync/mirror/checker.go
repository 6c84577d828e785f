package mirror

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path/filepath"

	"syncagent/internal/progress"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/step"
	"syncagent/sync/trigger"
)

// checker runs Options.Check: while a change is staged, or with Options.CheckInPlace when its files are in place. Such a change is on
// trial, but the journal does not call it live before the check has passed. So a crash takes it back, too. Once has no alarm and
// no waves that could stand in for a check which cannot see staged files, and must not report a success: it checks them in place.
type checker struct {
	site
	ledger      *ledger
	commands    *commands
	stepper     *step.Stepper
	journalPath string
	board       *board

	fellBack bool // Once has found that the check cannot see staged files
}

// staged and inPlace report whether the step that is under way is checked in that way.
func (c *checker) staged() bool  { return c.runs() && !c.inPlace() }
func (c *checker) inPlace() bool { return c.runs() && (c.o.CheckInPlace || c.fellBack) }
func (c *checker) runs() bool    { return len(c.o.Check) > 0 && !c.stepper.Forced() }

// mayTakeBack reports whether the session may take a change back when its files are in place.
func (c *checker) mayTakeBack() bool { return c.o.rollsBack() || c.fellBack }

// checkStaged checks a change before anything of it is visible. If that fails, the step is refused.
func (c *checker) checkStaged(ctx context.Context, p plan.Plan, files []staged) error {
	if !c.staged() {
		return nil
	}
	r, blind, err := c.runOn(ctx, proposal{plan: p, files: files}, c.once)
	if err != nil {
		return fmt.Errorf("show the staged files to the check: %w", err)
	}
	if blind != "" && c.once {
		c.fellBack = true
		return ctx.Err()
	}
	return c.judge(ctx, r, blind)
}

// ask runs the check on staged files, and records nothing. It returns false if they cannot be shown to it.
func (c *checker) ask(ctx context.Context, next proposal) (r trigger.Result, seen bool) {
	r, blind, err := c.runOn(ctx, next, true)
	return r, err == nil && blind == ""
}

// checkPlaced checks a change whose files are in place. If that fails, the step is refused.
func (c *checker) checkPlaced(ctx context.Context, p plan.Plan) error {
	job := c.commands.job(c.o.Check, plan.Paths(p.Changes()))
	return c.judge(ctx, job.On(ctx, filepath.Join(c.o.Dir, c.j.Summary().Generation)), "")
}

// judge records the result of a check. Blind says why it saw the old files; empty: it saw the new ones.
func (c *checker) judge(ctx context.Context, r trigger.Result, blind string) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if blind != "" || r.Err == nil {
		if err := c.noteBlind(blind); err != nil {
			return err
		}
	}
	if r.Err == nil && blind == "" {
		c.ledger.passed(progress.TestCheck)
	}
	if r.Err == nil {
		return nil
	}
	c.o.Log.Warn("check refused a change", "dir", c.o.Dir, "exit", r.Exit, "error", r.Err, "took", r.Took)
	refusal := c.stepper.NewRefusal(fmt.Sprintf("the check refused it: %v", r.Err), progress.FailureCheck)
	if blind != "" {
		refusal.Why += "; it could only see the old files: set check_in_place, or confirm the change if it repairs them"
	}
	c.commands.refused(refusal.Why, r.Output)
	return c.stepper.Refuse(refusal, journal.Record{})
}

// noteBlind records whether the check sees new files. Journal and status say so before these files are live.
func (c *checker) noteBlind(why string) error {
	now := journal.Blind{}
	if why != "" {
		now = journal.Blind{Check: c.o.digestCheck(), Why: why}
	}
	if now != c.j.Summary().Blind {
		if err := c.j.Append(journal.Record{Blind: &now}); err != nil {
			return err
		}
	}
	c.board.showBlind(c.o, c.j)
	return nil
}

// digestCheck names the settings of the check, whose words may be secret.
func (o *Options) digestCheck() string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %t", o.Check, o.CheckInPlace)))
}

// forgetBlind drops what a check with other settings could not see.
func (m *Mirror) forgetBlind(j *journal.Journal) error {
	if b := j.Summary().Blind; b == (journal.Blind{}) || b.Check == m.o.digestCheck() {
		return nil
	}
	return j.Append(journal.Record{Blind: &journal.Blind{}})
}

// showBlind sets Status.Unchecked.
func (b *board) showBlind(o *Options, j *journal.Journal) {
	why := ""
	if blind := j.Summary().Blind; blind.Check == o.digestCheck() {
		why = fmt.Sprintf("the check saw the old files in %s, as the new ones cannot be shown there: %s. Set check_in_place "+
			"(--check-in-place), or let it read $SYNCAGENT_STAGED", o.Dir, blind.Why)
	}
	b.set(func(s *Status) { s.Unchecked = why })
}
