package hostlock

import (
	"log/slog"
	"slices"
	"sync"
	"time"

	"syncagent/internal/sys/pause"
	"syncagent/internal/sys/statefile"
)

// This file has the ledger, and keeps its list of locks and users in step with the mirrors of the host.

// ledger records which restart locks this host has, and which of its users have or want them. A user is a mirror, or a trial: the test
// of a new services file. The ledger never calls the store or the network. It is safe for concurrent use.
//
// Users change it by their requests (ledger_serve.go), and the rounds by their results (ledger_rounds.go). A user that has the lock
// stays in it, and in its file, until it says that it is done, or until the host no longer has its mirror.
type ledger struct {
	// lockAdded is notified for each new lock, so that follow is called soon.
	lockAdded pause.Signal
	// log gets each new reason of a wait, at debug level.
	log *slog.Logger

	// mu guards the fields below, and all locks and their users.
	mu sync.Mutex
	// byPrefix has the locks. Only the last round of a lock removes it.
	byPrefix map[string]*lock
	// unstarted has the locks whose rounds have yet to be started, with the signal that wakes those rounds.
	unstarted map[string]pause.Signal
	// leaving counts the calls of Locks.Leave that have not been taken back. Unless it is zero, the host takes and lends no lock.
	leaving int
	// file is locks.json.
	file statefile.File[savedLocks]
	// unsaved says that the file is out of date.
	unsaved bool
	// changed is closed and replaced when a user that waits may get another answer.
	changed chan struct{}
}

// newLedger returns an empty ledger.
func newLedger(file string, lockAdded pause.Signal, log *slog.Logger) *ledger {
	return &ledger{
		file: statefile.At[savedLocks](file), lockAdded: lockAdded, log: log,
		byPrefix: map[string]*lock{}, unstarted: map[string]pause.Signal{}, changed: make(chan struct{}),
	}
}

// lockAt returns the lock with a prefix, and adds it if it is new. The caller has locked mu.
func (b *ledger) lockAt(prefix string) *lock {
	l := b.byPrefix[prefix]
	if l == nil {
		l = &lock{prefix: prefix, wake: pause.NewSignal()}
		b.byPrefix[prefix], b.unstarted[prefix] = l, l.wake
		b.unsaved = true
		b.lockAdded.Notify()
	}
	return l
}

// follow adds the locks of the host's mirrors, and removes the users that are gone. It returns each new lock once, with the signal that
// wakes its rounds. The caller must start these rounds.
func (b *ledger) follow(mirrors []Mirror) (added map[string]pause.Signal) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, m := range mirrors {
		if m.Lock != "" {
			b.lockAt(m.Lock)
		}
	}
	for _, l := range b.byPrefix {
		mirrored := slices.ContainsFunc(mirrors, func(m Mirror) bool { return m.Lock == l.prefix })
		if mirrored != l.mirrored {
			l.mirrored = mirrored
			l.wake.Notify()
		}
		b.dropGone(l, mirrors)
	}
	_ = b.save() // the next grant reports the error
	added, b.unstarted = b.unstarted, map[string]pause.Signal{}
	return added
}

// isEmpty reports whether the host has no lock, and its file says so.
func (b *ledger) isEmpty() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.byPrefix) == 0 && !b.unsaved
}

// dropGone removes the users that have sent no request for a while. A user whose application may be down stays as long as the host has
// its mirror. The caller has locked mu.
func (b *ledger) dropGone(l *lock, mirrors []Mirror) {
	if l.onTrial() {
		l.lastTrial = time.Now()
	}
	b.drop(l, func(u *userRecord) bool {
		hasMirror := slices.ContainsFunc(mirrors, func(m Mirror) bool { return u.is(m.Dir, m.Journal) && (u.trial || m.Lock == l.prefix) })
		mayReturn := !u.trial && time.Since(l.lastTrial) <= wishKept // the trial may have stopped its service, and be about to start it again
		stays := (hasMirror || mayReturn) && u.mayBeDown()
		return !stays && time.Since(u.seen) > wishKept
	})
}

// drop removes some users, and gives the lock back with the last user that has it. The caller has locked mu.
func (b *ledger) drop(l *lock, leaves func(*userRecord) bool) {
	if !l.anyUser(leaves) {
		return
	}
	if l.anyUser(func(u *userRecord) bool { return leaves(u) && u.mayBeDown() }) {
		b.unsaved = true
	}
	l.users = slices.DeleteFunc(l.users, leaves)
	if l.held && !l.anyUser((*userRecord).holds) {
		l.held, l.gaveBack = false, time.Now()
	}
	l.wake.Notify()
}
