package kv

import (
	"context"
	"io"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore"
	"syncagent/crdtstore/record"
)

// Store is the part of a crdtstore.Store that the API uses; see there for the methods. Package fake has one in memory. It is safe
// for concurrent use.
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
	Backup(ctx context.Context, reader record.PublicKey, head crdtstore.BackupHead, w io.Writer, progress func(done, total int64)) (crdtstore.BackupHead, error)
}

// Snapshot is the part of a crdtstore.Snapshot that the API uses. It is for one goroutine.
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
	Assume(p *acl.Policy)
	Preview(ctx context.Context, next *acl.Policy, fn func(crdtstore.PathChange) error) (map[string]acl.Live, error)
	Stranded(ctx context.Context, next *acl.Policy, fn func(crdtstore.StrandedValue) error) error
	KeptOfRevoked(ctx context.Context, next *acl.Policy) (map[acl.Keep]record.PublicKey, error)
	Written(ctx context.Context, author record.PublicKey, since record.HLC, fn func(item crdtstore.Item, shown bool) error) error
	Recent(limit int) ([]crdtstore.Event, error)
	Cursor() string
	Number() uint64
	Close()
}
