package mirror

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"syncagent/sync/mirror/internal/check"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/sandbox"
	"syncagent/sync/trigger"
)

const (
	maxOutput = 1000 // bytes that are kept, from the end
	// outputKept is how long an output is shown when the change is gone: a rollout takes it back before anybody can look.
	outputKept = time.Hour
)

// commandLog is what the sessions of a mirror remember of its commands.
type commandLog struct {
	triggers *trigger.Runner

	// Of the last refusal. What a command printed may contain secrets, so it is kept apart from the reason, and in memory only: reasons
	// appear in logs, alarms and the journal, and are sent to other hosts.
	why, printed string
	refusedAt    time.Time

	ranAt  time.Time // when Options.Trial last ran
	ranFor time.Duration
}

// refused keeps the end of what a command printed, with the reason of its refusal.
func (l *commandLog) refused(why string, output []byte) {
	l.why, l.printed, l.refusedAt = why, endOfOutput(output), time.Now()
}

// endOfOutput returns the end of what a command has printed, as valid text.
func endOfOutput(output []byte) string {
	return strings.TrimSpace(strings.ToValidUTF8(string(output[max(0, len(output)-maxOutput):]), "?"))
}

// output returns that of the last refusal, and the reason too if no path fails for it any more; empty if nothing was refused lately.
func (l *commandLog) output(failing map[string]string) string {
	for _, why := range failing {
		if why == l.why {
			return l.printed
		}
	}
	if l.why == "" || time.Since(l.refusedAt) > outputKept {
		return ""
	}
	return strings.TrimSpace(fmt.Sprintf("at %s a change was refused: %s\n%s", l.refusedAt.UTC().Format(time.RFC3339), l.why, l.printed))
}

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

// runAt returns when the run of the trial or of a trigger began that was under way at a time; zero: none was. It knows only the
// present and the last run of each.
func (l *commandLog) runAt(at time.Time) time.Time {
	const tick = 10 * time.Millisecond // the clock of file systems lags by so much
	within := func(began, ended time.Time) bool { return at.After(began.Add(-tick)) && !at.After(ended) }
	for _, t := range l.triggers.Status() {
		ended := t.LastRun.Add(t.LastTook)
		isRunning := ended.Before(t.Began)
		switch {
		case isRunning && within(t.Began, time.Now()), !isRunning && within(t.Began, ended):
			return t.Began
		case within(t.LastRun, ended):
			return t.LastRun
		}
	}
	if within(l.ranAt, l.ranAt.Add(l.ranFor)) {
		return l.ranAt
	}
	return time.Time{}
}

// commands starts the check, the trial and the probe.
type commands struct {
	site
	run         func(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result
	board       *board
	settings    *settingsTrial
	journalPath string
	spare       *check.Spare // nil: no copy is kept
	*commandLog
}

func runCommand(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result {
	return c.Run(ctx, stdin, env...)
}

// job returns a command that judges a change of relative paths.
func (c *commands) job(args, paths []string) check.Job {
	j := check.Job{Command: trigger.Command{Args: args, Timeout: c.o.Timeout}, Prefix: c.o.Prefix, Dir: c.o.Dir, Runner: c.run, Work: c.work}
	j.Journal, j.Spare, j.Command.Defaults = c.journalPath, c.spare, c.o.Variables
	for _, path := range paths {
		j.Paths = append(j.Paths, c.o.absolute(path))
	}
	return j
}

// checkLive runs the check on the live files outside of a step, and records nothing. It finds the same in $SYNCAGENT_STAGED as in a step.
func (c *commands) checkLive(ctx context.Context, changed []string) trigger.Result {
	if c.o.CheckInPlace {
		return c.checkInPlace(ctx, changed)
	}
	job := c.job(c.o.Check, changed)
	return job.AtRest(ctx, c.describe(proposal{}))
}

// checkInPlace runs the check on the files that a step has put in place, and records nothing.
func (c *commands) checkInPlace(ctx context.Context, changed []string) trigger.Result {
	job, view := c.job(c.o.Check, changed), c.liveView()
	if c.o.CheckInPlace && os.Geteuid() != 0 { // it is the setting for checks that fail in a user namespace
		return job.On(ctx, filepath.Join(view.Dir, view.Live))
	}
	return job.InPlace(ctx, view)
}

// liveView returns a view of the files as they are.
func (c *commands) liveView() sandbox.Spec {
	return sandbox.Spec{Dir: c.o.Dir, Next: c.nameOnDisk(layout.NextDir), Live: c.j.Summary().Generation}
}

func (c *commands) nameOnDisk(own string) string {
	if d, ok := c.disk.(fsys.OS); ok {
		return d.NameOnDisk(own)
	}
	return own
}

// probeJob is job for the probe.
func (c *commands) probeJob(paths []string) check.Job {
	j := c.job(c.o.Probe, paths)
	j.Runner = func(ctx context.Context, probe trigger.Command, stdin []byte, env []string) trigger.Result {
		defer c.settings.commandRuns(false)()
		return c.run(ctx, probe, stdin, env)
	}
	return j
}

// try runs Options.Trial for changed paths.
func (c *commands) try(ctx context.Context, paths []string) trigger.Result {
	c.board.markFilled() // the command may start a service that waits for that
	c.ranAt = time.Now()
	defer func() { c.ranFor = time.Since(c.ranAt) }()
	defer c.work.Pause()() // the triggers watch their commands
	return c.o.Triggers.Try(ctx, trigger.Command{Args: c.o.Trial, Timeout: c.o.Timeout}, c.run, c.o.changesOf(paths))
}

// changesOf returns relative paths as changes whose writes are not known.
func (o *Options) changesOf(paths []string) (changes []trigger.Change) {
	for _, path := range paths {
		changes = append(changes, trigger.Change{Path: o.absolute(path)})
	}
	return changes
}
