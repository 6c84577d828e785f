package mirrors

import (
	"cmp"
	"context"
	"strings"

	"golang.org/x/sync/errgroup"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/progress"
)

// Agent is what a mirror gets from the agent in whose process it runs.
type Agent struct {
	Prepare   Preparer        // answers what the mirror must know before it reads
	HostNames func() []string // returns all names of the host, which do not count for the definition of a mirror
	Rollouts  func() []string // returns the prefixes whose rollout the files show; may be nil
	Disk      *Disk           // is shared by all mirrors of the agent
}

// Local is a Mirror as the agent sees it in whose process it runs. It gives the answers that a service sends in its reports, without
// the long poll, which would slow a wait for many paths. Except for Disable, it is safe for concurrent use.
type Local struct {
	one  *Mirror
	disk *Disk
}

// NewLocal connects a mirror that has not started with its agent.
func NewLocal(one *Mirror, a Agent) Local {
	one.prepare, one.rollouts = a.Prepare, a.Rollouts
	one.definer.setNames(a.HostNames)
	return Local{one, a.Disk}
}

// Disable says why the mirror will not run, for its status: this host lacks something, or its path hangs. Without either it does
// nothing. Call it before other goroutines have the mirror.
func (l Local) Disable(closed string, hung bool) { l.one.closed, l.one.hung = closed, hung }

// Runs reports whether the mirror is to be started: it is neither paused nor disabled.
func (l Local) Runs() bool { return l.one.runs() }

// Target returns its directory, or its one file.
func (l Local) Target() string { return l.one.target }

// IsValue reports whether its prefix has turned out to be a single value; see Setup.OnValue.
func (l Local) IsValue() bool { return l.one.isValue.Load() }

// Waves returns the settings of its waves.
func (l Local) Waves() state.WaveSettings { return l.one.waveSettings() }

// TriggerRuns returns how many commands it has run.
func (l Local) TriggerRuns() int64 {
	return state.SumRuns(triggerStatus(l.one.triggers)) + l.one.trialRuns()
}

// HoldCommands keeps the commands of other mirrors waiting until this one has its files. Call it before Run.
func (l Local) HoldCommands(ctx context.Context) { l.one.triggers.Changing(ctx) }

// Run keeps the files and takes part in the waves until ctx ends. For a mirror without waves, toGates is nil.
func (l Local) Run(ctx context.Context, toGates state.Carrier) error {
	one := l.one
	defer one.triggers.Ignore() // also if it hangs, and is left behind
	both, ctx := errgroup.WithContext(ctx)
	both.Go(func() error { return one.runUnlessHung(ctx, l.disk) })
	both.Go(func() error { one.runLock(ctx); return nil })
	if toGates != nil {
		both.Go(func() error { one.drive(ctx, toGates); return nil })
	}
	return both.Wait()
}

// Outline says what the mirror is.
func (l Local) Outline() state.Outline {
	one := l.one
	now := one.Snapshot()
	o := state.Outline{
		Name: one.title, Dir: now.Status.Dir, Journal: now.Identity.Journal, Mode: one.mode, Prefix: now.Status.Prefix,
		Rollouts: state.TakesRollouts(one.mode), Paused: one.paused, Stalled: one.stalled() != "",
	}
	if one.single {
		o.Dir = one.target
	}
	if one.value != nil {
		o.Value = one.value.Path
	}
	if one.template != nil {
		o.Dir, o.Prefix, o.Uses = one.rendered.Destination, cmp.Or(one.rendered.Prefix, "/"), one.template.UsedPaths()
	}
	if one.ownLock != nil {
		o.Lock = one.ownLock.Prefix()
	}
	o.Key = o.Dir
	return o
}

// State says how the mirror is doing. It waits neither for the directory nor for the journal.
func (l Local) State() state.Mirror { return l.complete(l.one.state()) }

// FullState adds the values that its files lack. It may wait for the disk.
func (l Local) FullState() state.Full {
	at := l.one.Snapshot()
	now := state.Full{Mirror: l.complete(l.one.stateAt(at)), Changes: l.one.changesAt(at)}
	now.Good = l.one.lastGood()
	return now
}

// complete adds what the agent knows of the mirror.
func (l Local) complete(now state.Mirror) state.Mirror {
	now.Key, now.Guarded = now.Status.GetDir(), l.one.guarded
	now.Include, now.Exclude = l.one.Patterns()
	if l.one.template != nil {
		now.Uses = l.one.template.UsedPaths()
	}
	return now
}

// Selection returns a test for the paths that its files show.
func (l Local) Selection() func(path string) bool {
	if l.one.template != nil {
		return state.Below(l.one.template.UsedPaths())
	}
	return l.one.Takes
}

// MayHave returns the paths and prefixes whose values an erasure must look for in its files, even if it is paused.
func (l Local) MayHave() (prefixes []string, ask bool) {
	if l.one.template == nil || !l.one.paused {
		o := l.Outline()
		return o.Reads(), true
	}
	for key := range l.one.template.LastValues() { // what it read before the pause
		prefixes = append(prefixes, cmp.Or(strings.TrimSuffix(key, "/"), "/"))
	}
	return prefixes, true
}

// Hurry says that somebody waits for the commands after a version, so the default debounce must not delay them.
func (l Local) Hurry(p progress.PathVersion) { l.one.hurry(p.Path, p.Version) }

// File returns how far it is with a version of a path. If visible is false, that version is a delete.
func (l Local) File(p progress.PathVersion, visible bool) state.File {
	return l.one.file(p.Path, p.Version, visible)
}

// Do carries out a command.
func (l Local) Do(ctx context.Context, c *apiv1.MirrorCommand) (*apiv1.MirrorResult, error) {
	return l.one.do(ctx, c)
}
