package mirror

import (
	"cmp"
	"time"

	"syncagent/internal/filter"
	"syncagent/internal/sys/stall"
	"syncagent/sync/mirror/internal/desired"
	"syncagent/sync/mirror/internal/displaced"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/statedir"
)

// purpose says what a session is for.
type purpose uint8

const (
	forRun purpose = iota
	forOnce
	forPreview // it may exist beside another session, and must not use runState
)

// site is what the parts of a session work on: settings, source, directory and journal. It does not change during the session.
type site struct {
	o       *Options
	filter  *filter.Filter
	once    bool // the session ends when everything is done
	guarded bool // a change can wait or be refused

	src     Source
	kind    sourceKind
	denial  *denial
	desired *desired.State
	disk    fsys.FS
	dir     *workdir
	state   statedir.State
	j       *journal.Journal
	todo    *worklist
	work    *stall.Timer
	outage  *outage // nil in a preview
	lock    *locker // nil without Options.MayRun, and unless the session is for Run

	postponed *postponement
}

// waves reports whether changes wait for their turn.
func (at *site) waves() bool { return len(at.o.Waves) > 0 && !at.once }

// newSession makes the parts of a session, lowest first. It touches neither source nor disk.
func (m *Mirror) newSession(j *journal.Journal, use purpose) *session {
	o := &m.o
	at := site{
		o: o, filter: m.filter, once: use != forRun, src: m.src, kind: m.kind, denial: &denial{}, desired: desired.New(o.Prefix, m.filter),
		disk: m.disk, dir: &workdir{}, state: m.state(), j: j, todo: newWorklist(o.Prefix), work: &m.work, postponed: &m.postponed,
	}
	if use != forPreview {
		at.outage = m.outage
	}
	if use == forRun {
		at.lock = m.lock
	}
	at.guarded = at.waves() || o.onceFollowsOthers() || o.canRefuse()
	s := &session{site: at, board: m.board, gate: m.gate, wake: m.wake, special: layout.Set{}, skipped: skippedDirs{}}
	openFor := maxOpen
	if use != forPreview {
		s.series, s.settings, s.settleFor = &m.series, m.settings, m.settle
		s.lookout = m.lookout
		s.lost = &m.lost
		s.writers = m.writers
	}
	if use == forOnce {
		openFor = plan.MaxSettling
	}

	s.renewals = newRenewals()
	s.arrivals = &arrivals{site: at, renewals: s.renewals}
	s.owner = newOwnership(o, m.lookUp, &m.ids)
	s.loops = &loopGuard{site: at, runAt: func(time.Time) time.Time { return time.Time{} }, files: map[string]loop{}}
	if use != forPreview {
		s.loops.runAt, s.loops.files = m.commands.runAt, m.loops
	}
	s.ledger = &ledger{site: at, board: m.board, rewrites: m.rewrites, loops: s.loops}
	s.fetcher = &fetcher{site: at}
	s.settler = newSettler(at.dir, o.publishes(), s.settleFor, openFor)
	s.commands = &commands{journalPath: m.journalPath, site: at, run: m.run, board: m.board, settings: s.settings, commandLog: &m.commands}
	if use == forRun && !o.NoSpare {
		s.commands.spare = m.spare
		j.BeforeChange(m.spare.Forget)
	}
	s.backlog = &backlog{site: at, arrivals: s.arrivals, wake: m.wake}
	s.lockCheck = &lockCheck{site: at, commands: s.commands}
	s.loader = &loader{site: at, commands: s.commands, backlog: s.backlog, lockCheck: s.lockCheck}
	s.conflicts = newConflicts(at, m.sink, s.fetcher)
	if o.publishes() {
		s.openFiles = &openFiles{site: at, settler: s.settler, fetcher: s.fetcher, alwaysOpen: m.alwaysOpen, saves: use != forPreview}
		s.openFiles.unclosed = cmp.Or(m.unclosed, maxUnclosed)
		s.shelters = newShelters(at, use != forPreview)
		s.hazards = newHazards(at, s.shelters)
		s.mounts = &mountGuard{site: at}
		s.publisher = &publisher{site: at, sink: m.sink, fetcher: s.fetcher, settler: s.settler, feedback: &m.feedback, tooLarge: m.tooLarge}
		s.publisher.conflicts, s.publisher.hazards, s.publisher.shelters = s.conflicts, s.hazards, s.shelters
	}

	// The stepper calls the applier, whose parts ask it about the step that is under way.
	target := &directory{fetcher: s.fetcher, beforeRetry: s.loader.beforeRetry}
	s.stepper = newStepper(at, m.gate, target, s.lookout)
	s.delayer = &delayer{site: at, stepper: s.stepper, arrivals: s.arrivals, releases: &m.releases, wait: &m.fetches, mustAsk: true}
	if use == forRun && o.Mode != ModePush {
		s.delayer.source, _ = m.src.(Receiver)
	}
	s.backlog.stepper = s.stepper
	s.lastFiles = &lastFiles{site: at, isVoid: s.stepper.IsVoid, lacks: s.delayer.lacks}

	checks := &checker{site: at, ledger: s.ledger, commands: s.commands, stepper: s.stepper, board: m.board}
	checks.lockCheck = s.lockCheck
	swaps, settings := &generations{site: at, ledger: s.ledger, grace: m.grace, mayTakeBack: checks.mayTakeBack}, s.settings
	s.generations = swaps
	s.root = &rootSettings{site: at}
	s.widerFiles = &widerFiles{site: at, board: m.board, found: layout.Set{}}
	s.closedKeys = &closedKeys{site: at, saves: use != forPreview}
	s.edits = &editGuard{site: at, commands: s.commands, board: m.board}
	s.keeper = &keeper{site: at, fetcher: s.fetcher, board: m.board, displaced: displaced.Files{State: at.state}}
	s.keeper.edits = editCopies{site: at, board: m.board}
	s.placer = &placer{site: at, ledger: s.ledger, fetcher: s.fetcher, settler: s.settler, keeper: s.keeper, settings: settings, staging: &staging{}}
	swaps.root, s.placer.root = s.root, s.root
	if use != forPreview {
		s.placer.staging = &m.staging
		s.placer.writers = m.writers
	}
	prunes := &pruner{site: at, placer: s.placer, checker: checks}
	s.restorer = &restorer{site: at, ledger: s.ledger, keeper: s.keeper, placer: s.placer, generations: swaps}
	s.rollback = &rollback{
		site: at, ledger: s.ledger, commands: s.commands, stepper: s.stepper, loader: s.loader, restorer: s.restorer, pruner: prunes,
		arrivals: s.arrivals, lookout: s.lookout, lockCheck: s.lockCheck,
		prober: &prober{
			site: at, ledger: s.ledger, commands: s.commands, backlog: s.backlog, board: m.board, overtake: s.arrivals.overtake, yields: &m.yields,
			lockCheck: s.lockCheck,
		},
		beforeProbe: func() {
			swaps.unshareBeforeProbe()
			settings.checkPassed()
		},
	}
	s.applier = &applier{
		site: at, ledger: s.ledger, keeper: s.keeper, placer: s.placer, generations: swaps, stepper: s.stepper, checker: checks,
		loader: s.loader, restorer: s.restorer, rollback: s.rollback, settings: settings, changing: s.arrivals.changing,
		edits: s.edits, lookout: s.lookout, pruner: prunes, lockCheck: s.lockCheck,
	}
	s.refill = &refillGuard{site: at, stepper: s.stepper, commands: s.commands, board: m.board, try: s.applier.dryRun}
	target.apply = s.applier.applyStep
	return s
}
