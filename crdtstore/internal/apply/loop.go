// Package apply is the apply loop of a store: the one goroutine that writes rows. Others send it a Request and wait for the answer.
// Each pass of the loop is a Turn: it takes what waits, works out what follows, and commits all of it at once. The comment of
// package crdtstore follows one put through these files.
//
// # Guarantees
//
// A turn is stored as a whole or not at all. Nobody learns of a local write or a policy before it is durable.
//
// # What may block
//
// Send waits for room in the inbox, and Await for the turn, which waits for the disk. Both end with their context. What the loop
// publishes (Policy, Stats, Chains, Wants) can be read at any time without waiting for a turn.
package apply

import (
	"crypto/ed25519"
	"errors"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/internal/chain"
	"syncagent/crdtstore/internal/clock"
	"syncagent/crdtstore/internal/engine"
	"syncagent/crdtstore/internal/feed"
	"syncagent/crdtstore/internal/incoming"
	"syncagent/crdtstore/internal/missing"
	"syncagent/crdtstore/internal/newest"
	"syncagent/crdtstore/internal/policies"
	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/erasure"
	"syncagent/internal/firstsync"
	"syncagent/internal/record"
	"syncagent/internal/sys/dirsize"
	"syncagent/internal/sys/logburst"
	"syncagent/internal/sys/pause"
)

// Errors that callers tell apart. They come wrapped, with what and where.
var (
	ErrNotFound     = errors.New("not found")
	ErrDenied       = errors.New("denied by the policy")
	ErrNoPolicy     = errors.New("no policy yet")
	ErrPolicy       = errors.New("policy not accepted")
	ErrPrecondition = errors.New("precondition failed")
	ErrSignAgain    = errors.New("sign it again") // beside ErrPrecondition
	ErrTooLarge     = errors.New("over a limit")
	ErrClock        = errors.New("clock is off")
	ErrFormat       = errors.New("the policy asks for a newer format")
	ErrClosed       = errors.New("store is closed")
)

// Config is what a loop works with. Nothing changes it after Load. crdtstore.Options explains the settings.
type Config struct {
	DB     schema.DB
	Chunks *chunks.Store
	Clock  *clock.Agent
	Rand   io.Reader // safe for concurrent use
	Log    *slog.Logger
	Alarm  func(code, message string)

	FirstSync  *firstsync.State
	AsksModes  bool          // the store asks other hosts after ErrAskMode
	Admissions *logburst.Log // nil: they are not logged

	Network    record.NetworkID
	Key        ed25519.PrivateKey
	As         record.PublicKey // whose rights the store has: the identity of Key, except in an unpacked backup
	Pins       acl.Admins       // before any handover
	Floor      *acl.Signed      // no older policy comes into force
	Name       string
	Invitation ed25519.PrivateKey
	History    time.Duration
	Deletes    time.Duration
	Dir        string
	MinFree    uint64
	Sizes      Sizes
}

// Sizes are bounds that tests lower, to reach with little data what lies behind them.
type Sizes struct {
	FeedBytes   uint64 // of the change feed; 32 MB are half a million changes, or three times as many in large writes
	Window      int    // slots of a path that a turn reads, unless it needs more; a fourth if all have one author
	SegmentFrom int    // bytes of entries from which a write has them in a segment; for fewer, a second file to sync would double the time of a put
}

// DefaultSizes are those of an agent.
var DefaultSizes = Sizes{FeedBytes: 32 << 20, Window: 64, SegmentFrom: 64 << 10}

// Callbacks are called between two turns, so they must neither block nor call the loop. Each may be nil. crdtstore.Options explains them.
type Callbacks struct {
	OnCommit  func([]record.Outgoing)
	OnPolicy  func()
	OnForeign func(age time.Duration)
	OnWants   func()
}

