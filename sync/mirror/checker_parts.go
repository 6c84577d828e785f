package mirror

import (
	"context"
	"time"

	"syncagent/internal/progress"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/trigger"
)

// A check may fail only because another mirror of the host has yet to place its part of the same write; see parts.go in package trigger.
// The checker waits for that with the old files in place, and records no refusal meanwhile.

// failedRun is a run of the check that has failed.
type failedRun struct {
	trigger.Result
	plan  plan.Plan
	began time.Time
}

// partsWait returns the wait of the change under way, which may take several passes. It is nil if a failure counts at once: the change is
// refused already, or the trial of the settings repeats the check.
func (c *checker) partsWait() *trigger.PartsWait {
	if c.stepper.Repeats() || c.commands.settings.undecided() {
		return nil
	}
	if name := c.nameOf(c.stepper.NewRefusal("", progress.FailureCheck)); name != c.waitsWith {
		c.waitsWith, c.wait = name, c.o.Triggers.NewPartsWait(c.o.Timeout)
	}
	return c.wait
}

// partsMayHelp reports whether partsHelp may return true. It does not wait.
func (c *checker) partsMayHelp(ctx context.Context, f failedRun) bool {
	wait := c.partsWait()
	return wait != nil && wait.IsOpen(ctx, c.sourcePaths(f.plan), f.began)
}

// partsHelp waits for the other parts, and reports whether the check is to run again because one has arrived.
func (c *checker) partsHelp(ctx context.Context, f failedRun) bool {
	wait := c.partsWait()
	if wait == nil {
		return false
	}
	c.o.Triggers.Ignore() // the commands of other mirrors need not wait for this one
	resume := c.work.Pause()
	helps := wait.Helps(ctx, c.sourcePaths(f.plan), f.began)
	resume()
	if helps {
		c.o.Triggers.Changing(ctx)
	}
	return helps
}

func (c *checker) sourcePaths(p plan.Plan) (paths []string) {
	for _, i := range p.Changes() {
		paths = append(paths, c.o.absolute(i.Path))
	}
	return paths
}
