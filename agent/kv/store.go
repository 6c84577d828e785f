package kv

import (
	"context"
	"io"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore"
	"syncagent/internal/erasure"
	"syncagent/internal/filemode"
	"syncagent/internal/record"
)

// Store is the part of a crdtstore.Store that the API uses; see there for the methods. Package fake has one in memory. It is safe
// for concurrent use.
type Store interface {
	Write(ctx context.Context, ops []crdtstore.Op) (record.Version, error)
	WriteEach(ctx context.Context, writes [][]crdtstore.Op) []crdtstore.Written
	RelayIf(ctx context.Context, w *record.Write, entries [][]byte, conditions []crdtstore.Op) (record.Version, error)
	HLCFor(paths []string) (record.HLC, error)
	ModesOf(ctx context.Context, paths []string, keyed ...string) ([]filemode.Before, error)
	Upload(ctx context.Context, path string, r io.Reader) (*crdtstore.Upload, error)
	ValueLimit() int64
	Reuse(i *crdtstore.Item) (*crdtstore.Upload, error)
	Content(i *crdtstore.Item) io.ReadCloser

	// Snapshot opens one state of the store for reading; it must be closed.
	Snapshot() (Snapshot, error)
	Watch(ctx context.Context, o crdtstore.WatchOptions, fn func(crdtstore.Event) error) error

	// Unsynced reports whether this is the store of a new host before the end of its first sync.
	Unsynced() bool
	AwaitFirstSync(context.Context)
	// AnyIncoming reports whether large values are on their way.
	AnyIncoming() bool
	IncomingBelow(prefix string) ([]crdtstore.Incoming, error)

	PublishOrder(ctx context.Context, w *record.Write) error
	Orders() ([]erasure.Order, error)
	Erasures() *erasure.Set
	Erasing(items []erasure.Item, empty []record.Tag) (obstacles []erasure.Obstacle, showsSingle bool, err error)

	// Policy returns the policy in force; nil if there is none yet.
	Policy() *acl.Policy
	Admins() acl.Admins
	Judge(in *acl.Signed, texts []*acl.Signed) (*acl.Policy, error)
	ApplyPolicy(ctx context.Context, signed []byte) error
	PolicyTexts() []*acl.Signed
	PolicyLog() [][]byte
	Uninvited() ([]record.PublicKey, error)
	PolicyTaken(hash [32]byte) time.Time

	Stats() crdtstore.Stats
	RequestScrub() error
	History() crdtstore.History
	// Measure measures the history again. History returns the last result.
	Measure(ctx context.Context) (crdtstore.History, error)
	// Compact drops replaced and deleted values, and returns how many bytes that freed on this host.
	Compact(ctx context.Context) (dropped int64, err error)
	Compacting() crdtstore.CompactProgress
	ResetClock(ctx context.Context) (crdtstore.ClockReset, error)
	RecantAhead(ctx context.Context, confirmed bool) (crdtstore.Recanted, error)
	Backup(ctx context.Context, reader record.PublicKey, head crdtstore.BackupHead, w io.Writer, progress func(done, total int64)) (crdtstore.BackupHead, error)
}

// Snapshot is the part of a crdtstore.Snapshot that the API uses. It is for one goroutine.
type Snapshot interface {
	Get(path string, value bool) (crdtstore.Item, error)
	List(prefix string, values bool, fn func(crdtstore.Item) error) error
	Names(prefix string, fn func(crdtstore.Item) error) error
	Select(q crdtstore.Selection, fn func(crdtstore.Item) error) error
	Count(prefix string) (int64, error)
	Deleted(prefix string, fn func(crdtstore.Item) error) error
	DeletedBetween(first, last string, fn func(crdtstore.Item) error) error
	BeforeDelete(prefix string, fn func(crdtstore.Item) error) error
	Changed(prefix string, since time.Time, fn func(crdtstore.Item) error) error
	ChangedAfter(cursor string) (paths []string, err error)
	Version(path string, v record.Version) (crdtstore.Item, error)
	History(path string, values bool) ([]crdtstore.Item, error)
	Origins(ctx context.Context, versions []crdtstore.Item) (map[record.ID]record.PublicKey, error)
	CameFrom(host record.PublicKey, k record.Tag, v record.Version) (bool, error)
	FirstWritten(ctx context.Context, versions []crdtstore.Item, prefixes []string) (string, error)
	Outcome(path string, v record.Version, reads bool) (crdtstore.Outcome, error)
	Holds(k record.Tag, v record.Version) (bool, error)
	Shown(path string) (v record.Version, visible bool, err error)
	Revoked(path string, v record.Version) (bool, error)
	Erased(path string, v record.Version) bool
	Registered(path string) (bool, error)
	AuthorRemoved(path string, v record.Version) (bool, error)

	// What the snapshot lacks.
	Lookup(path string) (crdtstore.Lookup, error)
	Gaps(ctx context.Context, q crdtstore.GapQuery) (crdtstore.Gaps, error)
	WithoutRoom(ctx context.Context, q crdtstore.GapQuery) ([]string, error)

	// Renewals and rollouts; see package staging.
	Lifetime(path string, v record.Version) (expires, renewed time.Time, as record.Version)
	Extends(path string, v record.Version) bool
	ByRollout(path string, v record.Version) (bool, error)
	Missed(path string, v record.Version) bool

	// The log of changes; see package changelog.
	Writes(ctx context.Context, q crdtstore.WriteQuery, fn func(crdtstore.Logged) error) error
	FindWrites(ctx context.Context, wanted func(record.ID) bool) ([]crdtstore.Logged, error)
	Around(path string, own []record.Version) (crdtstore.Around, error)
	ForgottenUntil() time.Time

	// What an erasure would remove.
	PlanErasure(ctx context.Context, path string, recursive bool) ([]erasure.PathPlan, error)
	HasSlotFrom(key record.Tag, v record.Version) (bool, error)
	SlotTags(key record.Tag) ([][]record.Tag, error)

	// What another policy would change.
	Assume(p *acl.Policy)
	Preview(ctx context.Context, next *acl.Policy, count bool, fn func(crdtstore.PathChange) error) (map[string]acl.Live, error)
	Stranded(ctx context.Context, next *acl.Policy, fn func(crdtstore.StrandedValue) error) error
	StrandedOrWithdrawn(ctx context.Context, next *acl.Policy, fn func(crdtstore.StrandedValue) error) error
	VoidedVersions(ctx context.Context, next *acl.Policy, fn func(crdtstore.VoidedVersion) error) error
	KeptOfRevoked(ctx context.Context, next *acl.Policy) (map[acl.Keep]record.PublicKey, error)

	Written(ctx context.Context, author record.PublicKey, since record.HLC, fn func(item crdtstore.Item, shown bool) error) error
	Cursor() string
	Number() uint64
	Close()
}
