package mirror

import (
	"context"
	"sync/atomic"
	"time"

	"syncagent/internal/stall"
	"syncagent/sync/mirror/internal/check"
	"syncagent/sync/trigger"
)

// commandLog is what the sessions of a mirror remember of its commands.
type commandLog struct {
	triggers *trigger.Runner

	lastOutput check.Output // of the last refusal
	ranAt      time.Time    // when Options.Trial last ran
	ranFor     time.Duration
}

// output returns that of the last refusal, if it is the reason of a failing path.
func (l *commandLog) output(failing map[string]string) string { return l.lastOutput.Show(failing) }

// ranAround reports whether a command of the mirror was running at this time, or is now.
func (l *commandLog) ranAround(at time.Time) bool {
	const tick = 100 * time.Millisecond // file systems take their time from a coarse clock
	within := func(start time.Time, took time.Duration) bool {
		return !start.IsZero() && at.After(start.Add(-tick)) && at.Before(start.Add(took+tick))
	}
	for _, t := range l.triggers.Status() {
		if t.Pending || within(t.LastRun, t.LastTook) {
			return true
		}
	}
	return within(l.ranAt, l.ranFor)
}

// commands starts the check, the trial and the probe.
type commands struct {
	o      *Options
	run    func(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result
	work   *stall.Timer
	filled *atomic.Bool // see Mirror.Filled
	log    *commandLog
}

func runCommand(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result {
	return c.Run(ctx, stdin, env...)
}

// job returns a command that judges a change of relative paths.
func (c *commands) job(args, paths []string) check.Job {
	j := check.Job{Command: trigger.Command{Args: args, Timeout: c.o.Timeout}, Prefix: c.o.Prefix, Dir: c.o.Dir, Runner: c.run, Work: c.work}
	for _, path := range paths {
		j.Paths = append(j.Paths, c.o.absolute(path))
	}
	return j
}

// try runs Options.Trial for changed paths.
func (c *commands) try(ctx context.Context, paths []string) trigger.Result {
	c.filled.Store(true) // the command may start a service that waits for that
	c.log.ranAt = time.Now()
	defer func() { c.log.ranFor = time.Since(c.log.ranAt) }()
	changes := make([]trigger.Change, len(paths))
	for i, path := range paths {
		changes[i].Path = c.o.absolute(path)
	}
	defer c.work.Pause()() // the triggers watch their commands
	return c.o.Triggers.Try(ctx, trigger.Command{Args: c.o.Trial, Timeout: c.o.Timeout}, c.run, changes)
}

// refused keeps the output of a command that has refused a change.
func (c *commands) refused(why string, output []byte) {
	c.log.lastOutput = check.NewOutput(why, output)
}
