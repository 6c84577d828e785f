package mirrors

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"path"
	"path/filepath"
	"sync/atomic"
	"time"

	"syncagent/agent/api"
	"syncagent/agent/config"
	"syncagent/agent/hostlock"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/source"
	"syncagent/internal/alarmcode"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/restartlock"
	"syncagent/internal/sys/stall"
	"syncagent/internal/text/shell"
	"syncagent/sync/mirror"
	"syncagent/sync/spec"
	"syncagent/sync/template"
	"syncagent/sync/trigger"
	"syncagent/sync/wave"
)

// Mirror is a mirror or template with its commands, in an agent or in a process of its own.
type Mirror struct {
	*mirror.Mirror
	title, mode string
	service     string                     // see Setup.Service
	template    *template.Source           // nil: it mirrors a prefix
	rendered    *config.TemplateConfig     // of the template
	triggers    *trigger.Runner            // nil: none
	triggerErr  string                     // why files in triggers_dir cannot be used; empty: all can
	paused      bool                       // it does not run
	closed      string                     // why it cannot run on this host at present; empty: it can
	hung        bool                       // it does not run, because its path did not answer when it was made
	rollouts    func() []string            // returns the prefixes whose rollout its files show; nil: not known
	amend       func(*mirror.Status)       // see Setup
	paces       func([]string) []wave.Pace // the same
	log         *slog.Logger

	commands    uint32 // that test a change, see commandsOf
	definer     definer
	times       commandTimes
	shareOutput bool
	expiryUnset bool     // strict_expiry is left out, although it would make a difference to renewed values
	guarded     bool     // a change can wait or be refused
	prepare     Preparer // nil: it has no agent on this host
	once        bool     // it has Setup.WarnOnce
	source      *Source  // nil: its values come from something else
	disk        stall.Probe[state.File]
	search      stall.Probe[searchResult]

	lock     restartlock.User // nil: its commands wait for no restart lock
	ownLock  *hostlock.User   // the same if that is the lock of its settings
	lockOnly bool             // it has no waves besides those that its lock needs
	onlyLock atomic.Bool      // the change that waits lacks nothing but a lock

	prefix  string               // that it mirrors; for a single file, the one above its value
	target  string               // its directory, or its one file
	single  bool                 // that file is a value
	value   *mirror.Single       // nil unless it mirrors a single value, in either form
	isValue atomic.Bool          // see Setup.OnValue
	paths   atomic.Pointer[Disk] // of the process; nil: it has not been started

	// See Start.
	standsIn  bool        // it never runs
	opening   stall.Timer // of the mirror for which this one stands in
	relieved  atomic.Bool // that mirror is there, and continues the reports
	hostStops atomic.Bool // its process ends because the host shuts down; see reportShutdown
	reportID  string      // empty: Report chooses one

	resting resting // of its reports

	signsOff    bool        // see Setup.SignOff
	handsOver   bool        // see HandOver
	endReports  func()      // of Serve
	superseded  atomic.Bool // it has stopped, and only reports until it is relieved
	predecessor *Mirror     // see TakeOver
}

