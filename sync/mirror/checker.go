package mirror

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"

	"syncagent/internal/progress"
	"syncagent/sync/mirror/internal/check"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/sandbox"
	"syncagent/sync/trigger"
)

// checker runs Options.Check: while a change is staged, or with Options.CheckInPlace when its files are in place. Such a change is on
// trial, but the journal does not call it live before the check has passed. So a crash takes it back, too. Once has no alarm and
// no waves that could stand in for a check which cannot see staged files, and must not report a success: it checks them in place.
type checker struct {
	s *session

	fellBack  bool             // Once has found that the check cannot see staged files
	withholds bool             // files move for a check in place, and no trigger may learn of it
	withheld  []trigger.Change // those files
}

// staged and inPlace report whether the step that is under way is checked in that way.
func (c *checker) staged() bool  { return c.runs() && !c.inPlace() }
func (c *checker) inPlace() bool { return c.runs() && (c.s.m.o.CheckInPlace || c.fellBack) }
func (c *checker) runs() bool    { return len(c.s.m.o.Check) > 0 && !c.s.stepper.Forced() }

// job returns a command that judges a change of relative paths.
func (c *checker) job(args, paths []string) check.Job {
	o := &c.s.m.o
	j := check.Job{Command: trigger.Command{Args: args, Timeout: o.Timeout}, Prefix: o.Prefix, Dir: o.Dir, Runner: c.s.m.run, Work: &c.s.m.work}
	for _, path := range paths {
		j.Paths = append(j.Paths, c.s.desired.Absolute(path))
	}
	return j
}

// checkJob returns the check of a plan.
func (c *checker) checkJob(p plan.Plan) check.Job {
	var paths []string
	for _, i := range p.Changes() {
		paths = append(paths, i.Path)
	}
	return c.job(c.s.m.o.Check, paths)
}

// checkStaged checks a change before anything of it is visible. If that fails, the step is refused.
func (c *checker) checkStaged(ctx context.Context, p plan.Plan, files []staged) error {
	if !c.staged() {
		return nil
	}
	view, err := c.view(p, files)
	if err != nil {
		return fmt.Errorf("show the staged files to the check: %w", err)
	}
	job := c.checkJob(p)
	job.NeverBlind = c.s.stepper.Once
	r, blind := job.Staged(ctx, view)
	if blind != "" && job.NeverBlind {
		c.fellBack = true
		return ctx.Err()
	}
	return c.judge(ctx, r, blind)
}

// withhold keeps all commands away from files that go in place for their check, until release is called.
func (c *checker) withhold(ctx context.Context) (release func()) {
	if c.inPlace() {
		c.s.inbox.Changing()
		c.s.m.o.Triggers.Changing(ctx)
		c.withholds = true
	}
	return func() { c.withholds, c.withheld = false, nil }
}

// checkPlaced ends the move of a change on trial: it is live, unless the check in place fails. Then it is taken back.
func (c *checker) checkPlaced(ctx context.Context, p plan.Plan) error {
	s, now := c.s, c.s.j.Summary()
	if len(now.Undo) == 0 || now.UndoLive {
		return nil
	}
	if c.inPlace() {
		s.clearNext()
		job := c.checkJob(p)
		if err := c.judge(ctx, job.On(ctx, filepath.Join(s.m.o.Dir, now.Generation)), ""); err != nil {
			return err
		}
	}
	if s.stepper.Refused == "" {
		return c.announce(journal.Record{Live: true})
	}
	if err := s.rollback.takeBack(now.Undo); err != nil {
		return err
	}
	back := layout.NewSet(undoPaths(now.Undo)...)
	c.withheld = slices.DeleteFunc(c.withheld, func(ch trigger.Change) bool { return back[s.desired.Relative(ch.Path)] })
	return c.announce(journal.Record{})
}

