package mirror

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"syncagent/internal/alarmcode"
	"syncagent/internal/filter"
	"syncagent/internal/holdup"
	"syncagent/internal/sys/pause"
	"syncagent/internal/sys/stall"
	"syncagent/sync/mirror/internal/check"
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
	// ErrMayNotAsk is for Options.Running. Once then takes no change, removes expired files, and fails with that error.
	ErrMayNotAsk = errors.New("it may not ask what other hosts run")
)

// HaltError says why a mirror does nothing until an operator acts: its root is not the directory that it mirrored into before.
// Nothing in it was touched. The fields are Dir, Reason, Journal (the file without which the mirror starts anew) and Behind (where
// Dir leads if it is a symbolic link).
type HaltError = rootdir.HaltError

// Mirror keeps one directory. Run and Once must not run at the same time; the other methods may be called at any time.
type Mirror struct {
	src         Source
	kind        sourceKind
	sink        Sink // the same; nil in ModePull
	disk        fsys.FS
	o           Options
	lookUp      func(owner, group string) (ids, error)
	filter      *filter.Filter
	alwaysOpen  *filter.Filter // nil: Options.AlwaysOpen is empty
	journalPath string
	settle      time.Duration                                                                           // how long a local change must have been left alone
	unclosed    time.Duration                                                                           // in place of maxUnclosed, for tests
	grace       time.Duration                                                                           // how long a generation stays after another one has replaced it
	run         func(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result // of check, trial and probe

	runState

	// Callers and Run hand each other the rest.
	board     *board
	gate      *step.Gate
	lock      *locker // nil: commands wait for no restart lock
	releases  releases
	staging   staging
	spare     *check.Spare
	postponed postponement
	wake      chan struct{}                // receives after Confirm, Decide, Reset and RetryNow
	work      stall.Timer                  // runs while Run does, except while it waits for something to do
	madeOf    atomic.Pointer[parsedValues] // see valuesIn
	ids       atomic.Pointer[ids]          // the numbers that owner and group had at the last successful look-up
	unmarked  atomic.Uint64                // inode of a directory that the last session left because only the marker was gone
	reset     atomic.Bool                  // somebody wants it to start anew

	mu       sync.Mutex
	journal  *journal.Journal // nil until it is open
	identity Identity
}

// runState is what Run and Once know from one session to the next. Nobody else may use it.
type runState struct {
	verified    map[string]plan.Fingerprint
	feedback    feedbacks
	rewrites    rewrites
	loops       map[string]loop        // by path
	tooLarge    map[string]refusedFile // by path
	series      series
	fetches     fetchWait
	settings    *settingsTrial // nil: they are not on trial
	lookout     *lookout       // nil: there is no probe, or Run does not run
	writers     *staleWriters  // nil: the mode is not both
	lost        lostFiles
	outage      *outage
	hadRoot     bool        // a session of this run has opened the directory
	isDirectory atomic.Bool // a session has opened its root; see Snapshot.Undecided
	commands    commandLog
	yields      int // probes in a row that gave way to a later change
}

// State is one word about a mirror.
type State string

// The states of a mirror.
const (
	StateStarting   State = "starting"   // nothing has been compared yet
	StateSyncing    State = "syncing"    // changes are being written
	StateOK         State = "ok"         // the directory equals the prefix
	StateIncomplete State = "incomplete" // some paths cannot be mirrored
	// StateHeld says that the mirror leaves files as they are on purpose. It has four causes:
	//   - too many files would be removed, or the host may no longer read them;
	//   - another host has stopped the change;
	//   - the check blocks a repair, such as the undo of a local edit;
	//   - a large file of the change has not arrived, because it does not fit on the disk.
	StateHeld    State = "held"
	StateFailing State = "failing" // repeated until it works: disk full, source not there
	StateHalted  State = "halted"  // the root is not what it was
)

// Status is the condition of a mirror.
type Status struct {
	Prefix, Dir string
	FileMode    uint16 // Options.FileMode, if that limits the modes of values
	State       State
	Files       int       // that the mirror wrote and keeps
	Pending     int       // paths that are not as wanted
	LastError   string    // why the state is not ok
	Cause       string    // of LastError, in one stable word; empty: the state says all
	Failure     error     // behind LastError; it counts only in StateFailing
	LastOutput  string    // of the check or trial that refused a change, up to an hour ago; the last 1,000 bytes
	Problems    []Problem // at most 20, in order of the paths
	Replaced    string    // where replaced files of others and local edits were last kept; empty: nowhere
	Unchecked   string    // why an earlier release has put the present files in place without their check; empty: it has not
	TooOpen     string    // which files or values more users can read than the settings or directories allow, and the remedies; it is among Notes
	StillOpen   string    // which files have long been unpublished because they are open for writing; it is among Notes
	Omitted     string    // why the command has left out a part of its work, although it succeeded; only a caller can know and set that
	Stopped     []string  // the paths of the values with a TTL that this mirror has refused or holds back, sorted; nobody changes it
	Notes       []string  // what to know although nothing failed
	LastChange  time.Time // when files last changed
	LastCheck   time.Time // when everything was last compared
	ProbeFails  string    // the one of Notes which says that the probe fails after a forced step; empty: it does not
	KeepsVoid   bool      // LastError says that the file of a Composer has an expired or revoked value
	Probing     bool      // the probe runs; Notes say so, too

	// Reason has the fields of the main problem in LastError; it may be zero.
	Reason holdup.Reason
	// Waits says why a change waits for other hosts, none of which has stopped it; zero: none waits.
	Waits holdup.Reason

	// SharedOutput is the part of LastOutput that hosts may see if they may read SharedScope. Only a caller can know and set that.
	SharedOutput, SharedScope string
	// OnlyChecked says that the command has refused the last change by a check of its own, and has loaded nothing. A caller sets that, too.
	OnlyChecked bool
}

// Problem is one path that cannot be mirrored, and why.
type Problem struct{ Path, Reason string }

// Status returns Snapshot.Status alone.
func (m *Mirror) Status() Status { return m.board.get() }

// Stalled reports whether the mirror has had work for 30 seconds, and its disk, its source or its check has not answered.
func (m *Mirror) Stalled() bool { return m.work.Stalled() }

// Lags reports whether the mirror may be on its way to being stalled.
func (m *Mirror) Lags() bool { return m.work.Lags() }

// Posted receives after the status may have changed. It is for one goroutine.
func (m *Mirror) Posted() <-chan struct{} { return m.board.posted }

// Patterns returns what Options.Include and Options.Exclude were.
func (m *Mirror) Patterns() (include, exclude []string) { return m.o.Include, m.o.Exclude }

// RetryNow ends the delay before a failing mirror tries again.
func (m *Mirror) RetryNow() { pause.Wake(m.wake) }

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
	check.RemoveScratches(m.journalPath) // a crash may have left a copy of the files, and a session may have to wait for the agent
	done := m.o.ran(j)
	m.hadRoot = false
	m.outage = m.newOutage(j)
	m.outage.recallRenewals()
	m.settings = m.findSettingsTrial()
	defer m.settings.close()
	m.writers = m.findStaleWriters()
	defer m.writers.close()
	m.lock.open(m.state())
	m.begin(j)
	var wg sync.WaitGroup
	wg.Go(func() { _ = m.o.Triggers.Run(ctx, done) }) // it returns nil only
	m.lookout = m.newLookout()
	m.lock.setLookout(m.lookout)
	defer func() { m.lookout = nil }()
	wg.Go(func() { m.lookout.run(ctx) })
	for failures := 0; ctx.Err() == nil; {
		m.lock.beginWork()
		m.takeBackAlone(ctx, j, forRun)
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
	m.writers = m.findStaleWriters()
	defer m.writers.close()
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
	m.o.Triggers.Hold(awaitsTakeBack(j) || len(leftFiles(j)) > 0) // until a session has looked at the files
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
		why = alarmcode.CauseDenied
	}
	var reason holdup.Reason
	if halt, is := errors.AsType[*rootdir.HaltError](err); is {
		reason = holdup.Fault(halt.Reason)
	}
	m.board.set(func(s *Status) {
		changed = s.State != state || s.LastError != err.Error()
		s.State, s.LastError, s.Cause, s.Reason = state, err.Error(), why, reason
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