// Setup is what a mirror needs besides its settings.
type Setup struct {
	StateDir string         // for journals, outside of all mirrors
	Service  string         // the name of the service that this process is; empty: it has none
	Host     string         // names conflict copies
	Pattern  string         // the prefix as it is written, see mirror.Options
	Kind     Kind           // of a mirror; the setting file needs none
	Exclude  []string       // patterns, in addition to those of the settings
	Triggers []trigger.Spec // in addition to on_change
	Unread   string         // why there may be more triggers, which cannot be read; empty: there are none
	Round    *trigger.Round // of all mirrors of the process; nil: there is only this one
	Log      *slog.Logger
	Shell    bool // it is not the agent's: its journal knows check, on_change and probe as a line for the shell each
	Once     bool // nothing is remembered of the values of a template
	// Amend adds to each status what the mirror cannot know about its commands. Other hosts get the error of that status as the reason
	// why a file is not in place. It may be nil.
	Amend func(*mirror.Status)
	// Lock takes restart locks for a mirror without restart_lock, whose changes say which ones they need. It may be nil.
	Lock restartlock.User
	// Paces returns further waves that a change of some paths must keep to, in a service. It may be nil.
	Paces func(paths []string) []wave.Pace
	// OnConfirmed is that of mirror.Options.
	OnConfirmed func(sums map[string][sha256.Size]byte) error
	// SignOff has a service tell its agent to forget it whenever it is stopped, and not only when somebody at a terminal does that.
	SignOff bool
	// Poll is for simulations, whose clock inotify would stop: the mirror looks for local changes so often instead.
	Poll time.Duration
	// WarnOnce is that of mirror.Options. Set it only for a mirror that runs once, and whose source is the agent of this host.
	WarnOnce func(warning string)

	// OnValue is called when a mirror whose Kind is Open has to be made again, as that of a single file. It must not block, and may be nil.
	OnValue func()

	variables []string // of its commands
	file      string   // the name of its only value, if it shares its directory
}

// New makes a mirror of its settings. It touches nothing before it runs; errors concern the settings.
func New(mc *config.MirrorConfig, src mirror.Source, s Setup) (*Mirror, error) {
	s.variables = spec.Variables(mc)
	if mc.File != "" && s.Kind.File == "" {
		s.Kind = Kind{File: filepath.Clean(mc.File), Whole: !mc.CanShare()}
	}
	var value *mirror.Single
	if s.Kind.File != "" {
		s.variables = append(s.variables, "FILE="+s.Kind.File) // also if dir names it
		value = &mirror.Single{StateDir: s.StateDir, Path: path.Clean(mc.Prefix), File: s.Kind.File}
		mc, s = s.Kind.ofFile(*mc, s)
	}
	one, o, err := build(mc, s, "mirror")
	if err != nil {
		return nil, err
	}
	one.value = value
	if s.Kind.Open {
		o.OnValue = func() {
			if !one.isValue.Swap(true) && s.OnValue != nil {
				s.OnValue()
			}
		}
	}
	if plain, ok := src.(Source); ok {
		plain = source.WithLog(plain, s.Log)
		if mc.Mode != string(mirror.ModePush) {
			isPreview := func() bool { return one.Snapshot().Identity == mirror.Identity{} } // only Run and Once open the journal
			plain = source.WithFailover(plain, source.FailoverOptions{StateDir: s.StateDir, Target: one.target, Log: s.Log, IsPreview: isPreview})
		}
		src = plain
		one.source = &plain
		one.expiryUnset = mc.StrictExpiry == config.Unset && plain.Client != nil // a mirror in the agent never runs without it
	}
	one.Mirror, err = mirror.New(src, o)
	return one, err
}

// NewTemplate is New for a template that is rendered to a file.
func NewTemplate(tc *config.TemplateConfig, file string, store template.Store, s Setup) (*Mirror, error) {
	s.variables = spec.Variables(tc)
	kind, rendering := "template", templateOptions(tc, file)
	if s.Shell {
		kind = "render" // as the journals of syncagent render have it
	}
	rendering.Log, rendering.Once = s.Log, s.Once
	rendering.Lists = template.MemoryFile(s.StateDir, tc.Destination)
	if !s.Once {
		rendering.Memory = rendering.Lists
	}
	one, o, err := build(tc.AsMirror(file), s, kind)
	var ofAgent *Source
	if plain, ok := store.(Source); ok {
		var hasText func() bool
		if !s.Once {
			plain = source.WithFailover(plain, source.FailoverOptions{StateDir: s.StateDir, Target: tc.Destination, Log: s.Log})
			hasText = func() bool { return len(one.template.LastValues()) > 0 }
		}
		ofAgent = &plain
		store = source.WithCache(plain, hasText)
	}
	if err == nil {
		one.source, one.expiryUnset = ofAgent, tc.StrictExpiry == config.Unset
		if !s.Once && tc.StrictExpiry != config.True {
			rendering.Keep = askAgent(one.ask)
		}
		o.File, one.target = filepath.Base(file), file
		one.mode, one.rendered, one.template = api.ModeTemplate, tc, template.NewSource(store, rendering)
		one.Mirror, err = mirror.New(one.template, o)
	}
	return one, err
}

