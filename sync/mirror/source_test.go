package mirror

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"syncagent/internal/record"
)

// fakeSource is a store in memory. Its cursors are numbers of writes.
type fakeSource struct {
	keepsDeleted bool // Fetch has the past versions of deleted paths, too

	mu      sync.Mutex
	files   map[string]fakeFile
	log     []Change // all changes, in order
	wake    chan struct{}
	hlc     record.HLC
	fetches int
	down    error                       // what all calls return, if set
	broken  map[string]error            // paths whose content cannot be read
	onFetch func(*fakeSource, []string) // called, unlocked, before a fetch
	// onContent is called before the content of an edit is read.
	onContent func()
	clock     bool                // versions tell the time
	history   map[string][]string // all values that a path ever had
	filling   bool                // it does not know all that others wrote
	past      map[record.Version]fakeFile
	deletes   map[string]record.Version  // the last one of each path
	causes    map[string]Absence         // what Absences says about paths, whatever the version
	rolledOut map[record.Version]Absence // what it says about the versions of a rollout
	hidden    map[string]fakeFile        // paths that may not be read at present
	blind     bool                       // no path may be read
	largest   int64                      // bytes of a value; 0: any
}

type fakeFile struct {
	File
	value []byte
}

func newFakeSource() *fakeSource {
	return &fakeSource{
		files: map[string]fakeFile{}, wake: make(chan struct{}), broken: map[string]error{}, history: map[string][]string{},
		hidden: map[string]fakeFile{}, past: map[record.Version]fakeFile{}, deletes: map[string]record.Version{},
	}
}

// op is one put, or a delete if value is nil.
type op struct {
	path    string
	value   []byte
	mode    uint16
	expires time.Time

	recognised bool
}

func put(path, value string) op { return op{path: path, value: []byte(value)} }

func putMode(path, value string, mode uint16) op {
	return op{path: path, value: []byte(value), mode: mode}
}

func del(path string) op { return op{path: path} }

func (o op) until(t time.Time) op { o.expires = t; return o }

// write makes one atomic write.
func (s *fakeSource) write(ops ...op) record.Version {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.writeLocked(ops...)
}

func (s *fakeSource) writeLocked(ops ...op) record.Version {
	s.hlc = max(s.hlc+1, s.now())
	v := record.Version{HLC: s.hlc, Write: sha256.Sum256(fmt.Append(nil, s.hlc))}
	for i, o := range ops {
		v.Index = uint16(i)
		f := fakeFile{File{Path: o.path, Version: v, Mode: o.mode, Size: int64(len(o.value)), Expires: o.expires, Recognised: o.recognised}, o.value}
		if o.value == nil {
			delete(s.files, o.path)
			s.deletes[o.path] = v
		} else {
			s.files[o.path], s.past[v] = f, f
			s.history[o.path] = append(s.history[o.path], string(o.value))
		}
		s.log = append(s.log, Change{File: f.File, Deleted: o.value == nil, More: i < len(ops)-1, Expiring: !o.expires.IsZero()})
	}
	close(s.wake)
	s.wake = make(chan struct{})
	return v
}

func (s *fakeSource) now() record.HLC {
	if !s.clock {
		return 0
	}
	return record.HLCFromMilli(time.Now().UnixMilli())
}

// Write implements Sink.
func (s *fakeSource) Write(_ context.Context, edits []Edit) (record.Version, error) {
	if c := edits[0].Content; c != nil {
		if s.onContent != nil {
			s.onContent()
		}
		if s.largest > 0 {
			if n, _ := io.CopyN(io.Discard, c, s.largest+1); n > s.largest {
				return record.Version{}, ErrTooLarge
			}
		}
		value, err := io.ReadAll(c)
		if err != nil {
			return record.Version{}, err
		}
		if len(edits) > 1 || len(value) <= record.MaxInlineValue {
			panic("a large edit comes alone")
		}
		edits[0].Value = value
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.down != nil {
		return record.Version{}, s.down
	}
	var ops []op
	for _, e := range edits {
		if strings.Contains(e.Path, "/denied") {
			return record.Version{}, fmt.Errorf("%s: %w", e.Path, ErrRefused)
		}
		if shown := s.files[e.Path].Version; !s.blind && shown != e.Shown || s.blind && !e.Shown.IsZero() {
			return record.Version{}, fmt.Errorf("%s: %w", e.Path, ErrConflict)
		}
		if len(e.Value) > record.MaxInlineValue && e.Content == nil {
			return record.Version{}, fmt.Errorf("%s: %w", e.Path, ErrRefused)
		}
		o := op{path: e.Path, value: e.Value, mode: e.Mode, expires: e.Expires}
		if old := s.files[e.Path]; old.Recognised && e.Mode == 0 && !e.NoMode {
			o.mode, o.recognised = old.Mode, true
		}
		if e.Delete {
			o.value = nil
		} else if o.value == nil {
			o.value = []byte{}
		}
		ops = append(ops, o)
	}
	if e := edits[0]; e.Past {
		s.history[e.Path] = append(s.history[e.Path], string(e.Value))
		return record.Version{HLC: e.Shown.HLC - 1}, nil
	}
	v := s.writeLocked(ops...)
	v.Index = 0
	return v, nil
}

func (s *fakeSource) List(_ context.Context, prefix string, fn func(File) error) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.down != nil {
		return "", s.down
	}
	for p, f := range s.files {
		if record.Covers(prefix, p) && !s.blind {
			if err := fn(f.File); err != nil {
				return "", err
			}
		}
	}
	return strconv.Itoa(len(s.log)), nil
}

