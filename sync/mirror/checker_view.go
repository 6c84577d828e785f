package mirror

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"syncagent/sync/mirror/internal/check"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/sandbox"
	"syncagent/sync/trigger"
)

// proposal is a state that the check judges before the directory has it.
type proposal struct {
	plan  plan.Plan
	files []staged // of the plan's writes; nameAll changes their temporary paths

	goneDirs, emptyDirs []string // emptied directories that go, and that stay
}

// runOn runs the check on a proposal. The staged files get their real names on disk only if the check cannot do without.
// NoView is the error of check.Job.Staged.
func (c *checker) runOn(ctx context.Context, next proposal) (r trigger.Result, noView, err error) {
	if err := c.dir.top.MakeDirs(layout.NextDir); err != nil {
		return r, nil, err
	}
	view, err := c.view(next)
	if err != nil {
		return r, nil, err
	}
	job := c.commands.job(c.o.Check, plan.Paths(next.plan.Changes()))
	job.Runner = c.withPresentTimes(job.Runner, next.files)
	if !c.o.swaps() {
		r, need := job.Private(ctx, c.withTemps(view, next.files))
		if need == check.NeedsNothing {
			return r, nil, nil
		}
		copied, err := c.nameAll(next, need)
		if err != nil {
			return r, nil, err
		}
		view.ReadOnly = need == check.NeedsCopies && !copied
	}
	r, noView = job.Staged(ctx, view)
	return r, noView, nil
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

// nameAll gives the staging directory the whole state of a proposal, under the real names. The unchanged files are hard links
// unless the check needs copies, and these can be made: a full disk must not stop a check that only reads.
func (c *checker) nameAll(next proposal, need check.Need) (copied bool, err error) {
	if err := nameStaged(c.site, next.files, func(plan.Item) bool { return true }); err != nil {
		return false, err
	}
	for _, d := range next.emptyDirs {
		if err := c.dir.top.MakeStagingDirs(d, c.dir.files(), false); err != nil {
			return false, err
		}
	}
	stay := layout.NewSet(filesOf(c.j)...)
	for _, i := range slices.Concat(next.plan.Removals(), next.plan.Forget) {
		delete(stay, i.Path)
	}
	unchanged := unstaged(stay, next.files)
	if need == check.NeedsCopies && c.dir.top.CopyStaged(unchanged) == nil {
		return true, nil
	}
	return false, c.dir.top.LinkStaged("", unchanged, c.dir.files(), false)
}

// withTemps returns a view of files that have their temporary names.
func (c *checker) withTemps(v sandbox.Spec, files []staged) sandbox.Spec {
	v.Temps = map[string]string{}
	for _, f := range files {
		if f.temp != "" {
			v.Temps[f.item.Path] = c.nameOnDisk(layout.Name(f.temp))
		}
	}
	return v
}

func (c *checker) nameOnDisk(own string) string {
	if d, ok := c.disk.(fsys.OS); ok {
		return d.NameOnDisk(own)
	}
	return own
}

// view describes a proposal for the sandbox.
func (c *checker) view(next proposal) (v sandbox.Spec, err error) {
	v = sandbox.Spec{Dir: c.o.Dir, Next: c.nameOnDisk(layout.NextDir), Live: c.j.Summary().Generation}
	v.Outside, err = filepath.Abs(c.journalPath + ".staged")
	if err != nil {
		return v, err
	}
	v.Gone = append(plan.Paths(next.plan.Removals()), next.goneDirs...)
	written := visiblePaths(plan.Plan{}, next.files)
	if v.Live == "" {
		v.Put = written
		return v, nil
	}
	links := layout.Set{}
	for _, path := range written {
		links[layout.First(path)] = true
	}
	v.Links = slices.Sorted(maps.Keys(links))
	stage, err := c.dir.top.Open(layout.NextDir)
	if err != nil {
		return v, err
	}
	for i, path := range v.Gone {
		v.Gone[i] = layout.First(path)
	}
	v.Gone = slices.DeleteFunc(v.Gone, func(n string) bool { _, err := stage.Lstat(n); return err == nil })
	entries, err := stage.Entries()
	for _, e := range entries {
		if !c.dir.isLink(e.Name()) {
			v.Put = append(v.Put, e.Name())
		}
	}
	return v, err
}