// TemplateSource returns the text of a template as the content of a file. It keeps no record of the values in that text.
func TemplateSource(tc *config.TemplateConfig, file string, store template.Store) *template.Source {
	o := templateOptions(tc, file)
	o.Once = true
	return template.NewSource(store, o)
}

// build returns a Mirror that lacks only its mirror.Mirror, and the options for that. Kind begins the name of on_change in journals.
func build(mc *config.MirrorConfig, s Setup, kind string) (*Mirror, mirror.Options, error) {
	o, commands, err := mirrorOptions(mc, s, kind)
	if err != nil {
		return nil, o, err
	}
	var one *Mirror
	lock, ownLock, err := lockOf(mc, s, func(paths []string) bool { return one.runsCommandFor(paths) })
	if err != nil {
		return nil, o, err
	}
	if lock != nil {
		o.MayRun, commands.MayRun = lock.MayRun, func() bool { return one.MayRun() }
	}
	commands.AskParts = func(ctx context.Context, paths []string, began time.Time) trigger.Parts {
		return one.askParts(ctx, paths, began)
	}
	o.Triggers, o.OnConfirmed = trigger.New(commands), s.OnConfirmed
	one = &Mirror{
		title: mc.Title(), service: s.Service, mode: mc.Mode, triggers: o.Triggers, triggerErr: s.Unread, paused: mc.Paused, log: s.Log,
		commands: commandsOf(&o), shareOutput: mc.ShareOutput, amend: s.Amend, target: filepath.Join(mc.Dir, s.file),
		times: timesOf(&o, &commands), signsOff: s.SignOff, single: s.file != "", paces: s.Paces, prefix: path.Clean(mc.Prefix),
	}
	one.definer.settings = definingSettings(mc, &s)
	one.guarded = len(o.Waves)+len(o.Check)+len(o.Trial)+len(o.Probe) > 0
	o.Await, o.Running = one.await, one.running
	one.lock, one.ownLock, one.lockOnly = lock, ownLock, ownLock != nil && len(mc.Waves) == 0
	if ownLock != nil {
		o.Grant = ownLock.Grant
	}
	if one.lockOnly { // as without waves, a new directory gets the state of the store
		o.Running = nil
	}
	o.WarnOnce, one.once = s.WarnOnce, s.WarnOnce != nil
	o.Conflicts = one.askConflicts
	if s.Poll > 0 {
		o.Recheck, o.NoWatch = s.Poll, true
	}
	return one, o, nil
}

func (one *Mirror) waveSettings() state.WaveSettings {
	steps, hold := one.Waves()
	return state.WaveSettings{Steps: steps, Hold: hold, Tests: state.TestsOfMode(one.mode) | one.commands, ShareOutput: one.shareOutput, LockOnly: one.lockOnly}
}

// Template returns the text of a template; nil for other mirrors.
func (one *Mirror) Template() *template.Source { return one.template }

// Status returns the status of the mirror, also if it does not run.
func (one *Mirror) Status() mirror.Status { return one.complete(one.Mirror.Status()) }

