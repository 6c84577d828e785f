// Package mirror keeps a directory equal to a prefix of a source.
//
// A Mirror is a reconciler. A change of the source, the start, the periodic check and a retry mark paths. One goroutine
// then compares what is wanted (the source), what is there (the disk) and what the mirror did last (the base, kept in a
// journal). A pure function decides what to do, and the rest of the package does it.
//
// Guarantees:
//   - A file has the full content of one version, with its mode and owner, from the moment it appears. It is durable
//     before a trigger is notified.
//   - Nothing outside the root is touched, and no symbolic link below it is followed. A privileged mirror halts at a link
//     above it by which another user could lead it elsewhere; see package safepath.
//   - A file that was there keeps its owner, group and mode, unless the value or the options set them. At the first run in ModeBoth
//     it is no edit: it is set aside if the source has another content, or a delete.
//   - Otherwise only files that the mirror wrote are removed; without a journal none are. If the root is gone or is a foreign
//     directory, the mirror halts, unless it pulls and has nothing to lose there. Too many removals at once are held.
//   - All files of one write are in place before a trigger runs for them. A trigger runs for every change that lasts,
//     also if the process is killed in between.
//
// In ModePush and ModeBoth the mirror watches the disk as well, reads every file at the start and at the periodic check,
// and writes local changes to the source. No edit is lost there: what a later one replaces stays in the source's history. The one
// exception are file systems that cannot exchange two names, such as NFS: there an edit in the very moment of a replacement is lost.
//
// A change can be checked before it goes live and tried afterwards, see Options.Check and Options.Trial. Then everything
// that a pass has to do is one change, which is staged as a whole. While a change is refused, or waits for other hosts, the directory
// stays at its last good state; package step says what applies on top of that, and how an empty directory gets such a state.
// Refusals and runs that are owed are in the journal, so a restart changes no decision.
//
// A wanted path replaces whatever has its name, except a directory that holds more than empty directories. The names of
// the mirror's own files begin with ".syncagent"; a path with such a segment is reported, not mirrored.
//
// # States
//
//	state       why                                                          ends with
//	starting    nothing has been compared yet                                the first pass
//	syncing     changes are being written, or wait for their turn            the pass that leaves none
//	ok          the directory equals the prefix
//	incomplete  some paths cannot be written, removed or published, or were  a retry after 1 s to 1 min, or another change
//	            changed on this host (Drift)                                 of the path
//	held        removals wait because they are too many, would leave no      Confirm, or the paths being shown again
//	            file, or nobody deleted the paths; or a change waits
//	            because it failed on another host; or the check refuses      UndoEdits, or another version of the path
//	            to undo a local edit, or a refill
//	held        a change waits for a large value without room                room, or SkipWithoutRoom
//	failing     the source, the journal or the whole disk cannot be used     a retry after at most 30 s
//	halted      the directory is not the one that the mirror wrote to        the directory coming back, or Reset
//
// An agent adds two states for its status: paused (by its configuration) and gone (a service that does not run).
//
// # Where to look
//
// session.go and follow.go are the reconciler: they read the source into package desired, have package plan decide, and let the
// applier carry the plan out. The packages below internal, lowest first:
//
//	layout     relative paths, and the names of the mirror's own files
//	plan       decides what to do; no I/O
//	fsys       the file system, as an interface that tests replace
//	tree       file operations that stay below one root
//	journal    what the mirror has done, on disk
//	rootdir    opens and locks the directory, and makes sure that it is the right one
//	statedir   old files beside the journal
//	step       chooses what of a plan is carried out: all of it, or what applies on top of the last good state
//	desired    what the source shows
//	savepoint  files and journal before a trial of new settings
//	displaced  files of others that a rollout replaces
//	dirwatch   reports local changes
//	sandbox    shows a check the new files under their real names
//	check      runs checks and probes, and says whether a check could see the change
//
// settings.go and savepoint.go try new settings and take them back. verdict.go reads the verdict on each change, waves.go has the
// methods for waves, and ignore.go and twins.go find the paths that a mirror leaves alone. recover.go finishes what a crash
// interrupted, and recover_adopt.go takes over a directory whose journal is lost, or that is new to ModeBoth. takeover.go decides
// which owner and mode a file keeps, and unmanaged.go finds the files that no delete removes.
// denied.go has what a mirror does when its host may no longer read, and copies.go says which versions it has, for an erasure.
// claim.go lets others have the place of a mirror, and single.go has the two forms of a mirror of one value. unfilled.go
// removes a new directory that has no values. housekeeping.go has the rule for steps that nobody has asked for.
//
// # Parts
//
// A session is made of parts. Each gets the site, which has settings, source, directory and journal, and the other parts that it needs;
// see parts.go. No part points to the session, and nothing to the Mirror. A part uses only those above it in this list; the stepper
// reaches the applier through step.Directory.
//
//	board        the status, and confirmations; it outlasts the session  board.go
//	worklist     paths to compare, and why others are not as wanted      worklist.go
//	workdir      the open root and its live generation                   workdir.go
//	ownership    the numbers of owner and group                          owner.go
//	outage       what expires without the source; outlasts the session   outage.go
//	renewals     keeps renewals from starting a pass                     renewal.go
//	arrivals     changes of the source that no pass has taken            arrivals.go, inbox.go
//	ledger       records outcomes, and notifies the triggers             ledger.go, drift.go
//	fetcher      reads from the source                                   fetch.go
//	settler      local changes that are not complete yet                 push_quiet.go
//	mountGuard   file systems that come and go below the root            mounts.go
//	rescuer      saves edits that have lost a conflict                   conflicts_save.go
//	conflicts    finds such edits, and has the agent report them         conflicts.go
//	hazards      files whose publication may do harm                     hazards.go
//	publisher    writes local changes to the source                      push.go
//	locker       asks for the restart lock; it outlasts the session      lock.go
//	commands     starts check, trial and probe                           commands.go
//	loader       runs the trial, and the runs that are owed              owed.go
//	directory    step.Directory; composition is step.Composer            step.go
//	delayer      has a change wait for large values on their way         incoming*.go
//	checker      has the check judge a change                            checker*.go
//	editGuard    decides which local edits stay                          edits.go
//	keeper       saves the files of others before they are replaced      replaced.go
//	placer       stages, places and removes files and directories        place*.go, remove.go
//	pruner       decides which emptied subdirectories stay               remove_dirs.go
//	lastFiles    makes the hold of the last files a lasting one          remove_last.go
//	generations  swaps directories                                       swap*.go
//	prober       runs the probe                                          probe.go
//	lookout      probes after forced steps; it outlasts the session      probe_forced.go
//	restorer     saves the files before a trial, and puts them back      restore.go
//	rollback     decides whether a change on trial stays                 rollback.go
//	applier      carries out the plan of a step                          apply.go
//	refillGuard  decides whether an emptied directory stays empty        refill_guard.go
//
// The goroutine that calls Run, Once or Preview owns its session and all these parts, so they need no lock. The exceptions are renewals
// and the inbox, which the goroutine of the watch fills: each has its own lock. The goroutine of Run or Once also owns runState, which
// outlasts a session. Other goroutines use the board, the gate, the lookout, staging and the journal, which have their own locks.
//
// A file is staged when it is complete under a temporary name. A trial is the run of Options.Trial that decides whether a
// change stays. A swap replaces the live generation. A turn is a host's place in the waves.
package mirror

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/internal/cause"
	"syncagent/internal/filter"
	"syncagent/internal/pause"
	"syncagent/internal/stall"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/rootdir"
	"syncagent/sync/mirror/internal/statedir"
	"syncagent/sync/mirror/internal/step"
	"syncagent/sync/trigger"
)

