package schema

import (
	"context"
	"log/slog"
	"sync/atomic"

	"syncagent/crdtstore/disk"
	"syncagent/internal/sys/pause"
)

// Rewritable is a DB that can be replaced by a copy of its rows while it is in use (rewrite.go). The copy has the same rows, so users notice
// nothing but a wait. The channels of Damaged and FailedMerges belong to the present database: ask for them again after a rewrite.
type Rewritable struct {
	dir  string
	log  *slog.Logger
	step func() (end func()) // called around work that waits for the disk

	users gate
	// The next two change only while the gate is shut and empty.
	db     atomic.Pointer[disk.DB]
	broken error // wraps ErrNotReopened: db is closed, and all uses fail

	unclosed *disk.DB // a copy that a full disk has kept from closing; it still writes to its directory
}

// NewRewritable takes over the database that Open has returned for dir.
func NewRewritable(db *disk.DB, dir string, log *slog.Logger, step func() (end func())) *Rewritable {
	r := &Rewritable{dir: dir, log: log, step: step, users: gate{left: pause.NewSignal()}}
	r.db.Store(db)
	return r
}

// use runs fn as a user of the present database.
func (r *Rewritable) use(fn func(*disk.DB) error) error {
	defer r.users.leave(r.users.enter())
	if r.broken != nil {
		return r.broken
	}
	return fn(r.db.Load())
}

// View implements DB.
func (r *Rewritable) View() disk.View {
	round := r.users.enter()
	if err := r.broken; err != nil {
		r.users.leave(round)
		return failedView{err}
	}
	return &countedView{View: r.db.Load().View(), users: &r.users, round: round}
}

// Views implements DB. It does not wait for a rewrite: a database that is replaced has no open view, and says so.
func (r *Rewritable) Views() (closed func() bool) { return r.db.Load().Views() }

// Commit implements DB.
func (r *Rewritable) Commit(rows *disk.Rows) error {
	return r.use(func(db *disk.DB) error { return db.Commit(rows) })
}

// Sync implements DB.
func (r *Rewritable) Sync() error { return r.use((*disk.DB).Sync) }

// Verify implements DB.
func (r *Rewritable) Verify(ctx context.Context) error {
	return r.use(func(db *disk.DB) error { return db.Verify(ctx) })
}

// Reclaim implements DB.
func (r *Rewritable) Reclaim(ctx context.Context) error {
	return r.use(func(db *disk.DB) error { return db.Reclaim(ctx) })
}

// Room implements DB.
func (r *Rewritable) Room() disk.Room {
	defer r.users.leave(r.users.enter())
	if r.broken != nil {
		return disk.NoRoom
	}
	return r.db.Load().Room()
}

// Size implements DB.
func (r *Rewritable) Size() int64 {
	defer r.users.leave(r.users.enter())
	if r.broken != nil {
		return 0
	}
	return r.db.Load().Size()
}

// Damaged implements DB.
func (r *Rewritable) Damaged() <-chan struct{} { return r.db.Load().Damaged() }

// FailedMerges implements DB.
func (r *Rewritable) FailedMerges() <-chan error { return r.db.Load().FailedMerges() }

// Close implements DB. No rewrite may be under way.
func (r *Rewritable) Close() error {
	if err := r.use((*disk.DB).Close); err != nil {
		return err
	}
	return r.closeCopy()
}

// countedView is a view that counts as a user until it is closed.
type countedView struct {
	disk.View
	users *gate // nil once it is closed
	round uint64
}

func (v *countedView) Close() {
	if v.users == nil {
		return // a wrong count would let a rewrite unmap the tables under another view
	}
	v.View.Close()
	v.users.leave(v.round)
	v.users = nil
}

// failedView is a view of a database that is gone.
type failedView struct{ err error }

func (v failedView) Get([]byte) ([]byte, bool, error) { return nil, false, v.err }
func (v failedView) Close()                           {}

func (v failedView) Scan(_, _ []byte, _ bool, _ func(key, value []byte) (bool, error)) error {
	return v.err
}
