package mirrorset

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"syncagent/agent/alarm"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/agent/hostlock"
	"syncagent/agent/hostquestion"
	"syncagent/agent/mirrors"
	"syncagent/agent/mirrors/internal/gates"
	"syncagent/agent/staging"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p"
	"syncagent/sync/mirror"
	"syncagent/sync/trigger"
)

const (
	alarmInterval = time.Second      // between looks at the state of all mirrors, for alarms
	retryInterval = 10 * time.Second // between looks for what a mirror needs and this host lacked
	dropInterval  = time.Hour        // between looks at what mirrors have kept for a month
)

// Options are what the mirrors need of their agent.
type Options struct {
	Store   staging.Store
	CatchUp *CatchUp
	Alarms  *alarm.Alarms
	Log     *slog.Logger

	// For waves: the network, and what a p2p.Node knows and asks.
	Network record.NetworkID
	Peers   func() []p2p.PeerStatus
	Follow  func(ctx context.Context, peer record.PublicKey, of []progress.PathVersion, want progress.Stage) (progress.Progress, error)
	Ask     hostquestion.Ask
	Paused  func() bool // reports whether all connections are closed on purpose; may be nil

	// These make waves cheaper in a large network. They may be nil.
	Connected func() []p2p.PeerStatus
	Near      func(ctx context.Context, members []record.PublicKey) []record.PublicKey
	Key       ed25519.PrivateKey // of this host; it signs passes

	Relays  gates.Relays // for waves; nil: members are connected or off, and none is slow
	Hearing Hearing      // for templates, and the messages of restart locks; may be nil

	Dial func(member record.PublicKey) (release func()) // for conflicts, see p2p.Node.Dial; may be nil

	Poll time.Duration // for simulations, whose clock inotify would stop: mirrors look for local changes so often instead
}

// Set has all mirrors of a host: those of the present configuration, which it runs, and those that report from processes of their own.
// It replaces those of the first kind that a reload changes, or that lacked something which the host has got. It implements fleet.Mirrors
// and hostquestion.Mirrors.
type Set struct {
	o          Options
	waves      *gates.Host
	locks      *hostlock.Locks
	services   *services
	silence    *silence
	waits      *waits
	keeper     *keeper
	pauses     *pauses
	rollouts   rolloutWatch
	round      *trigger.Round
	replaced   pause.Signal // there is a next group
	gotValue   pause.Signal // see followValue
	stateDir   string
	ofSystem   bool // the agent has the configuration of the system, so the services of this host are its own
	disk       mirrors.Disk
	name       hostName
	otherNames []string     // see namesOfHost
	blinding   []byte       // see AskUses
	raised     mirrorAlarms // at the last look
	left       atomic.Bool  // see SayLeft

	conflicts   *conflicts
	partWaiters partWaiters

	changing sync.Mutex     // held while next is made
	config   *config.Config // from which next, or else now, was made

	mu        sync.Mutex
	now, next *group
	endedRuns int64 // of the triggers of the mirrors that reloads have replaced
}

// New makes the mirrors of a configuration, which start with Run.
func New(c *config.Config, o Options) (*Set, error) {
	s := &Set{o: o, round: trigger.NewRound(), replaced: pause.NewSignal(), gotValue: pause.NewSignal(), stateDir: filepath.Join(c.DataDir, "mirrors"), config: c}
	s.otherNames, s.blinding = namesOfHost(c), []byte(rand.Text())
	s.ofSystem = c.File == config.SystemFile
	s.locks = s.openLocks(filepath.Join(c.DataDir, "locks.json"))
	s.waves = s.openWaves(filepath.Join(c.DataDir, "waves.json"))
	s.waits = openWaits(filepath.Join(c.DataDir, "waits.json"), o.Log)
	s.keeper = openKeeper(o.Store, filepath.Join(c.DataDir, "kept.json"), o.Log)
	s.pauses = openPauses(filepath.Join(c.DataDir, "pauses.json"), o.Log)
	s.conflicts = openConflicts(o, filepath.Join(c.DataDir, "conflicts.json"))
	s.silence = newSilence(o, filepath.Join(c.DataDir, "contacts.json"))
	var err error
	s.services, err = newServices(s.waves, filepath.Join(c.DataDir, "services.json"), o.Log)
	if err != nil {
		o.Log.Warn("the services that kept files of this host are not known any more", "error", err)
	}
	s.services.hostNames = s.hostNames
	s.services.seen = func(key string, status *apiv1.Mirror) { s.pauses.see(key, status, o.Store.AgentTime()) }
	s.services.taken, s.services.changed = s.titles, s.locks.MirrorsChanged
	s.now, err = s.build(c)
	if err == nil {
		s.sharePrefixes()
	}
	return s, err
}

// openWaves returns the gates of the host, as a file has recorded them.
func (s *Set) openWaves(file string) *gates.Host {
	o := s.o
	mirrors := func() (all []gates.Mirror) {
		for _, one := range s.list() {
			all = append(all, one)
		}
		return all
	}
	return gates.New(gates.Options{
		Store: o.Store, Locks: s.locks, Log: o.Log, Mirrors: mirrors, AskFiles: func(of []progress.PathVersion) { s.ask(of, false) },
		Network: o.Network, Peers: o.Peers, Ask: o.Ask, CaughtUp: o.CatchUp.done, Paused: o.Paused, Relays: o.Relays,
		Connected: o.Connected, Near: o.Near, Key: o.Key,
	}, file)
}

// Waves returns the part that answers the gates of other hosts.
func (s *Set) Waves() hostquestion.Waves { return s.waves }