// complete adds to a status what package mirror cannot know.
func (one *Mirror) complete(s mirror.Status) mirror.Status {
	if one.single { // the agent tells mirrors apart by this
		s.Dir = one.target
	}
	if one.template != nil {
		s.Prefix, s.Dir = cmp.Or(one.rendered.Prefix, "/"), one.rendered.Destination
		if s.LastError != "" && len(s.Problems) == 1 { // of its only file
			s.LastError = s.Problems[0].Reason
			if s.LastError != s.Reason.String() { // the error has no other part any more
				s.Reason = holdup.Reason{}
			}
		}
		if s.Cause == alarmcode.CauseUnwritable {
			s.Cause = alarmcode.CauseUnrendered
		}
		if s.State == mirror.StateIncomplete && s.Files > 0 && one.template.HasWithdrawn() {
			s.Cause = alarmcode.CauseWithdrawn
		}
	}
	named := len(s.Stopped) == 1 && len(s.Problems) == 1 && s.Problems[0].Path == s.Stopped[0]
	if len(s.Stopped) > 0 && s.LastError != "" && !named {
		s.LastError += "; " + describeStopped(s.Stopped)
	}
	if one.rollouts != nil {
		for _, prefix := range one.rollouts() {
			s.Notes = append(s.Notes, "its files have the new values of a rollout: syncagent rollout status "+shell.Quote(prefix))
		}
	}
	one.addLockWait(&s)
	if one.amend != nil {
		one.amend(&s)
	}
	if why := one.stalled(); why != "" {
		s.State, s.LastError, s.Cause, s.Reason = mirror.StateFailing, why, alarmcode.CauseStalled, holdup.Reason{}
	}
	if one.closed != "" {
		s.State, s.LastError, s.Cause, s.Reason = mirror.StateFailing, one.closed, alarmcode.CauseClosed, holdup.Reason{}
	}
	if one.paused {
		s.State, s.LastError, s.Cause = state.Paused, "its configuration says so: files do not follow, and no command runs", ""
		s.Reason = holdup.Reason{}
	}
	return s
}

// describeStopped names values with a TTL for an alarm. The error of a template names only its file, and that of a mirror only one path.
func describeStopped(paths []string) string {
	if len(paths) == 1 {
		return paths[0] + " is stopped"
	}
	return fmt.Sprintf("%s and %s are stopped", paths[0], api.Counted(len(paths)-1, "more value"))
}

// Filled returns mirror.Snapshot.Filled. Nobody has to wait for the files of a paused mirror.
func (one *Mirror) Filled() bool { return one.paused || one.Snapshot().Filled }

// runs reports whether a mirror of the configuration is started.
func (one *Mirror) runs() bool { return !one.paused && !one.hung && one.closed == "" }

// stalled says which part of the mirror makes no progress; empty: none.
func (one *Mirror) stalled() string {
	var what string
	switch {
	case one.hung, one.opening.Stalled(), one.awaitsPredecessor():
		return "it cannot start: a file system that it needs does not answer"
	case one.Stalled():
		what = "its directory, its journal or its check does not answer"
	case one.template != nil && one.template.Stalled():
		what = "the rendering does not end, or a file that it reads does not answer"
	case one.triggers != nil && one.triggers.Stalled():
		what = "a command has not ended at its timeout"
	default:
		return ""
	}
	return fmt.Sprintf("no progress for %s: %s", stall.Limit, what)
}

// Progress is that of mirror.Mirror, which looks at the disk. If the disk hangs, the file counts as missing: reports to the agent and
// answers to other hosts must continue.
func (one *Mirror) Progress(path string) (p mirror.Progress, mirrored bool) {
	if !one.Takes(path) {
		return p, false
	}
	f, answered := one.disk.Call(func() (f state.File) {
		f.Progress, f.Mirrored = one.Mirror.Progress(path)
		return f
	})
	if !answered {
		f = state.File{Missing: true, Mirrored: true}
	}
	if f.Fault.IsZero() && one.stalled() != "" {
		f.Fault, f.Kind = holdup.Fault("the mirror makes no progress"), progress.FaultMirror
	}
	return f.Progress, f.Mirrored
}
