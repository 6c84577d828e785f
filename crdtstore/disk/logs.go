package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// logs makes and syncs the logs of badger's memtables, which hold every row that is in no table yet.
//
// badger takes an empty file for a new log. So the next log is made early, with its blocks: when the disk fills up, a commit
// that has begun still has room.
//
// badger's own Sync leaves out a memtable that is full and being written to a table: after a power cut, rows of the last
// second could be missing although later ones are there. It also syncs the value log, in which we have next to nothing, and
// which costs as much as everything else.
type logs struct {
	dir      string
	size     int64 // of a log while badger writes to it
	datasync func(*os.File) error

	mu     sync.Mutex
	next   *os.File   // badger has not begun it; nil: there is none
	number int        // of next, or else of the last one
	begun  []*os.File // with rows that may not be synced; badger writes to the last
	named  *os.File   // the newest one whose name is synced
	end    logEnd

	syncing sync.Mutex
	failed  error // of a sync
}

// open finds the logs of a DB that was just opened.
func (l *logs) open() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	numbers, err := l.list()
	for _, n := range numbers {
		f, openErr := os.OpenFile(filepath.Join(l.dir, logName(n)), os.O_RDWR, 0)
		if errors.Is(openErr, fs.ErrNotExist) {
			continue // it has become a table, and tables are synced
		}
		if openErr != nil {
			return errors.Join(err, openErr)
		}
		l.begun, l.number = append(l.begun, f), n
	}
	return err
}

// prepare makes sure that a next log is ready. It fails if the disk is full.
func (l *logs) prepare() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.advance(); err != nil || l.next != nil {
		return err
	}
	f, err := os.OpenFile(filepath.Join(l.dir, logName(l.number+1)), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err := allocate(int(f.Fd()), l.size); isFull(err) {
		return errors.Join(err, f.Close(), os.Remove(f.Name()))
	}
	l.next, l.number = f, l.number+1
	return nil
}

// advance notices when badger has begun the next log. badger gives a log its size before it writes to it.
func (l *logs) advance() error {
	if l.next == nil {
		return nil
	}
	fi, err := l.next.Stat()
	if err == nil && fi.Size() > 0 {
		l.begun, l.next = append(l.begun, l.next), nil
	}
	return err
}

// expect prepares the log for a commit of at most so many bytes. Synced reports whether all earlier commits are on disk.
func (l *logs) expect(bytes int, synced bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if synced && len(l.begun) > 0 {
		l.end.dropReadAhead(l.begun[len(l.begun)-1])
	}
	l.end.since += int64(bytes)
}

// sync makes durable what was written before the call. After it failed once it always fails: the kernel reports a page that it
// could not write only once, so a later success would say nothing about that page.
func (l *logs) sync() error {
	l.syncing.Lock()
	defer l.syncing.Unlock()
	if l.failed == nil {
		l.failed = l.syncAll()
	}
	return l.failed
}

func (l *logs) syncAll() error {
	l.mu.Lock()
	err := l.advance()
	files := slices.Clone(l.begun)
	l.mu.Unlock()
	if err != nil {
		return err
	}
	for _, f := range files {
		if err := l.datasync(f); err != nil {
			return err
		}
	}
	last := len(files) - 1
	if last < 0 {
		return nil
	}
	if files[last] == l.named {
		return nil
	}
	if err := SyncDir(l.dir); err != nil { // the names of the new logs, which badger does not sync
		return err
	}
	l.named = files[last]
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range files[:last] { // full and synced
		_ = f.Close() // badger has its own
	}
	l.begun = l.begun[last:]
	return nil
}

// list returns the numbers of the logs in the directory, ascending.
func (l *logs) list() (numbers []int, err error) {
	d, err := os.Open(l.dir)
	if err != nil {
		return nil, err
	}
	defer d.Close() //nolint:errcheck // it is only read
	names, err := d.Readdirnames(-1)
	for _, name := range names {
		if digits, ok := strings.CutSuffix(name, ".mem"); ok {
			if n, err := strconv.Atoi(digits); err == nil && logName(n) == name {
				numbers = append(numbers, n)
			}
		}
	}
	slices.Sort(numbers)
	return numbers, err
}

// logName returns the name that badger gives to the log of a memtable.
func logName(n int) string { return fmt.Sprintf("%05d.mem", n) }

// close removes the next log. badger must be closed.
func (l *logs) close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.advance()
	if l.next != nil {
		err = errors.Join(err, RemoveIfThere(l.next.Name())) // badger may have begun it, and made a table of it, at its end
		l.begun = append(l.begun, l.next)
	}
	for _, f := range l.begun {
		_ = f.Close() // synced, and badger has its own
	}
	l.begun, l.next = nil, nil
	return err
}