// Loop is the only writer of a store's rows. One goroutine at a time makes its turns: by Run or, while a store is built, by Add,
// Step and CatchUp. The other methods are safe for concurrent use.
type Loop struct {
	// Fixed after Load.
	Config
	Self    record.PublicKey
	Opened  int64  // agent time at which this run began, Unix milliseconds
	Created bool   // Load found no store, and made one
	run     uint64 // names this run in the change feed

	// Set before Run, by the goroutine that makes the turns.
	Callbacks Callbacks
	Filling   bool // from a backup, until EndFilling: nothing is given up, and replaced blocks are taken

	// For all goroutines.
	Chains   chain.Shared  // as of the last turn that is concluded
	Wants    *missing.List // what to ask other agents for
	Refusals *Refusals     // of the disk
	Open     *OpenPaths    // that an erasure has not finished
	Made     atomic.Int64  // bytes of own blocks; compaction resets it
	kept     keptSet       // see Keep
	rewrites rewrites      // see rewrite.go

	shared atomic.Pointer[[]record.Tag] // see NoteLateBelow

	Newest newest.Index // for all goroutines

	// The end of the change feed, for all goroutines.
	Recent      feed.Recent
	Subscribers feed.Subscribers
	Durables    feed.Holdback // the watches that report only what is synced; each sync releases what it holds

	memory
	published
	inbox   chan Request // bounded: that is the back-pressure
	stopped chan struct{}
}

// memory is what only turns read and change. A turn that fails may leave it wrong: then the store is loaded again.
type memory struct {
	queue               queue
	counters            schema.Counters
	known               pathSet
	written             pathSet // see written.go
	wake                int64   // agent time at which the next row t is due, 0: none known
	firstTimer          []byte  // no row t lies before this key; nil: unknown
	segments            segments
	lastPaths, lastRows int // of the last turn; the next one makes room for as many

	// Identity and chains.
	incarnation uint64       // random number of the store; one that another identity takes over gets another
	born        int64        // agent time at which the store got its incarnation, Unix milliseconds
	firstSync   atomic.Int64 // agent time of the first complete sync after that, or after a sleep; see NoteSync
	replaced    bool         // the store belonged to another identity
	last        *chain.State // after the last turn, published or not
	chain       chain.ID     // the own chain; none before the first own block of this run
	engine      *engine.Engine
	sweeping    sweeping
	heard       atomic.Int64       // agent time of the last complete sync, or else of the end of the last run; see recanted.go
	heardBefore map[chain.ID]int64 // heard, when the mark of a chain came in this run
	orphanAlarm string             // the message of the alarm about orphans

	// What came too early, and what has not come.
	parked  *incoming.Cache[record.Digest, *Parcel]      // blocks that wait for the one before them
	early   *incoming.Cache[record.ID, *record.Received] // entries that came before their blocks
	unready *missing.Writes                              // writes of which something is missing
	minute  int64                                        // agent time of the last look at old unready writes

	recalled map[record.Version]int64 // see view.Rules

	lost     lostPaths          // values that no host has
	released map[record.ID]bool // unready writes that EndFilling shows

	withdrawn withdrawals // values that wait for a reader's confirmation

	orders orders // to erase

	unreadable map[record.Tag]unreadable // shown values that have lost a chunk or their entry
	lostAlarm  string                    // the message of the alarm about them

	// Policies and invitations.
	policies      policies.Set
	policyAlarms  policies.Alarms   // as last raised
	rowsBy        []*acl.Policy     // the policies that rows may follow while they are being judged anew; none: not known
	sightings     *sightings        // nil: they have to be read
	foreseen      []record.Sighting // while Filling: all that will come
	firstBlock    []byte            // by which this host shows the invitation; nil: not made yet
	firstBlockAt  int64             // agent time at which it was made, Unix milliseconds
	unjudged      unjudged
	invitedJudged int64 // agent time at which the policy got the hosts that came by invitations, Unix milliseconds; 0: the next turn judges them

	// How turns are shared between local writes and peers.
	wrote      int  // local writes in the last turn
	share      int  // small foreign blocks that a turn takes from one peer
	passedOver bool // the next local write did not fit into the turn beside foreign blocks

	// The disk.
	unsynced bool          // something was committed since the last sync
	lastSync time.Duration // monotonic clock at the last sync
	full     fullness      // at the last look
	fullSaid time.Duration // monotonic clock when its alarm was last updated
	dirSize  dirsize.Meter
	ending   <-chan struct{} // closed when Run is to end; nil outside of Run
}

