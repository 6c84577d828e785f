// Package lease decides which values with a TTL leave a file while its source cannot be asked, and records that over restarts.
//
// Without its source, a reader cannot tell an expiry from a renewal that it has missed. A value goes at the last expiry that is known, unless
// it is public, was renewed, and its reader has asked to keep such values, as a list of backends does. A value that the Book does not know stays.
//
// The file is a series of JSON lines, of which a later one replaces an earlier one for the same version. A value that stays costs a line
// when it comes and one at its first renewal. Other values cost a line for each renewal. Lines are written at once, so they survive the
// end of the process. The first renewal of a public value is synced at once, and other lines within syncEvery.
package lease

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"syncagent/internal/filemode"
	"syncagent/internal/record"
	"syncagent/internal/sys/atomicfile"
	"syncagent/internal/sys/safepath"
)

const (
	suffix    = ".leases"
	minLines  = 1000             // that may be appended before the file is written again, or four for each value
	syncEvery = 10 * time.Second // at most; also the pause after a write that failed
)

// Lease is what a source says about a value with a TTL.
type Lease struct {
	Path    string
	Version record.Version // the same for all renewals
	Mode    uint16         // as it is stored; 0: none
	Expires time.Time
	Renewed bool // at least once; the Book also notices that by itself
	MayStay bool // the reader wants to keep it, if it is public and was renewed
}

// Options of a Book.
type Options struct {
	Name string // of the file, without its suffix; empty: the Book is only in memory
	// InUse reports whether a file still has a version. The Book forgets the others once they have expired. It must not use the Book.
	InUse func(path string, v record.Version) bool
	Log   *slog.Logger
}

// Book has the leases of one mirror or template. It is safe for concurrent use.
type Book struct {
	o    Options
	file string

	mu      sync.Mutex
	leases  map[key]entry // nil: the file was not read yet
	unsaved []byte        // lines
	room    int           // lines that may be appended; 0 after a start, since a crash may have torn the last one
	synced  time.Time
	failed  time.Time
	syncing *time.Timer // nil: no line waits for a sync
}

type key struct {
	path    string
	version record.Version
}

type entry struct {
	expires int64 // Unix milliseconds; the file lacks the later renewals of a value that stays
	renewed bool  // it is public, and was renewed; nothing takes that back
	stays   bool  // only with renewed
}

type line struct {
	Path    string `json:"path"`
	Version string `json:"version"`
	Expires int64  `json:"expires"`
	Renewed bool   `json:"renewed,omitempty"` // Stays implies it
	Stays   bool   `json:"stays,omitempty"`
}

// NewBook returns a Book. It does not touch the disk yet.
func NewBook(o Options) *Book {
	b := &Book{o: o}
	if o.Name != "" {
		b.file = o.Name + suffix
	}
	return b
}

// AnyIn reports whether a directory has the file of a Book.
func AnyIn(dir string) bool {
	entries, _ := os.ReadDir(dir) // then no Book can be read either
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return strings.HasSuffix(e.Name(), suffix) })
}

// Note takes a lease, or its renewal, and returns what IsRenewed would. Call Save after the last one.
func (b *Book) Note(l Lease) bool {
	defer b.lock()()
	k, next := key{l.Path, l.Version}, entry{expires: l.Expires.UnixMilli()}
	old, known := b.leases[k]
	renewed := l.Renewed || (known && old.expires != next.expires)
	next.renewed = old.renewed || (renewed && !filemode.Private(l.Mode))
	next.stays = next.renewed && l.MayStay
	b.leases[k] = next
	stillStays := old.stays && next.stays
	if next != old && !stillStays {
		b.unsaved = append(b.unsaved, encode(k, next)...)
	}
	if known && next.renewed && !old.renewed {
		b.synced = time.Time{} // Save syncs at once: after a power cut, the value must not count as never renewed
	}
	return next.renewed
}

// IsRenewed reports whether a version is public, and was renewed.
func (b *Book) IsRenewed(path string, v record.Version) bool {
	defer b.lock()()
	return b.leases[key{path, v}].renewed
}

// End returns when a version has to leave its file; false if it stays.
func (b *Book) End(path string, v record.Version) (time.Time, bool) {
	defer b.lock()()
	e, known := b.leases[key{path, v}]
	return time.UnixMilli(e.expires), known && !e.stays
}

// Has reports whether a version is known to have a TTL.
func (b *Book) Has(path string, v record.Version) bool {
	defer b.lock()()
	_, known := b.leases[key{path, v}]
	return known
}

// Ending returns the versions that do not stay.
func (b *Book) Ending() []Lease { return b.Ended(time.UnixMilli(math.MaxInt64)) }

