// Package journal records what a mirror has done: the files that it wrote, the directories that it made, changes that are under
// way, trigger runs that are due, the verdict on each change, and the last good state.
//
// The journal is an append-only file of lines "CRC32C JSON". No line is written before the one before it is synced, so a crash can tear
// only the last line, which Open cuts off. A file that is damaged elsewhere is set aside: the mirror then knows no file as its own,
// and removes none. A lock keeps other processes out.
//
// # After a restart
//
// Version and hash of each file say which files are the mirror's own, and the expiry lets one go on time without a confirmation.
// The values in a template's text keep a held change held. Runs that are due or were given up, the digest of a refused state, and
// the reason why a check could not see the files all still count. The last good version fills a lost directory, or a new host.
//
// After a kill between rename and record, the next run finds the right file and records it. A swap is finished if the journal
// names the new directory, and discarded otherwise. A trial continues with its command if all files were in place, and starts
// again otherwise. A change that is checked in place is called live, and triggers learn of it, only after its check.
package journal

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/test/fault"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// Format is the version of the file, in its header.
const Format = 1

// A journal is rewritten when it has grown by minGrowth bytes and to three times what it was after the last time.
const minGrowth = 1 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Journal is an open journal file with the state that its records add up to. Safe for concurrent use.
type Journal struct {
	path string
	name string // of the file in dir
	dir  fsys.Dir
	log  *slog.Logger
	lock fsys.File

	standing atomic.Pointer[Standing]

	mu      sync.Mutex
	file    fsys.File
	size    int64 // bytes of the valid lines
	compact int64 // size after the last rewriting
	broken  bool  // the end of the file is not what size says: rewrite before the next line
	pending bool  // the last line may not be synced
	unnamed bool  // the file lacks Summary.ID: the next line gets it
	state   *state
	renewed layout.Set        // see Renew
	warn    func(path string) // see BeforeChange; may be nil
}

// Open reads the journal at path, or begins an empty one. fsys.ErrBusy: another process has it.
func Open(d fsys.FS, path string, log *slog.Logger) (*Journal, error) {
	if err := d.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, fmt.Errorf("open journal: %w", err)
	}
	dir, err := fsys.OpenState(d, filepath.Dir(path))
	if err != nil {
		return nil, fmt.Errorf("open journal: %w", err)
	}
	j := &Journal{path: path, name: filepath.Base(path), dir: dir, log: log}
	j.lock, err = dir.OpenLocked(j.name+".lock", os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open journal %s: %w", path, err), dir.Close())
	}
	if err := j.load(d); err != nil {
		return nil, errors.Join(fmt.Errorf("open journal %s: %w", path, err), j.Close())
	}
	j.unnamed = j.state.ID == ""
	j.state.identify(rand.Text())
	return j, nil
}

// Close releases the file and its lock.
func (j *Journal) Close() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	var err error
	if j.file != nil {
		err = errors.Join(j.flush(), j.file.Close())
	}
	return errors.Join(err, j.lock.Close(), j.dir.Close())
}

var errDamaged = errors.New("journal is damaged")

func (j *Journal) load(d fsys.FS) error {
	f, err := j.dir.Open(j.name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	j.file = f
	j.state = newState()
	good, quotes, err := readLines(f, j.state)
	if errors.Is(err, errDamaged) {
		aside := fmt.Sprintf("%s.damaged-%d", j.name, time.Now().Unix())
		j.log.Error("mirror journal is damaged and set aside, nothing will be removed", "journal", j.path, "aside", filepath.Join(filepath.Dir(j.path), aside),
			"offset", good)
		if err := errors.Join(f.Close(), j.dir.Rename(j.name, j.dir, aside)); err != nil {
			return err
		}
		return j.load(d)
	}
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if end := info.Size(); end > good {
		j.log.Warn("cut off a torn line at the end of the mirror journal", "journal", j.path, "bytes", end-good)
		if err := errors.Join(f.Truncate(good), f.Sync()); err != nil {
			return err
		}
	}
	j.size, j.compact = good, good
	j.pending = good > 0 // the process that wrote it may have been killed
	if err := j.flush(); err != nil {
		return err
	}
	if quotes {
		if err := j.rewrite(); err != nil { // the mirror must start on a full disk, too
			j.log.Warn("the mirror journal has the output of a command of another host, and is rewritten with its next record", "journal", j.path, "error", err)
			j.broken = true
		}
	}
	if good > 0 {
		return j.dir.Sync()
	}
	return errors.Join(j.dir.Sync(), fsys.SyncDir(d, filepath.Dir(filepath.Dir(j.path)))) // the directory may be new, too
}

// readLines applies the lines to the state and returns the length of the valid ones. It leaves out a bad line at the very
// end; if others follow it, the error is errDamaged. Quotes reports whether a line has a text that Stop.dropOutputs keeps out of the state.
func readLines(r io.Reader, l *state) (good int64, quotes bool, err error) {
	in := bufio.NewReaderSize(r, 16<<10)
	for {
		raw, err := in.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			return good, quotes, nil // a line without its end, or none
		}
		if err != nil {
			return good, quotes, err
		}
		text, ok := checkLine(raw)
		if !ok {
			if _, err := in.Peek(1); errors.Is(err, io.EOF) {
				return good, quotes, nil
			}
			return good, quotes, errDamaged
		}
		n, err := parseLine(text)
		if err != nil {
			return good, quotes, err
		}
		if n.Stop != nil && n.Stop.dropOutputs() {
			quotes = true
		}
		if err := l.apply(n); err != nil {
			return good, quotes, fmt.Errorf("%w: %w", errDamaged, err)
		}
		good += int64(len(raw))
	}
}