// announce hands the withheld changes to the triggers, in one line with n.
func (c *checker) announce(n journal.Record) error {
	s := c.s
	n.Due = s.m.marksFor(c.withheld, s.j.Summary().Seq)
	if err := s.j.Append(n); err != nil {
		return err
	}
	s.changes = append(s.changes, c.withheld...)
	c.withholds, c.withheld = false, nil
	return nil
}

// judge records the result of a check. Blind says why it saw the old files; empty: it saw the new ones.
func (c *checker) judge(ctx context.Context, r trigger.Result, blind string) error {
	s := c.s
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if blind != "" || r.Err == nil {
		if err := c.noteBlind(blind); err != nil {
			return err
		}
	}
	if r.Err == nil && blind == "" {
		s.passed(progress.TestCheck)
	}
	if r.Err == nil {
		return nil
	}
	s.m.o.Log.Warn("check refused a change", "dir", s.m.o.Dir, "exit", r.Exit, "error", r.Err, "took", r.Took)
	refusal := s.stepper.NewRefusal(fmt.Sprintf("the check refused it: %v", r.Err), progress.FailureCheck)
	if blind != "" {
		refusal.Why += "; it could only see the old files: set check_in_place, or confirm the change if it repairs them"
	}
	s.m.lastOutput = check.NewOutput(refusal.Why, r.Output)
	return s.stepper.Refuse(refusal, journal.Record{})
}

// noteBlind records whether the check sees new files. Journal and status say so before these files are live.
func (c *checker) noteBlind(why string) error {
	s, now := c.s, journal.Blind{}
	if why != "" {
		now = journal.Blind{Check: s.m.digestCheck(), Why: why}
	}
	if now != s.j.Summary().Blind {
		if err := s.j.Append(journal.Record{Blind: &now}); err != nil {
			return err
		}
	}
	s.m.showBlind(s.j)
	return nil
}

// digestCheck names the settings of the check, whose words may be secret.
func (m *Mirror) digestCheck() string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %t", m.o.Check, m.o.CheckInPlace)))
}

// forgetBlind drops what a check with other settings could not see.
func (m *Mirror) forgetBlind(j *journal.Journal) error {
	if b := j.Summary().Blind; b == (journal.Blind{}) || b.Check == m.digestCheck() {
		return nil
	}
	return j.Append(journal.Record{Blind: &journal.Blind{}})
}

// showBlind sets Status.Unchecked.
func (m *Mirror) showBlind(j *journal.Journal) {
	why := ""
	if b := j.Summary().Blind; b.Check == m.digestCheck() {
		why = fmt.Sprintf("the check saw the old files in %s, as the new ones cannot be shown there: %s. Set check_in_place "+
			"(--check-in-place), or let it read $SYNCAGENT_STAGED", m.o.Dir, b.Why)
	}
	m.setStatus(func(s *Status) { s.Unchecked = why })
}

// view describes the change for the sandbox.
func (c *checker) view(p plan.Plan, files []staged) (v sandbox.Spec, err error) {
	s := c.s
	v = sandbox.Spec{Dir: s.m.o.Dir, Next: layout.NextDir, Live: s.j.Summary().Generation}
	if d, ok := s.m.disk.(fsys.OS); ok {
		v.Next = d.NameOnDisk(v.Next)
	}
	v.Outside, err = filepath.Abs(s.m.journalPath + ".staged")
	if err != nil {
		return v, err
	}
	for _, i := range slices.Concat(p.RemoveFirst, p.Remove) {
		v.Gone = append(v.Gone, i.Path)
	}
	if v.Live == "" {
		v.Put = visiblePaths(plan.Plan{}, files)
		return v, nil
	}
	next, err := s.top.Open(layout.NextDir)
	if err != nil {
		return v, err
	}
	for i, path := range v.Gone {
		v.Gone[i] = layout.First(path)
	}
	v.Gone = slices.DeleteFunc(v.Gone, func(n string) bool { _, err := next.Lstat(n); return err == nil })
	entries, err := next.Entries()
	for _, e := range entries {
		if !s.generations.isLink(e.Name()) {
			v.Put = append(v.Put, e.Name())
		}
	}
	return v, err
}