// Ended returns those of them that had to leave their files by some time.
func (b *Book) Ended(by time.Time) (ended []Lease) {
	defer b.lock()()
	for k, e := range b.leases {
		if !e.stays && e.expires <= by.UnixMilli() {
			ended = append(ended, Lease{Path: k.path, Version: k.version, Expires: time.UnixMilli(e.expires)})
		}
	}
	return ended
}

// IsEmpty reports whether the Book has no lease.
func (b *Book) IsEmpty() bool {
	defer b.lock()()
	return len(b.leases) == 0
}

// Save writes what Note has changed.
func (b *Book) Save() {
	defer b.lock()()
	if len(b.unsaved) == 0 {
		return
	}
	b.room -= bytes.Count(b.unsaved, []byte("\n"))
	if b.room < 0 || b.appendLines(b.unsaved) != nil {
		b.rewrite()
	}
	b.unsaved = nil
}

// Close syncs the file, or removes it if no lease is needed any more. The Book can still be used.
func (b *Book) Close() {
	defer b.lock()()
	unsynced := b.syncing != nil
	if unsynced {
		b.syncing.Stop()
		b.syncing = nil
	}
	if forgot := b.forget(); forgot || unsynced {
		b.rewrite()
	}
}

// lock locks the Book, and reads its file at the first time.
func (b *Book) lock() (unlock func()) {
	b.mu.Lock()
	if b.leases == nil {
		b.leases = read(b.file)
	}
	return b.mu.Unlock
}

// read returns nothing if the file has a flaw: a line that cannot be read may be a renewal.
func read(file string) map[key]entry {
	leases := map[key]entry{}
	if file == "" {
		return leases
	}
	var text []byte
	_ = inDir(file, func(dir *os.Root, name string) (err error) { // without the file, all values stay
		text, err = dir.ReadFile(name)
		return err
	})
	for text := range bytes.Lines(text) {
		var l line
		unread := json.Unmarshal(text, &l)
		v, _, err := record.ParseVersion(l.Version)
		if unread != nil || err != nil {
			return map[key]entry{}
		}
		leases[key{l.Path, v}] = entry{expires: l.Expires, renewed: l.Renewed || l.Stays, stays: l.Stays}
	}
	return leases
}

func encode(k key, e entry) []byte {
	text, _ := json.Marshal(line{k.path, k.version.String(), e.expires, e.renewed, e.stays}) // it has no type that can fail
	return append(text, '\n')
}

// appendLines also syncs the file, now or when syncEvery is over.
func (b *Book) appendLines(lines []byte) error {
	if b.file == "" {
		return nil
	}
	return inDir(b.file, func(dir *os.Root, name string) error {
		f, err := dir.OpenFile(name, os.O_WRONLY|os.O_APPEND|syscall.O_NONBLOCK, 0) // a pipe must not block
		if err != nil {
			return err
		}
		_, err = f.Write(lines)
		if wait := syncEvery - time.Since(b.synced); wait <= 0 {
			b.synced = time.Now()
			err = errors.Join(err, f.Sync())
		} else if b.syncing == nil {
			b.syncing = time.AfterFunc(wait, b.syncLater)
		}
		return errors.Join(err, f.Close())
	})
}

func (b *Book) syncLater() {
	defer b.lock()()
	if b.syncing == nil { // Close was faster
		return
	}
	b.syncing = nil
	if b.appendLines(nil) != nil {
		b.room = 0
	}
}

// forget drops the leases that are not needed any more, and reports whether there were any.
func (b *Book) forget() bool {
	before, now := len(b.leases), time.Now().UnixMilli()
	maps.DeleteFunc(b.leases, func(k key, e entry) bool { return e.expires <= now && !b.o.InUse(k.path, k.version) })
	return len(b.leases) < before
}

// rewrite replaces the file by the leases that are needed. If that fails it removes the file, which may lack a renewal.
func (b *Book) rewrite() {
	if time.Since(b.failed) < syncEvery {
		return
	}
	b.forget()
	var text []byte
	for k, e := range b.leases {
		text = append(text, encode(k, e)...)
	}
	b.room, b.synced = max(4*len(b.leases), minLines), time.Now()
	if b.file == "" {
		return
	}
	if len(text) > 0 {
		err := errors.Join(safepath.MkdirAll(filepath.Dir(b.file), 0o700), inDir(b.file, func(dir *os.Root, name string) error {
			return atomicfile.WriteIn(dir, name, text, 0o600)
		}))
		if err == nil {
			return
		}
		b.failed = time.Now()
		b.o.Log.Warn("cannot record when values expire: after a restart they stay until the agent answers", "error", err)
	}
	b.room = 0
	_ = inDir(b.file, (*os.Root).Remove) // it may not exist
}

func inDir(file string, fn func(dir *os.Root, name string) error) error {
	dir, err := safepath.OpenRoot(filepath.Dir(file))
	if err != nil {
		return err
	}
	return errors.Join(fn(dir, filepath.Base(file)), dir.Close())
}