func checksum(text []byte) uint32 { return crc32.Checksum(text, castagnoli) }

func encodeLine(n Record) ([]byte, error) {
	text, err := json.Marshal(n)
	if err != nil {
		return nil, err
	}
	return fmt.Appendf(nil, "%08x %s\n", checksum(text), text), nil
}

func checkLine(raw []byte) (text []byte, ok bool) {
	if len(raw) < 10 || raw[8] != ' ' {
		return nil, false
	}
	text = raw[9 : len(raw)-1]
	return text, string(raw[:8]) == fmt.Sprintf("%08x", checksum(text))
}

// parseLine parses what encodeLine wrote. Its checksum was right, so an unknown field comes from a newer program.
func parseLine(text []byte) (n Record, err error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(&n); err != nil {
		return n, fmt.Errorf("a newer version wrote it: %w", err)
	}
	if n.Mirror != nil && n.Mirror.Format != Format {
		return n, fmt.Errorf("a newer version wrote it: format %d", n.Mirror.Format)
	}
	return n, nil
}

// Append writes a record, syncs it, and applies it. After an error the state is as before.
func (j *Journal) Append(n Record) error { return j.append(n, true) }

// AppendUnsynced is Append for a record that recovery would write again. Flush, Close or the next record syncs it.
func (j *Journal) AppendUnsynced(n Record) error { return j.append(n, false) }

// Flush syncs the last record. After an error the next one rewrites the file.
func (j *Journal) Flush() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.flush()
}

func (j *Journal) flush() error {
	if !j.pending {
		return nil
	}
	j.pending = false
	if err := j.file.Sync(); err != nil {
		j.broken = true
		return fmt.Errorf("sync journal %s: %w", j.path, err)
	}
	return nil
}

func (j *Journal) append(n Record, durable bool) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.write(n, durable)
}

// write appends a record, and the verdicts that follow from it. The caller holds mu.
func (j *Journal) write(n Record, durable bool) error {
	if err := j.writeLine(n, durable); err != nil {
		return err
	}
	if err := j.recordVerdicts(); err != nil { // the record itself counts
		j.log.Warn("a verdict could not be recorded: its change counts as open until it is", "error", err)
	}
	return nil
}

func (j *Journal) writeLine(n Record, durable bool) error {
	if err := j.flush(); err != nil {
		return err
	}
	if err := j.appendLocked(n, durable); err != nil {
		return fmt.Errorf("write journal %s: %w", j.path, err)
	}
	return nil
}

// BeforeChange sets a function that gets the path of each file that a record replaces or removes, before the journal has that record.
// The function must not use the journal.
func (j *Journal) BeforeChange(warn func(path string)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.warn = warn
}

func (j *Journal) warnOf(n Record) {
	if j.warn == nil {
		return
	}
	for _, f := range slices.Concat(j.state.Staged, n.Staged, n.Base) {
		j.warn(f.Path)
	}
	if n.Done != nil {
		for _, g := range n.Done.Gone {
			j.warn(g.Path)
		}
	}
}

func (j *Journal) appendLocked(n Record, durable bool) error {
	j.warnOf(n)
	if j.file == nil {
		return j.state.apply(n)
	}
	if j.broken || j.size > 3*j.compact && j.size > j.compact+minGrowth {
		if err := j.rewrite(); err != nil {
			return err
		}
	}
	if n.Done != nil {
		n.Done.Seq = j.state.Seq + 1
	}
	if n.Verdicts == nil {
		n.Verdicts = j.state.verdictsWith(n)
	}
	if j.unnamed {
		n.ID = j.state.ID
	}
	b, err := encodeLine(n)
	if err != nil {
		return err
	}
	_, err = j.file.WriteAt(b, j.size)
	if err == nil && durable {
		err = j.file.Sync()
	}
	if err != nil {
		// What follows the last good line is unknown now, and a failed fsync cannot be repeated.
		j.broken = true
		return err
	}
	fault.Point("journal.appended")
	j.size, j.pending, j.unnamed = j.size+int64(len(b)), !durable, false
	return j.state.apply(n)
}

