package hostlock

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/restartlock"
	"syncagent/internal/sys/pause"
)

// This file says what the locks need from their agent, and joins their parts: the ledger, the writer and the rounds.

// followInterval is the time between two comparisons of the locks with the mirrors of the host, while it has a lock.
const followInterval = time.Second

// Options are what the locks need from their agent. All fields are required.
type Options struct {
	// File is the path of locks.json, which records the users that have a lock.
	File string
	// Store has one value for each host and lock, which says whether that host is idle, asks for the lock or holds it.
	Store Store
	// AwaitCatchUp waits until the store has what other hosts wrote while this one was off. It returns false if ctx ends first.
	AwaitCatchUp func(ctx context.Context) bool
	// Network reaches the other hosts.
	Network Network
	// Mirrors returns all mirrors of the host, whether or not they run. It is called every second.
	Mirrors func() []Mirror
	// SetDenied replaces the alarms about locks for which the policy gives this host no rights. The keys are their prefixes.
	SetDenied func(denied map[string]holdup.Reason)
	// Log gets the errors that no caller sees, and at debug level each new reason of a wait.
	Log *slog.Logger
}

// Store is the store of this host.
type Store interface {
	// Self returns the key of this host.
	Self() record.PublicKey
	// Policy returns the policy in force, or nil if the host has none yet.
	Policy() *acl.Policy
	// Snapshot returns one state of the store, which the caller must close.
	Snapshot() (Snapshot, error)
	// VersionAt returns the version that a path shows. It is zero if there is none, or if the agent stops.
	VersionAt(path string) record.Version
	// Write commits some operations as one write of this host.
	Write(ctx context.Context, ops []crdtstore.Op) (record.Version, error)
}

// Snapshot has the methods of crdtstore.Snapshot that the locks use.
type Snapshot interface {
	List(prefix string, values bool, fn func(crdtstore.Item) error) error
	Names(prefix string, fn func(crdtstore.Item) error) error
	Get(path string, value bool) (crdtstore.Item, error)
	Shown(path string) (v record.Version, visible bool, err error)
	LastWriteBy(author record.PublicKey, path string) (v record.Version, void, deletes bool, err error)
	Close()
}

// Network reaches the other hosts.
type Network interface {
	// Ask asks a host which versions it shows at some paths. It fails if that host does not answer within a few seconds.
	Ask(ctx context.Context, host record.PublicKey, of []progress.PathVersion) (progress.Progress, error)
	// Connected returns the hosts to which this one has a connection.
	Connected() []record.PublicKey
	// LastHeard returns when this host last heard from another one, or zero if that is not known.
	LastHeard(host record.PublicKey) time.Time
}

// Mirror is a mirror of the host.
type Mirror struct {
	// Dir is the directory of the mirror.
	Dir string
	// Journal names the mirror's journal. It tells mirrors apart whose directories have the same name, and is empty if it is not known.
	Journal string
	// Lock is the prefix in the mirror's setting restart_lock, or empty if it has none.
	Lock string
}

// Locks has all restart locks of a host. It is safe for concurrent use.
type Locks struct {
	// The ledger records who has or wants each lock. Its exported methods answer the users, the waves and `syncagent status`.
	*ledger
	// MirrorsChanged is for the caller to notify when Options.Mirrors may have another result. A host without locks waits for that.
	MirrorsChanged pause.Signal

	// o has the options of Open.
	o Options
	// writer makes all writes to the store.
	writer *writer
}

// Open returns the locks that the host had when its agent last ran. If their file cannot be read, the host takes them again before any
// command runs.
func Open(o Options) *Locks {
	look := pause.NewSignal()
	book := newLedger(o.File, look, o.Log)
	if err := book.load(); err != nil {
		o.Log.Error("it is not known any more which restart locks this host holds", "file", o.File, "error", err)
	}
	return &Locks{ledger: book, MirrorsChanged: look, o: o, writer: &writer{store: o.Store, ledger: book}}
}

// Run keeps the locks of the host equal to those of its mirrors, and runs the rounds of each lock, until ctx ends.
func (h *Locks) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for more := true; more; more = h.MirrorsChanged.WaitOr(ctx, h.nextFollow()) {
		for prefix, wake := range h.follow(h.o.Mirrors()) {
			r := &rounds{prefix: prefix, wake: wake, ledger: h.ledger, writer: h.writer, store: h.o.Store, network: h.o.Network, log: h.o.Log}
			running.Go(func() { r.run(ctx, h.o.AwaitCatchUp) })
		}
		h.o.SetDenied(h.denials())
	}
}

// nextFollow returns the timer for the next comparison. It is nil while the ledger is empty: a new lock notifies MirrorsChanged.
func (h *Locks) nextFollow() <-chan time.Time {
	if h.isEmpty() {
		return nil
	}
	return pause.Beat(followInterval)
}

// Leave takes this host out of all restart locks, until stay is called or the agent restarts. It returns stay even with an error.
func (h *Locks) Leave(ctx context.Context) (stay func(), err error) {
	return h.endLeave, h.writer.leave(ctx)
}

// VouchesFor reports whether other hosts may trust the version that the store shows at a path. They may not if the path has this host's
// value for a lock that is in use, and no round has seen that version. A restore through this agent writes with the agent's key, so other
// hosts could take an old "idle" for this host's present word.
func (h *Locks) VouchesFor(path string, shown record.Version) bool {
	return h.hasSeen(shown, func(prefix string) bool {
		return record.Covers(prefix, path) && path == restartlock.Path(prefix, h.o.Store.Policy().Alias(h.o.Store.Self()))
	})
}
