// Package savepoint keeps a state directory, and the files of its mirrors, as they were at one moment, and brings them back.
//
// The savepoint is a directory in the state directory:
//
//	log     one line for each path, written before that path first changes: a saved file, a directory, or nothing
//	files   the saved files, as hard links where the file system allows that
//	trial   see Trial
//	dirs    when the mirror has made directories and run commands; see RemoveDirs
//
// It works on the disk alone and reads no journal, so it does not depend on what the mirrors did in between, or on where a crash ended
// them. One process at a time may use it. Every call may block on the disk.
package savepoint

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"syncagent/internal/progress"
	"syncagent/internal/sys/atomicfile"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/tree"
)

const (
	name = ".savepoint"
	// unfinished is the name of a savepoint while it is made or removed. It does not count.
	unfinished = name + ".new"
)

// Trial is the record of the trial of new settings. Whoever makes the savepoint sets Load, and the mirror sets the rest.
type Trial struct {
	Load    bool   `json:"load,omitempty"`    // the commands must run once, even if no file changes
	Excused string `json:"excused,omitempty"` // the digest of a change that was refused before the trial

	Verdict progress.Verdict `json:"verdict,omitzero"` // zero: no mirror has started
	Final   bool             `json:"final,omitempty"`  // the verdict will not change; otherwise a refusal is tried again
	Detail  string           `json:"detail,omitempty"` // of a refusal; it may name paths and repeat output

	EditsKept bool `json:"edits_kept,omitempty"` // see Point.KeepEdits

	Refusals string `json:"refusals,omitempty"` // of values, which outlast an undo; package mirror writes and reads the text
}

// Point is an open savepoint.
type Point struct {
	dir     string
	entries map[string]entry // by entry.key
	pending []entry          // not in the log yet
	size    int64            // of the complete lines of the log
	files   *tree.Tree
}

// Make makes a savepoint of a state directory whose mirrors are stopped. The directory may be missing.
func Make(stateDir string, t Trial) error {
	dir := filepath.Join(stateDir, unfinished)
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(filepath.Join(dir, "files"), 0o700)); err != nil {
		return err
	}
	p, err := open(dir)
	if err != nil {
		return err
	}
	defer p.Close()
	if err := errors.Join(p.keepState(stateDir), p.Record(t)); err != nil {
		return err
	}
	if err := os.Rename(dir, filepath.Join(stateDir, name)); err != nil {
		return err
	}
	above := filepath.Dir(stateDir)
	return errors.Join(atomicfile.SyncDir(stateDir), atomicfile.SyncDir(above), atomicfile.SyncDir(filepath.Dir(above)))
}

// Open opens the savepoint of a state directory. The error is fs.ErrNotExist if there is none.
func Open(stateDir string) (*Point, error) { return open(filepath.Join(stateDir, name)) }

func open(dir string) (*Point, error) {
	files, err := fsys.OpenState(fsys.OS{}, filepath.Join(dir, "files"))
	if err != nil {
		return nil, err
	}
	p := &Point{dir: dir, entries: map[string]entry{}, files: tree.Of(files)}
	if err := p.readLog(); err != nil {
		p.Close()
		return nil, fmt.Errorf("read the savepoint %s: %w", dir, err)
	}
	return p, nil
}

// Close closes the savepoint, which stays on the disk.
func (p *Point) Close() { p.files.Close() }

// IsName reports whether an entry of a state directory is a savepoint, finished or not.
func IsName(entry string) bool { return entry == name || entry == unfinished }

// Exists reports whether a state directory has a savepoint.
func Exists(stateDir string) bool {
	_, err := os.Lstat(filepath.Join(stateDir, name))
	return err == nil
}

// Remove removes the savepoint of a state directory, if there is one. Its mirror may be running.
func Remove(stateDir string) error {
	dir := filepath.Join(stateDir, unfinished)
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	err := os.Rename(filepath.Join(stateDir, name), dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return errors.Join(err, atomicfile.SyncDir(stateDir), os.RemoveAll(dir))
}

// ReadTrial returns the record in the savepoint of a state directory. It may be called while a mirror runs.
func ReadTrial(stateDir string) (t Trial, err error) {
	text, err := os.ReadFile(filepath.Join(stateDir, name, "trial"))
	if err == nil {
		err = json.Unmarshal(text, &t)
	}
	return t, err
}

// Record replaces the record of the trial.
func (p *Point) Record(t Trial) error {
	text, err := json.Marshal(t)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(p.dir, "trial"), text, 0o600)
}

// readLog leaves out a last line without its end: the path in it has not changed yet.
func (p *Point) readLog() error {
	text, err := os.ReadFile(filepath.Join(p.dir, "log"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	text = text[:bytes.LastIndexByte(text, '\n')+1]
	for line := range bytes.Lines(text) {
		var e entry
		if err := json.Unmarshal(line, &e); err != nil {
			return err
		}
		p.entries[e.key()] = e
	}
	p.size = int64(len(text))
	return nil
}

// flush makes the pending entries durable, after their files.
func (p *Point) flush() error {
	if len(p.pending) == 0 {
		return nil
	}
	var text bytes.Buffer
	for _, e := range p.pending {
		if err := json.NewEncoder(&text).Encode(e); err != nil {
			return err
		}
	}
	if err := p.files.Root.Sync(); err != nil {
		return err
	}
	log, err := os.OpenFile(filepath.Join(p.dir, "log"), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	err = log.Truncate(p.size)
	if err == nil {
		_, err = log.WriteAt(text.Bytes(), p.size)
	}
	if err := errors.Join(err, log.Sync(), log.Close()); err != nil {
		return err
	}
	p.size, p.pending = p.size+int64(text.Len()), nil
	return nil
}
