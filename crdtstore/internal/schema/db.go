// Package schema defines the rows of a store: their keys (keys.go), the layout of their values, and how those of an earlier
// version are upgraded. Its functions read rows from a view; package apply decides which rows to write. Segments and chunks lie in
// files beside the rows (packages contents and chunks).
//
// Open may rewrite the whole store first, and a Rewritable does so while it is in use. Everything else waits only for the rows that it reads.
package schema

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/chain"
	"syncagent/internal/record"
)

// DB is the disk as the store sees it: ordered rows, consistent views, one atomic commit. disk.DB is the real one; tests
// have one in memory.
type DB interface {
	// View returns a consistent state of all rows. It must be closed.
	View() disk.View
	// Views returns a function that reports whether all views of this moment are closed.
	Views() (closed func() bool)
	// Commit applies all rows or none. They need not be durable before Sync.
	Commit(*disk.Rows) error
	// Room returns what the disk still takes.
	Room() disk.Room
	// Sync makes everything committed so far survive a power cut.
	Sync() error
	// Verify reads everything on the disk, and returns an error that wraps disk.ErrCorrupt if some of it is not what was
	// written. It ends with ctx.
	Verify(ctx context.Context) error
	// Damaged returns a channel that is closed when such damage was met. From then on all reads and commits fail.
	Damaged() <-chan struct{}
	// FailedMerges returns a channel that has the error when the rows could not be written anew. They stay as they were.
	FailedMerges() <-chan error
	// Size returns about how many bytes Reclaim would have to write.
	Size() int64
	// Reclaim gives the space of deleted rows back to the file system. It returns when ctx ends.
	Reclaim(ctx context.Context) error
	Close() error
}

// DiskOptions say what disk may expect of our rows.
func DiskOptions(log *slog.Logger) disk.Options {
	return disk.Options{First: IdentityKey, Kept: BlockPrefix, Dropped: replacedBlock, Log: log}
}

// replacedBlock reports whether a mark replaces a block.
func replacedBlock(v disk.View, raw []byte) (bool, error) {
	b, err := record.ParseBlock(raw)
	if err != nil {
		return false, nil //nolint:nilerr // the genesis block, or damage
	}
	m, ok, err := v.Get(MarkKey(chain.Of(b)))
	return ok && len(m) == 16 && b.Seq <= be.Uint64(m), err
}

// Get returns the value of a row that has to be there.
func Get(v disk.View, key []byte) ([]byte, error) {
	value, ok, err := v.Get(key)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, fmt.Errorf("%w: row %q is missing", disk.ErrCorrupt, key[:1])
	}
	return value, nil
}

// DamagedFile is a file in a store that was found damaged while it ran. The next start builds the store anew.
const DamagedFile = "DAMAGED"

// MarkDamaged writes the DamagedFile of the store in dir, unless it has one.
func MarkDamaged(dir string, cause error) error {
	name := filepath.Join(dir, DamagedFile)
	if _, err := os.Stat(name); err == nil {
		return nil
	}
	reason := strings.TrimPrefix(cause.Error(), disk.ErrCorrupt.Error()+": ")
	return errors.Join(os.WriteFile(name, []byte(reason), 0o600), disk.SyncDir(dir))
}

// openRows opens the rows in dir, unless they were marked as damaged.
func openRows(dir string, log *slog.Logger) (*disk.DB, error) {
	if reason, err := os.ReadFile(filepath.Join(dir, DamagedFile)); err == nil {
		return nil, fmt.Errorf("%w: %s", disk.ErrCorrupt, reason)
	}
	return disk.Open(dir, DiskOptions(log))
}

// Errors of a store that this agent must not open.
var (
	ErrVersion = errors.New("store of an unknown version")
	ErrNetwork = errors.New("data directory belongs to another network")
)
