package mirror

import (
	"syncagent/sync/mirror/internal/desired"
	"syncagent/sync/mirror/internal/displaced"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/step"
)

// purpose says what a session is for.
type purpose uint8

const (
	forRun purpose = iota
	forOnce
	forPreview // it may exist beside another session, and must not use runState
)

// newSession makes the parts of a session, lowest first. It touches neither source nor disk.
func (m *Mirror) newSession(j *journal.Journal, use purpose) *session {
	o, dir, todo, state := &m.o, &workdir{}, newWorklist(m.o.Prefix), m.state()
	once, settleFor, openFor := use != forRun, m.settle, maxOpen
	var settings *settingsTrial
	switch use {
	case forRun:
		settings = m.settings
	case forOnce:
		settings, openFor = m.settings, plan.MaxSettling
	case forPreview:
		settleFor = 0
	}
	stepping := m.stepOptions(j, once)

	s := &session{m: m, j: j, desired: desired.New(o.Prefix, m.filter), workdir: dir, worklist: todo, special: layout.Set{}}
	s.renewals = newRenewals()
	s.arrivals = &arrivals{o: o, j: j, filter: m.filter, desired: s.desired, renewals: s.renewals, once: once}
	s.owner = newOwnership(o, m.lookUp, &m.ids)
	s.ledger = &ledger{o: o, j: j, dir: dir, todo: todo, desired: s.desired, guarded: stepping.Guarded}
	s.fetcher = &fetcher{o: o, src: m.src, work: &m.work, dir: dir, todo: todo}
	s.settler = newSettler(dir, o.publishes(), settleFor, openFor)
	s.commands = &commands{o: o, run: m.run, work: &m.work, filled: &m.filled, log: &m.commands}
	s.loader = &loader{o: o, j: j, commands: s.commands}
	if o.publishes() {
		s.mounts = &mountGuard{disk: m.disk, root: o.Dir, journal: j, takes: m.filter.Takes}
		s.publisher = &publisher{
			o: o, src: m.src, sink: m.sink, j: j, dir: dir, todo: todo, desired: s.desired, fetcher: s.fetcher, settler: s.settler,
			feedback: &m.feedback, tooLarge: m.tooLarge,
		}
	}

	// The stepper calls the applier, whose parts ask it about the step that is under way.
	target := &directory{fetcher: s.fetcher, desired: s.desired, todo: todo, beforeRetry: s.loader.beforeRetry}
	stepping.Dir = target
	if c := m.composer(); c != nil {
		stepping.Composer = composition{o: o, source: c, observe: dir.observe}
	}
	s.stepper = step.New(stepping)

	checks := &checker{
		o: o, j: j, dir: dir, ledger: s.ledger, commands: s.commands, stepper: s.stepper,
		disk: m.disk, journalPath: m.journalPath, showBlind: m.showBlind,
	}
	moves := &mover{o: o, j: j, dir: dir, settler: s.settler}
	swaps := &generations{o: o, j: j, dir: dir, todo: todo, ledger: s.ledger, state: state, mayTakeBack: checks.mayTakeBack}
	probes := &prober{
		o: o, j: j, ledger: s.ledger, commands: s.commands, overtake: s.arrivals.overtake, once: once,
		filled: &m.filled, probing: &m.probing, yields: &m.yields,
	}
	s.generations = swaps
	s.restorer = &restorer{o: o, j: j, dir: dir, todo: todo, ledger: s.ledger, mover: moves, generations: swaps, state: state}
	s.rollback = &rollback{
		o: o, j: j, dir: dir, todo: todo, ledger: s.ledger, commands: s.commands, stepper: s.stepper,
		loader: s.loader, prober: probes, restorer: s.restorer,
		beforeProbe: func() {
			swaps.unshareBeforeProbe()
			settings.probeBegins()
		},
	}
	s.applier = &applier{
		o: o, j: j, dir: dir, todo: todo, desired: s.desired, ledger: s.ledger, fetcher: s.fetcher, mover: moves,
		keeper: &keeper{o: o, j: j, dir: dir, todo: todo, state: state}, generations: swaps,
		stepper: s.stepper, checker: checks, loader: s.loader, restorer: s.restorer, rollback: s.rollback,
		settings: settings, displaced: displaced.Files{State: state},
		changing: s.arrivals.changing, showReplaced: m.showReplaced,
	}
	target.apply = s.applier.applyStep
	return s
}