// rewrite replaces the file by the shortest one with the same sum.
func (j *Journal) rewrite() error {
	temp := j.name + ".new"
	f, err := j.dir.Open(temp, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	size, err := writeLines(f, j.state)
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		fault.Point("journal.rewritten")
		err = j.dir.Rename(temp, j.dir, j.name)
	}
	if err != nil {
		return errors.Join(err, f.Close(), j.dir.Remove(temp))
	}
	old := j.file
	j.file, j.size, j.compact = f, size, size
	err = errors.Join(old.Close(), j.dir.Sync())
	j.broken = err != nil // a power cut may bring back the old file: nothing may be appended to the new one
	return err
}

// Summary returns the state of the mirror as a whole.
func (j *Journal) Summary() Summary {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.state.Summary
}

// Base returns the base of a path, if it has one.
func (j *Journal) Base(path string) (plan.Base, bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	b, ok := j.state.base[path]
	return b, ok
}

// LearnMode adds the mode to the base of a file, in memory. Earlier releases did not record it.
func (j *Journal) LearnMode(path string, mode fs.FileMode) {
	j.mu.Lock()
	defer j.mu.Unlock()
	b := j.state.base[path]
	b.Mode = mode
	j.state.base[path] = b
}

// FileCount returns the number of files with a base.
func (j *Journal) FileCount() int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return len(j.state.base)
}

// EachFile calls fn for every file that the mirror wrote. Fn must not use the journal.
func (j *Journal) EachFile(fn func(path string)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for p := range j.state.base {
		fn(p)
	}
}

// EachBase is EachFile with the bases.
func (j *Journal) EachBase(fn func(path string, b plan.Base)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for p, b := range j.state.base {
		fn(p, b)
	}
}

// Dirs returns a copy of the set of directories that the mirror made.
func (j *Journal) Dirs() layout.Set {
	j.mu.Lock()
	defer j.mu.Unlock()
	return maps.Clone(j.state.dirs)
}

// MadeDir reports whether the mirror made a directory.
func (j *Journal) MadeDir(path string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.state.dirs[path]
}

// Inherited returns the digest of the settings with which the mirror made a directory. It is empty if the directory inherited nothing, or
// an earlier release made it.
func (j *Journal) Inherited(dir string) string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.state.inherited[dir]
}

// Removed reports whether the journal's file was removed, which counts as a reset.
func (j *Journal) Removed() bool {
	_, err := j.dir.Lstat(j.name)
	return errors.Is(err, fs.ErrNotExist)
}

// StartOver forgets everything except the notes, and the changes that triggers have to see.
func (j *Journal) StartOver() error { return j.startOver(func(*state) *state { return newState() }) }

// StartInNewDir is StartOver for a directory that was lost. Files that come back get their kept owner and mode again.
func (j *Journal) StartInNewDir() error { return j.startOver((*state).onlyKept) }

// StartRefill is StartInNewDir that also keeps the last good state and the refusals.
func (j *Journal) StartRefill() error { return j.startOver((*state).lost) }

func (j *Journal) startOver(from func(*state) *state) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	old := j.state
	j.state = from(old)
	j.state.due, j.state.Seq = old.due, old.Seq
	j.state.notes = old.notes // only a release that knows a note can tell whether it has ended
	j.state.identify(old.ID)
	if err := j.rewrite(); err != nil {
		j.state = old
		return fmt.Errorf("write journal %s: %w", j.path, err)
	}
	j.publish()
	fault.Point("journal.started-over")
	return nil
}

// Empty returns a journal without records and without a file, for a preview. Append changes only its memory.
func Empty() *Journal { return &Journal{state: newState()} }

// Peek reads a journal without its lock. Like Empty, the result has no file.
func Peek(d fsys.FS, path string) (*Journal, error) {
	j := Empty()
	err := j.peek(d, path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errDamaged) { // Open would set a damaged one aside
		return Empty(), nil
	}
	if err != nil {
		return nil, fmt.Errorf("open journal %s: %w", path, err)
	}
	return j, nil
}

func (j *Journal) peek(d fsys.FS, path string) error {
	dir, err := fsys.OpenState(d, filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close() //nolint:errcheck // opened for reading
	f, err := dir.Open(filepath.Base(path), os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // read only
	_, _, err = readLines(f, j.state)
	return err
}

// Progress returns, as of one moment, the version of a path, whether it may be rolled back, the triggers that have not seen it, and its
// verdict.
func (j *Journal) Progress(path string) (v record.Version, trial bool, due []string, verdict progress.Verdict) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for name, paths := range j.state.due {
		if _, ok := paths[path]; ok {
			due = append(due, name)
		}
	}
	trial = j.state.Swap != nil // it may be a rollback, and the bases follow with its outcome
	for _, t := range j.state.Undo {
		trial = trial || t.Path == path
	}
	return j.state.base[path].Version, trial, due, j.state.verdictOf(path)
}