// published is what other goroutines learn of the turns, through methods of Loop.
type published struct {
	force          atomic.Pointer[InForce]
	sharedPolicies atomic.Pointer[policies.Set] // once they are committed
	stats          atomic.Pointer[Stats]
	erasures       atomic.Pointer[erasure.Set]
	showsReplaced  atomic.Bool // something may be shown that its maker no longer publishes
	ahead          atomic.Pointer[clockAhead]
	clockRefusal   atomic.Pointer[string]
	marked         chan struct{} // has a token when marks came

	// The change feed.
	reported atomic.Uint64 // last number that watches may report: its turn is concluded
	synced   atomic.Uint64 // last number that is synced
	syncMu   sync.Mutex
}

// How much is kept of what came too early. An agent sends up to 4 MB of entries before their block.
const (
	earlyCount, earlyBytes    = 16 << 10, 8 << 20
	parkedBlocks, parkedBytes = 4096, 16 << 20
)

// Load reads a store, or makes one. After an error the caller still has to close the rows.
func Load(c Config) (*Loop, error) {
	l := &Loop{
		Config: c, Self: c.As, Wants: missing.New(c.Chunks.Has), Open: newOpenPaths(),
		inbox: make(chan Request, 256), stopped: make(chan struct{}),
		memory: memory{
			lost:  lostPaths{reported: make(map[record.Tag]record.Version), alarmed: make(map[record.Tag]string)},
			known: pathSet{}, written: pathSet{}, unreadable: make(map[record.Tag]unreadable),
			share: turnShare, unready: missing.NewWrites(), segments: segments{all: make(map[uint64]*segment)},
			parked: incoming.New[record.Digest, *Parcel](parkedBlocks, parkedBytes),
			early:  incoming.New[record.ID, *record.Received](earlyCount, earlyBytes),
		},
	}
	l.Refusals = &Refusals{alarm: c.Alarm}
	l.marked = make(chan struct{}, 1)
	l.rewrites.wake = pause.NewSignal()
	l.ahead.Store(&clockAhead{})
	if err := l.load(); err != nil {
		return nil, err
	}
	l.Wants.Start(l.Clock.Milli())
	return l, nil
}

// Close ends go-ds-crdt. No turn may follow.
func (l *Loop) Close() error { return l.engine.Close() }

// Stopped returns a channel that is closed when Run has returned.
func (l *Loop) Stopped() <-chan struct{} { return l.stopped }

// InForce is the policy by which all reads judge, and the number of policy changes up to it.
type InForce struct {
	Policy     *acl.Policy
	Generation uint64
}

// InForce returns the policy in force with its generation, nil if there is none yet.
func (l *Loop) InForce() *InForce { return l.force.Load() }

// Policy returns the policy in force, nil if there is none yet. A nil policy denies everything.
func (l *Loop) Policy() *acl.Policy {
	if f := l.force.Load(); f != nil {
		return f.Policy
	}
	return nil
}

// Stats is a reading of the store's counters.
type Stats struct {
	Entries     int64 // visible
	ViewDigest  [32]byte
	BlockDigest [32]byte
	Blocks      int64
	Heads       int
	Judging     bool  // the view is being updated after a policy change
	Unready     int   // writes of which entries are still missing
	Parked      int   // blocks waiting for blocks that they name
	Missing     int   // entries this agent may read, wants and lacks, without those that it has given up
	Withheld    int64 // slots it may not read
	Withdrawn   int   // paths whose value it may no longer read, and keeps hidden until a reader has it
	Serial      uint64
	PolicyHash  [32]byte
	DiskFree    uint64 // bytes
	AgentTime   time.Time
	Incarnation uint64
}

// Stats returns the counters as of the last turn, without those that take time to compute.
func (l *Loop) Stats() Stats { return *l.stats.Load() }

// ShowsReplaced reports whether something may be shown that its maker no longer publishes.
func (l *Loop) ShowsReplaced() bool { return l.showsReplaced.Load() }

// Sync makes everything committed so far durable.
func (l *Loop) Sync() error {
	defer l.Clock.Begin()()
	reported := l.reported.Load()
	if err := l.DB.Sync(); err != nil {
		return err
	}
	l.noteSynced(reported)
	l.Durables.Release()
	return nil
}