func (s *fakeSource) Fetch(ctx context.Context, versions map[string]record.Version, fn func(File, io.Reader) error) error {
	paths := slices.Sorted(maps.Keys(versions))
	if s.onFetch != nil {
		s.onFetch(s, paths)
	}
	s.mu.Lock()
	s.fetches++
	var found []fakeFile
	for _, p := range paths {
		f, ok := s.files[p]
		if old, kept := s.past[versions[p]]; kept && (ok || s.keepsDeleted) {
			f, ok = old, true
		}
		if ok {
			found = append(found, f)
		}
	}
	down := s.down
	broken := s.broken
	s.mu.Unlock()
	if down != nil {
		return down
	}
	for _, f := range found {
		var r io.Reader = bytes.NewReader(f.value)
		if err := broken[f.Path]; err != nil {
			r = io.MultiReader(bytes.NewReader(f.value[:len(f.value)/2]), failingReader{err})
		}
		if err := fn(f.File, r); err != nil {
			return err
		}
	}
	return ctx.Err()
}

type failingReader struct{ err error }

func (r failingReader) Read([]byte) (int, error) { return 0, r.err }

func (s *fakeSource) Watch(ctx context.Context, prefix, cursor string, fn func(Change) error) error {
	n, err := strconv.Atoi(cursor)
	if err != nil {
		return errors.Join(err, ErrReset)
	}
	for {
		s.mu.Lock()
		news, wake, down := s.log[n:], s.wake, s.down
		s.mu.Unlock()
		if down != nil {
			return down
		}
		n += len(news)
		for _, c := range news {
			if c.Rights || (record.Covers(prefix, c.Path) && !s.blind) {
				if err := fn(c); err != nil {
					return err
				}
			}
		}
		if err := fn(Change{}); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-wake:
		}
	}
}

// Absences implements Source: it has all that was written up to its clock.
func (s *fakeSource) Absences(_ context.Context, versions map[string]record.Version) (map[string]Absence, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	absences := map[string]Absence{}
	for path, v := range versions {
		_, hidden := s.hidden[path]
		switch {
		case s.rolledOut[v] != Gone:
			absences[path] = s.rolledOut[v]
		case s.causes[path] != Gone:
			absences[path] = s.causes[path]
		case hidden, s.blind:
			absences[path] = Withdrawn
		case v.HLC > s.hlc, v.IsZero() && s.filling:
			absences[path] = Late
		case v.IsZero() && s.history[path] == nil:
			absences[path] = Never
		}
	}
	return absences, s.down
}

// writeFor makes a write whose changes have a cause.
func (s *fakeSource) writeFor(cause Absence, ops ...op) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.causes == nil {
		s.causes = map[string]Absence{}
	}
	for _, o := range ops {
		s.causes[o.path] = cause
	}
	s.writeLocked(ops...)
	for _, o := range ops {
		if cause == Revoked { // it leaves no delete
			delete(s.deletes, o.path)
		}
	}
}

// revokeDeleted revokes the author of the values that paths had before their deletes.
func (s *fakeSource) revokeDeleted(paths ...string) {
	s.writeFor(Revoked)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range paths {
		s.causes[p] = Revoked
	}
	s.log = append(s.log, Change{Rights: true})
	s.notifyAll()
}

// hide withdraws the right to read paths; show gives it back.
func (s *fakeSource) hide(paths ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range paths {
		s.hidden[p] = s.files[p]
		delete(s.files, p)
		s.log = append(s.log, Change{Path: p, Deleted: true})
	}
	s.notifyAll()
}

func (s *fakeSource) show(paths ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range paths {
		s.files[p] = s.hidden[p]
		delete(s.hidden, p)
		s.log = append(s.log, Change{File: s.files[p].File})
	}
	s.notifyAll()
}

func (s *fakeSource) notifyAll() {
	close(s.wake)
	s.wake = make(chan struct{})
}

// fail makes every call fail, until it is given nil.
func (s *fakeSource) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.down = err
	close(s.wake)
	s.wake = make(chan struct{})
}

// tree returns the expected files below prefix /p by relative path.
func (s *fakeSource) tree() map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	want := map[string]string{}
	for p, f := range s.files {
		want[p[len("/p/"):]] = string(f.value)
	}
	return want
}