// Replace makes the mirrors of another configuration. A mirror runs on if nothing that it is made of has changed: its settings, its
// triggers, and what the host lacks. The others start as soon as those that they replace have stopped; a command that this interrupts
// runs again. On an error, for instance if the change would close a mirror, all that run stay.
func (s *Set) Replace(c *config.Config) error {
	s.changing.Lock()
	defer s.changing.Unlock()
	next, err := s.build(c)
	if err != nil {
		return err
	}
	last := s.last()
	next.keepUnchanged(last)
	if slices.Equal(next.list, last.list) && next.hasSelf == last.hasSelf {
		s.config = c
		return nil
	}
	before, err := s.build(s.config) // on the host as it is now
	if err != nil {
		return err
	}
	if err := next.newlyClosed(before); err != nil {
		return err
	}
	s.schedule(c, next)
	return nil
}

// TriggerFaults says why files in the directories of triggers cannot be used by the mirrors that run, or are about to.
func (s *Set) TriggerFaults() (faults []string) {
	for _, one := range s.last().list {
		if one.triggerErr != "" && !slices.Contains(faults, one.triggerErr) {
			faults = append(faults, one.triggerErr)
		}
	}
	return faults
}

// Retry replaces the mirrors for which the host has got something that they or their triggers lacked.
func (s *Set) Retry() {
	s.changing.Lock()
	defer s.changing.Unlock()
	last := s.last()
	if last.missing() == "" {
		return
	}
	if next, err := s.build(s.config); err == nil && next.missing() != last.missing() {
		next.keepUnchanged(last)
		s.schedule(s.config, next)
	}
}

func (s *Set) schedule(c *config.Config, next *group) {
	s.config = c
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next = next
	s.replaced.Notify()
}

// last returns the mirrors that run, or those that are about to.
func (s *Set) last() *group {
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.next, s.now)
}

func (s *Set) current() *group {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.now
}

func (s *Set) titles() (titles []string) {
	for _, one := range s.current().list {
		titles = append(titles, one.title)
	}
	return titles
}

// Run keeps the files until ctx ends or a mirror fails.
func (s *Set) Run(ctx context.Context) error {
	defer s.waves.SayStops(ctx)
	defer s.silence.contacts.save()
	defer func() { s.keeper.close(s.o.Store.AgentTime()) }()
	s.waits.save(s.o.Store.AgentTime()) // also a short run counts as the first
	all, ctx := errgroup.WithContext(ctx)
	all.Go(func() error { return s.runGroups(ctx) })
	all.Go(func() error { s.waves.Run(ctx); return nil })
	all.Go(func() error {
		for s.gotValue.Wait(ctx) {
			s.followValue()
		}
		return nil
	})
	all.Go(func() error { s.locks.Run(ctx); return nil })
	for _, look := range []struct {
		every time.Duration
		do    func()
	}{
		{alarmInterval, s.updateAlarms}, {alarmInterval, s.waves.UpdateClaims}, {alarmInterval, s.silence.tick}, {alarmInterval, s.followName},
		{overdueInterval, s.updateOverdue}, {retryInterval, s.Retry}, {retryInterval, s.lookForEnvFiles}, {dropInterval, s.dropReplaced},
		{dropInterval, s.sharePrefixes}, {dropInterval, s.forgetPauses}, {dropInterval, func() { s.conflicts.expire(ctx) }},
		{alarmInterval, func() { s.silence.hearFar(ctx) }}, {alarmInterval, func() { s.silence.count(ctx, s.listsExpiring) }},
	} {
		all.Go(func() error {
			for range pause.Beats(ctx, look.every) {
				look.do()
			}
			return nil
		})
	}
	return all.Wait()
}

// runGroups runs the present mirrors, and then the next ones.
func (s *Set) runGroups(ctx context.Context) error {
	all, ctx := errgroup.WithContext(ctx)
	r := runner{all: all, running: map[*local]run{}}
	for more := true; more; more = s.replaced.Wait(ctx) {
		g := s.last()
		for _, one := range append(s.current().listed(), g.listed()...) { // before a mirror that is to be paused stops
			now := one.State()
			s.pauses.see(now.Key, now.Status, s.o.Store.AgentTime())
		}
		r.stopOthers(g)
		s.mu.Lock()
		s.endedRuns += runsOf(s.now.without(g))
		s.now = g
		if s.next == g {
			s.next = nil
		}
		s.mu.Unlock()
		s.forgetPauses()
		s.services.refreshNames()
		s.locks.MirrorsChanged.Notify()
		r.start(ctx, g)
	}
	return all.Wait()
}

// forgetPauses drops the progress of mirrors that the host no longer has.
func (s *Set) forgetPauses() { s.pauses.keepOnly(s.outlines()) }

// dropReplaced removes replaced files after a month. A mirror that is no longer configured cannot remove its own. It does not
// run at the start, when a mirror may still need an old backup to finish its trial.
func (s *Set) dropReplaced() {
	if err := mirror.DropReplaced(s.stateDir); err != nil {
		s.o.Log.Warn("files that mirrors have kept for a month cannot be removed", "error", err)
	}
}

// followValue replaces the mirrors of the agent whose prefix has turned out to be a single value.
func (s *Set) followValue() {
	s.changing.Lock()
	defer s.changing.Unlock()
	last := s.last()
	if !slices.ContainsFunc(last.list, (*local).IsValue) {
		return
	}
	next, err := s.build(s.config)
	if err != nil {
		s.o.Log.Error("a mirror cannot become that of a single file", "error", err)
		return
	}
	next.keepUnchanged(last)
	s.schedule(s.config, next)
}