// Errors that callers distinguish. They come wrapped, with the directory and the reason.
var (
	ErrHalted     = rootdir.ErrHalted                                                              // a *HaltError has the details
	ErrHeld       = errors.New("too many files would be removed at once")                          // nothing was removed
	ErrRetained   = errors.New("files stay until somebody confirms their removal or removes them") // nobody deleted them in the source
	ErrIncomplete = errors.New("some paths could not be mirrored")                                 // all others are in place
	ErrBusy       = fsys.ErrBusy                                                                   // another process mirrors into the directory, or uses the same journal

	// ErrNoGoodFiles is of Once with waves: the source may show a stopped change, and the directory stays empty.
	ErrNoGoodFiles = errors.New("it has no files yet, and cannot get the last good ones")
)

// HaltError says why a mirror does nothing until an operator acts: its root is not the directory that it mirrored into before.
// Nothing in it was touched. The fields are Dir, Reason, Journal (the file without which the mirror starts anew) and Behind (where
// Dir leads if it is a symbolic link).
type HaltError = rootdir.HaltError

// Mirror keeps one directory. Run and Once must not run at the same time; Status may be called at any time.
type Mirror struct {
	src         Source
	sink        Sink // the same; nil in ModePull
	disk        fsys.FS
	o           Options
	lookUp      func(owner, group string) (ids, error)
	filter      *filter.Filter
	journalPath string
	settle      time.Duration                                                                           // how long a local change must have been left alone
	grace       time.Duration                                                                           // how long a generation stays after another one has replaced it
	run         func(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result // of check, trial and probe

	runState

	// Callers and Run hand each other the rest.
	board    *board
	gate     *step.Gate
	lock     *locker // nil: commands wait for no restart lock
	releases releases
	staging  staging
	wake     chan struct{}                // receives after Confirm, Decide, Reset and RetryNow
	work     stall.Timer                  // runs while Run does, except while it waits for something to do
	madeOf   atomic.Pointer[parsedValues] // see valuesIn
	ids      atomic.Pointer[ids]          // the numbers that owner and group had at the last successful look-up
	unmarked atomic.Uint64                // inode of a directory that the last session left because only the marker was gone
	reset    atomic.Bool                  // somebody wants it to start anew

	mu       sync.Mutex
	journal  *journal.Journal // nil until it is open
	identity Identity
}

// runState is what Run and Once know from one session to the next. Nobody else may use it.
type runState struct {
	verified map[string]plan.Fingerprint
	feedback feedbacks
	rewrites rewrites
	tooLarge map[string]refusedFile // by path
	series   series
	fetches  fetchWait
	settings *settingsTrial // nil: they are not on trial
	lookout  *lookout       // nil: there is no probe, or Run does not run
	lost     lostFiles
	outage   *outage
	hadRoot  bool // a session of this run has opened the directory
	commands commandLog
	yields   int // probes in a row that gave way to a later change
}

// State is one word about a mirror.
type State string

// The states of a mirror.
const (
	StateStarting   State = "starting"   // nothing has been compared yet
	StateSyncing    State = "syncing"    // changes are being written
	StateOK         State = "ok"         // the directory equals the prefix
	StateIncomplete State = "incomplete" // some paths cannot be mirrored
	StateHeld       State = "held"       // removals wait for somebody to agree
	StateFailing    State = "failing"    // repeated until it works: disk full, source not there
	StateHalted     State = "halted"     // the root is not what it was
)

// Status is the condition of a mirror.
type Status struct {
	Prefix, Dir string
	State       State
	Files       int       // that the mirror wrote and keeps
	Pending     int       // paths that are not as wanted
	LastError   string    // why the state is not ok
	Cause       string    // of LastError, in one stable word; empty: the state says all
	Failure     error     // behind LastError; it counts only in StateFailing
	LastOutput  string    // of the check or trial that refused a change, up to an hour ago; the last 1,000 bytes
	Problems    []Problem // at most 20, in order of the paths
	Replaced    string    // where files are kept that were there before the mirror; empty: nowhere
	Unchecked   string    // why an earlier release has put the present files in place without their check; empty: it has not
	Omitted     string    // why the command has left out a part of its work, although it succeeded; only a caller can know and set that
	Stopped     []string  // the paths of the values with a TTL that this mirror has refused or holds back, sorted; nobody changes it
	Waits       string    // why a change waits for other hosts, none of which has stopped it; empty: none waits
	Notes       []string  // what to know although nothing failed
	LastChange  time.Time // when files last changed
	LastCheck   time.Time // when everything was last compared
	ProbeFails  string    // the one of Notes which says that the probe fails after a forced step; empty: it does not
	KeepsVoid   bool      // LastError says that the file of a Composer has an expired or revoked value
}

// Problem is one path that cannot be mirrored, and why.
type Problem struct{ Path, Reason string }

// Status returns the present status; the caller owns its slices.
func (m *Mirror) Status() Status { return m.board.get() }

// Stalled reports whether the mirror has had work for 30 seconds, and its disk, its source or its check has not answered.
func (m *Mirror) Stalled() bool { return m.work.Stalled() }

// Filled reports whether the directory has had all files since the start that it could have then.
func (m *Mirror) Filled() bool { return m.board.isFilled() }

// Patterns returns what Options.Include and Options.Exclude were.
func (m *Mirror) Patterns() (include, exclude []string) { return m.o.Include, m.o.Exclude }

// Confirm agrees to the removals that are held at this moment, and to no others; Run makes them soon. It returns their
// number, 0 if none are held.
func (m *Mirror) Confirm() int {
	n := m.board.confirm()
	if n > 0 {
		pause.Wake(m.wake)
	}
	return n
}

// UndoEdits agrees to undo the local edits that stay at this moment because of the check; Run does so soon. It returns their number.
func (m *Mirror) UndoEdits() int {
	n := m.board.confirmUndos()
	if n > 0 {
		pause.Wake(m.wake)
	}
	return n
}

// RetryNow ends the delay before a failing mirror tries again.
func (m *Mirror) RetryNow() { pause.Wake(m.wake) }

// Held returns the paths of the source whose removal is held at this moment, in no order.
func (m *Mirror) Held() (paths []string) {
	for p := range m.board.heldRemovals() {
		paths = append(paths, m.o.absolute(p))
	}
	return paths
}

// Run mirrors until ctx ends, and returns nil then. It reports errors by Status and the log, and tries again. It runs the
// triggers as well.
func (m *Mirror) Run(ctx context.Context) error {
	defer m.o.Triggers.Ignore()
	m.work.Begin()
	defer m.work.End()
	var j *journal.Journal
	for failures := 0; j == nil; failures++ {
		var err error
		j, err = journal.Open(m.disk, m.journalPath, m.o.Log)
		if err != nil {
			m.failed(err)
			if !m.backOff(ctx, failures) {
				return nil
			}
		}
	}
	done := m.o.ran(j)
	m.hadRoot = false
	m.outage = m.newOutage(j)
	m.outage.recallRenewals()
	m.settings = m.findSettingsTrial()
	defer m.settings.close()
	m.begin(j)
	var wg sync.WaitGroup
	wg.Go(func() { _ = m.o.Triggers.Run(ctx, done) }) // it returns nil only
	m.lookout = m.newLookout()
	m.lock.setLookout(m.lookout)
	defer func() { m.lookout = nil }()
	wg.Go(func() { m.lookout.run(ctx) })
	for failures := 0; ctx.Err() == nil; {
		m.lock.beginWork()
		synced, err := m.session(ctx, j)
		if ctx.Err() != nil {
			break
		}
		if synced {
			failures = 0
			m.outage.hear()
		}
		fails := !errors.Is(err, ErrReset) && !errors.Is(err, errStartAgain) && !(errors.Is(err, ErrHalted) && m.continuation(j) != halts)
		if fails {
			m.failed(m.outage.explain(err))
		}
		m.expireAlone(ctx, j)
		if fails {
			m.failed(m.outage.explain(err))
			m.dropRetiredAlone(j, m.grace)
		}
		failures++
		m.lock.beginWork() // the next session begins with a retry
		m.lock.endWork()
		_ = m.outage.untilDue(ctx, func(ctx context.Context) error { // the source gets one more try first
			m.backOff(ctx, failures)
			return nil
		})
	}
	wg.Wait()
	m.outage.leases.Close()
	m.dropRetiredAlone(j, statedir.AtOnce)
	if err := j.Close(); err != nil {
		m.o.Log.Warn("closing the mirror journal failed", "dir", m.o.Dir, "error", err)
	}
	return nil
}

// Once makes the directory equal to the prefix, runs the triggers that have to see it once each, and returns nil if all
// that succeeded. Errors: ErrHalted, ErrHeld, ErrRetained, ErrIncomplete, ErrBusy, ErrNoGoodFiles, those of the source, of the disk, of triggers.
func (m *Mirror) Once(ctx context.Context) (err error) {
	j, err := journal.Open(m.disk, m.journalPath, m.o.Log)
	if err != nil {
		m.setError(err)
		return err
	}
	defer func() { err = errors.Join(err, j.Close()) }()
	m.begin(j)
	err = m.once(ctx, j)
	if err != nil && !errors.Is(err, ErrIncomplete) && !errors.Is(err, ErrHeld) && !errors.Is(err, ErrRetained) {
		m.setError(err)
		return err
	}
	m.o.Triggers.Ignore()
	return errors.Join(err, m.o.Triggers.RunPending(ctx, m.o.ran(j)))
}

// begin takes a journal into use, and notifies the triggers of what they had not seen when the process ended.
func (m *Mirror) begin(j *journal.Journal) {
	if err := errors.Join(m.forgetBlind(j), m.restoreTriggers(j), j.RecordVerdicts()); err != nil {
		m.o.Log.Warn("the mirror journal cannot be written", "dir", m.o.Dir, "error", err)
	}
	m.o.Triggers.OnFailure(func(name string, seq uint64, why string) {
		if err := j.Tried(journal.Ran{Trigger: name, Seq: seq, Failed: why}); err != nil {
			m.o.Log.Warn("a failed trigger run could not be noted", "trigger", name, "error", err)
		}
	})
	m.board.showBlind(&m.o, j)
	identity := Identity{Journal: j.Summary().ID, Volume: m.volume()}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.journal, m.identity = j, identity
}

// restoreTriggers hands the triggers what they have yet to see or have given up on, and drops the runs of those that are gone.
func (m *Mirror) restoreTriggers(j *journal.Journal) (err error) {
	triggers := m.o.Triggers
	for name, f := range j.GaveUp() {
		var changes []trigger.Change
		for path, write := range f.Paths {
			changes = append(changes, trigger.Change{Path: record.Join(m.o.Prefix, path), Write: write})
		}
		triggers.RestoreGaveUp(name, f.Why, changes)
		if !triggers.Has(name) {
			err = errors.Join(err, j.Append(journal.Record{Ran: &journal.Ran{Trigger: name, Dropped: true}}))
		}
	}
	for name, marks := range j.Due() {
		var changes []trigger.Change
		dropped := journal.Ran{Trigger: name, Dropped: true}
		for path, k := range marks {
			changes = append(changes, trigger.Change{Path: record.Join(m.o.Prefix, path), Write: k.Write})
			dropped.Seq = max(dropped.Seq, k.Seq)
		}
		switch {
		case name == owedName && len(m.o.Trial) > 0:
		case len(m.o.Trial) > 0 && !triggers.Has(name): // the trigger has become the command
			owed := journal.NewMarks(owedName, slices.Collect(maps.Keys(marks)), dropped.Seq)
			err = errors.Join(err, j.Append(journal.Record{Due: owed, Ran: &dropped}))
		case triggers.Empty(): // the marks stay until there are triggers again
			err = errors.Join(err, j.Tried(dropped))
		case name != owedName && triggers.Has(name):
			triggers.Restore(name, dropped.Seq, changes)
		case name == trigger.Unread, name == owedName: // their files can be read now, or the command has become a trigger
			err = errors.Join(err, j.Append(journal.Record{Due: m.o.marksFor(changes, dropped.Seq), Ran: &dropped}))
			triggers.Notify(dropped.Seq, changes)
		default:
			err = errors.Join(err, j.Append(journal.Record{Ran: &dropped}))
		}
	}
	return err
}

// marksFor returns the marks that ask all triggers which cover some changes for a run.
func (o *Options) marksFor(changes []trigger.Change, seq uint64) (marks []journal.DueMark) {
	for _, c := range changes {
		for _, name := range o.Triggers.Covering(c.Path) {
			marks = append(marks, journal.DueMark{Trigger: name, Path: record.Relative(o.Prefix, c.Path), Seq: seq, Write: c.Write})
		}
	}
	return marks
}

// ran returns the callback that records in the journal what a trigger has seen.
func (o *Options) ran(j *journal.Journal) trigger.Done {
	return func(name string, seq uint64) {
		ran := journal.Ran{Trigger: name, Seq: seq, Failed: o.Triggers.GaveUp(name)}
		if err := j.Append(journal.Record{Ran: &ran}); err != nil {
			o.Log.Warn("a finished trigger run could not be noted, it may run again after a restart", "trigger", name,
				"error", err)
		}
	}
}

// failed logs err and makes it the mirror's state. No command waits for its files then.
func (m *Mirror) failed(err error) {
	m.o.Triggers.Ignore()
	state, changed := m.setError(err)
	m.settings.mirrorFails(state, err)
	if changed {
		m.o.Log.Warn("mirror cannot go on and tries again", "dir", m.o.Dir, "state", string(state), "error", err, "journal", m.journalPath)
	}
}

// setError makes err the mirror's state. Changed reports whether that is new.
func (m *Mirror) setError(err error) (state State, changed bool) {
	state, why := StateFailing, ""
	switch {
	case errors.Is(err, ErrHalted):
		state, why = StateHalted, rootdir.CauseOf(err)
	case errors.Is(err, syscall.EROFS), errors.Is(err, syscall.EACCES):
		why = cause.Denied
	}
	m.board.set(func(s *Status) {
		changed = s.State != state || s.LastError != err.Error()
		s.State, s.LastError, s.Cause = state, err.Error(), why
		s.Failure, s.KeepsVoid = err, errors.Is(err, errKeepsVoid)
	})
	return state, changed
}

// backOff waits before the next attempt: a random part of 0.2 s, which doubles with each failure in a row up to 30 s. Confirm
// and Reset end the wait. It returns false if ctx has ended.
func (m *Mirror) backOff(ctx context.Context, failures int) bool {
	if failures == 0 {
		return ctx.Err() == nil
	}
	defer m.work.Pause()()
	most := min(200*time.Millisecond<<min(failures-1, 10), 30*time.Second)
	select {
	case <-ctx.Done():
		return false
	case <-time.After(rand.N(most) + time.Millisecond):
	case <-m.wake:
	}
	return true
}
