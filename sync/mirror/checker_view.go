package mirror

import (
	"context"
	"slices"
	"strings"
	"time"

	"syncagent/sync/mirror/internal/check"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/trigger"
)

// proposal is a state that the check judges before the directory has it.
type proposal struct {
	plan  plan.Plan
	files []staged // of the plan's writes

	goneDirs, emptyDirs []string // emptied directories that go, and that stay
}

// runOn runs the check on a proposal. Its errors are those of check.Job.Staged.
func (c *checker) runOn(ctx context.Context, next proposal) (check.Outcome, error) {
	if err := c.dir.top.MakeDirs(layout.NextDir); err != nil {
		return check.Outcome{}, err
	}
	job := c.commands.job(c.o.Check, plan.Paths(next.plan.Changes()))
	job.Runner = c.withPresentTimes(job.Runner, next.files)
	return job.Staged(ctx, c.commands.describe(next))
}

// withPresentTimes returns a runner during whose runs staged files have the present time. Make skips a file that is older than its
// target, and an earlier run may have built that target from other files.
func (c *checker) withPresentTimes(run check.Runner, files []staged) check.Runner {
	return func(ctx context.Context, command trigger.Command, stdin []byte, env []string) trigger.Result {
		now := time.Now()
		for _, f := range files {
			if f.temp != "" {
				restore := c.dir.top.Renew(f.temp, now)
				defer restore()
			}
		}
		return run(ctx, command, stdin, env)
	}
}

// describe returns a proposal as package check takes it.
func (c *commands) describe(next proposal) *check.Change {
	view := c.liveView()
	view.Gone = append(plan.Paths(next.plan.Removals()), next.goneDirs...)
	view.Put = map[string]string{}
	var pending []string
	for _, f := range next.files {
		pending = append(pending, f.item.Path)
		if f.temp != "" {
			dir := strings.TrimPrefix(layout.Parent(f.temp)+"/", layout.NextDir+"/")
			view.Put[f.item.Path] = dir + c.nameOnDisk(layout.Name(f.temp))
		}
	}
	return &check.Change{
		View: view, Pending: pending, EmptyDirs: next.emptyDirs, Files: c.j.FileCount() + len(next.files),
		Unchanged: func() []string {
			stay := layout.NewSet(filesOf(c.j)...)
			for _, i := range slices.Concat(next.plan.Removals(), next.plan.Forget) {
				delete(stay, i.Path)
			}
			return unstaged(stay, next.files)
		},
		Bytes: func() (size int64) {
			c.j.EachBase(func(_ string, b plan.Base) { size += b.Size })
			for _, f := range next.files {
				size += f.base.Size
			}
			return size
		},
	}
}
