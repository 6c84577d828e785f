package server

import (
	"context"
	"io"
	"time"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore"
	"syncagent/crdtstore/record"
	"syncagent/p2p"
)

// Store is what handlers need of a crdtstore.Store, which says what the methods do. Tests have one in memory. All methods
// are safe for concurrent use.
type Store interface {
	Write(ctx context.Context, ops []crdtstore.Op) (record.Version, error)
	WriteEach(ctx context.Context, writes [][]crdtstore.Op) []crdtstore.Written
	RelayIf(ctx context.Context, w *record.Write, entries [][]byte, conditions []crdtstore.Op) (record.Version, error)
	HLCFor(paths []string) (record.HLC, error)
	ModesOf(paths []string) ([]uint16, error)
	Upload(ctx context.Context, path string, r io.Reader) (*crdtstore.Upload, error)
	Reuse(i *crdtstore.Item) (*crdtstore.Upload, error)
	Content(i *crdtstore.Item) io.ReadCloser

	// Snapshot opens one state of the store for reading; it must be closed.
	Snapshot() (Snapshot, error)
	Watch(ctx context.Context, o crdtstore.WatchOptions, fn func(crdtstore.Event) error) error

	// Policy returns the policy in force; nil if there is none yet.
	Policy() *acl.Policy
	Judge(in *acl.Signed, texts []*acl.Signed) (*acl.Policy, error)
	SetPolicy(ctx context.Context, signed []byte) error
	Policies() [][]byte
	PolicyTaken(hash [32]byte) time.Time

	Stats() crdtstore.Stats
	RequestScrub() error
	History() crdtstore.History
	// Measure measures the history again. History returns the last result.
	Measure(ctx context.Context) (crdtstore.History, error)
	// Compact returns how many bytes went from this host.
	Compact(ctx context.Context) (dropped int64, err error)
	Compacting() crdtstore.CompactProgress
	ResetClock(ctx context.Context) (crdtstore.ClockReset, error)
	Backup(ctx context.Context, reader record.PublicKey, head crdtstore.BackupHead, w io.Writer, progress func(done, total int64)) (crdtstore.BackupHead, error)
}

// Snapshot is what handlers need of a crdtstore.Snapshot. It is used by one goroutine.
type Snapshot interface {
	Get(path string, value bool) (crdtstore.Item, error)
	List(prefix string, values bool, fn func(crdtstore.Item) error) error
	Names(prefix string, fn func(crdtstore.Item) error) error
	Count(prefix string) (int64, error)
	Deleted(prefix string, fn func(crdtstore.Item) error) error
	BeforeDelete(prefix string, fn func(crdtstore.Item) error) error
	Changed(prefix string, since time.Time, fn func(crdtstore.Item) error) error
	Version(path string, v record.Version) (crdtstore.Item, error)
	History(path string, values bool) ([]crdtstore.Item, error)
	Origins(ctx context.Context, versions []crdtstore.Item) (map[record.ID]record.PublicKey, error)
	Outcome(path string, v record.Version, reads bool) (crdtstore.Outcome, error)
	Holds(k record.Tag, v record.Version) (bool, error)
	Shown(path string) (v record.Version, visible bool, err error)
	Preview(ctx context.Context, next *acl.Policy, fn func(crdtstore.PathChange) error) (map[string]acl.Live, error)
	Written(ctx context.Context, author record.PublicKey, since record.HLC, fn func(item crdtstore.Item, shown bool) error) error
	Recent(limit int) ([]crdtstore.Event, error)
	Cursor() string
	Number() uint64
	Close()
}

// Peers is what handlers need of a p2p.Node.
type Peers interface {
	Peers() []*apiv1.Peer
	Pause()
	Resume()
	Paused() bool
	Addrs() []string
	// Compare compares what both sides show and may read.
	Compare(ctx context.Context, peer record.PublicKey, read func(there bool, entries int)) (p2p.Comparison, error)
	// Follow asks a peer how far it is until all is at the stage, something holds it up, or ctx ends.
	Follow(ctx context.Context, peer record.PublicKey, of []p2p.Placed, want p2p.Stage) (p2p.Progress, error)
	// Waiting returns the hosts that tried to connect and are no members.
	Waiting() []*apiv1.WaitingHost
	// Report asks a member for its HostReport.
	Report(ctx context.Context, peer record.PublicKey) ([]byte, error)
}

// Mirrors are the mirrors of the configuration.
type Mirrors interface {
	Status() ([]*apiv1.Mirror, []*apiv1.Trigger)
	// Confirm agrees to the removals that a mirror holds. If mayWrite is not nil, it does so for all hosts, as far as the caller may
	// write the paths.
	Confirm(ctx context.Context, name string, mayWrite func(path string) bool) (*apiv1.ConfirmMirrorResponse, error)
	// Reset has a halted mirror start anew, and returns what that does; with dryRun it does nothing.
	Reset(ctx context.Context, name string, dryRun bool) (*apiv1.ResetMirrorResponse, error)
	// Ask has mirrors in other processes say how far they are with versions of paths. It waits a quarter of a second at most.
	Ask(list []p2p.Placed)
	// Report takes the report of a mirror in another process, and returns what to ask it.
	Report(ctx context.Context, r *apiv1.ReportMirrorRequest) (*apiv1.ReportMirrorResponse, error)
	// Progress returns how far they are with a path that shows a version, which is a delete's if it is not visible.
	Progress(placed p2p.Placed, shown record.Version, visible bool) MirrorProgress
}

// MirrorProgress is how far all mirrors of this host are with one path.
type MirrorProgress struct {
	Mirrored bool // at least one holds the path
	Stage    p2p.Stage
	Fault    string // what holds one of them up; may be empty
}

// MirrorPaused is the state of a mirror that the configuration keeps from running.
const MirrorPaused = "paused"
