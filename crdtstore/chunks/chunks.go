package chunks

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"syscall"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

// Ref names a stored chunk. The versions of a path share chunks, two paths do not: otherwise anyone who knows a chunk's ID, or
// guesses its content, could name it in an entry of its own path and be given what it may not read.
type Ref struct {
	Path record.Tag
	ID   record.ID
}

// Refs returns the references of a path's chunks.
func Refs(path record.Tag, ids []record.ID) []Ref {
	refs := make([]Ref, len(ids))
	for i, id := range ids {
		refs[i] = Ref{path, id}
	}
	return refs
}

// Compare orders references.
func Compare(a, b Ref) int {
	return cmp.Or(bytes.Compare(a.Path[:], b.Path[:]), bytes.Compare(a.ID[:], b.ID[:]))
}

// Files is where chunks are stored. Dir is the real one; tests have one in memory. All methods are safe for concurrent use,
// for different chunks.
type Files interface {
	// Put stores a chunk; when it returns, the chunk survives a power cut.
	Put(ref Ref, chunk []byte) error
	// Get returns what is stored, unchecked, in the memory of buf if it is large enough. It fails with fs.ErrNotExist if
	// nothing is stored.
	Get(ref Ref, buf []byte) ([]byte, error)
	// ReadAt is io.ReaderAt for what is stored, unchecked. It fails with fs.ErrNotExist if that is nothing.
	ReadAt(ref Ref, buf []byte, from int64) (int, error)
	// SetAside keeps a damaged chunk under another name, until the chunk is put again or removed.
	SetAside(ref Ref) error
	// Remove need not survive a power cut: what comes back is removed at the next start.
	Remove(ref Ref) error
	// Each calls fn for every chunk that is stored, and for those that were set aside: they are not whole.
	Each(fn func(ref Ref, whole bool) error) error
}

var (
	// ErrLost says that a chunk is missing or damaged.
	ErrLost = errors.New("chunk is missing or damaged")
	// ErrMissing wraps ErrLost and says which: the chunk is missing, perhaps because it has not come yet.
	ErrMissing = fmt.Errorf("%w: no such file", ErrLost)
)

// Store knows which chunks are here, and removes a file only when nobody pins its chunk. A row pins a chunk from before the commit
// that stores the row, and before anybody can know that the chunk is wanted, until the commit that drops the row is durable.
// Uploads and readers pin theirs, too. All of that is in memory: at a start it follows from the files and the rows. All methods
// are safe for concurrent use.
type Store struct {
	files Files
	work  chan struct{}

	mu     sync.Mutex
	stored map[Ref]bool // has a file; false: that is damaged, or was removed behind our back
	pins   map[Ref]int
	idle   map[Ref]struct{} // may be needed by nobody

	sweeping sync.Mutex
	leaving  map[Ref]struct{} // idle ones that wait for views to be closed
	unseen   func() bool      // they are closed
}

// Open lists the files. Nothing is pinned yet.
func Open(files Files) (*Store, error) {
	s := &Store{
		files: files, work: make(chan struct{}, 1),
		stored: make(map[Ref]bool), pins: make(map[Ref]int), idle: make(map[Ref]struct{}),
	}
	return s, files.Each(func(ref Ref, whole bool) error {
		s.stored[ref] = s.stored[ref] || whole
		return nil
	})
}

// Work returns a channel that has a token when Sweep may find something.
func (s *Store) Work() <-chan struct{} { return s.work }

func (s *Store) notify() { pause.Wake(s.work) }

// Pin keeps chunks from being removed until Unpin.
func (s *Store) Pin(refs []Ref) { s.count(refs, 1) }

// Unpin undoes a Pin.
func (s *Store) Unpin(refs []Ref) { s.count(refs, -1) }

func (s *Store) count(refs []Ref, n int) {
	if len(refs) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, ref := range refs {
		s.pins[ref] += n
		if s.pins[ref] == 0 {
			delete(s.pins, ref)
			s.idle[ref] = struct{}{}
			s.notify()
		}
	}
}

// Forget drops all pins, before the rows of a store are read.
func (s *Store) Forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.pins)
	clear(s.idle)
}

// List returns all chunks that have a file, in ascending order.
func (s *Store) List() []Ref {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Keys(s.stored), Compare)
}

// Select returns the matching chunks that have a file, damaged or not: those that are pinned, those that Sweep is going to remove, and
// those that it is not, because of KeepUnpinned or an error. match must not call the store.
func (s *Store) Select(match func(Ref) bool) (pinned, leaving, kept []Ref) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ref := range s.stored {
		if !match(ref) {
			continue
		}
		_, idle := s.idle[ref]
		_, swept := s.leaving[ref]
		switch {
		case s.pins[ref] > 0:
			pinned = append(pinned, ref)
		case idle || swept:
			leaving = append(leaving, ref)
		default:
			kept = append(kept, ref)
		}
	}
	return pinned, leaving, kept
}

// Pinned reports whether anybody needs a chunk.
func (s *Store) Pinned(ref Ref) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pins[ref] > 0
}

// Has reports whether all these chunks of a path are durable here, as far as is known. It touches no file. For chunks that are
// not pinned the answer may be out of date at once.
func (s *Store) Has(path record.Tag, ids ...record.ID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range slices.Backward(ids) { // they come in order, so the last one is missing for longest
		if !s.stored[Ref{path, id}] {
			return false
		}
	}
	return true
}

// Check is Has for one chunk, but looks whether its file is still there.
func (s *Store) Check(ref Ref) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.stored[ref] {
		return false
	}
	_, err := s.files.ReadAt(ref, nil, 0)
	s.stored[ref] = !errors.Is(err, fs.ErrNotExist)
	return s.stored[ref]
}

// CheckAll checks the chunks of a value, each of them once.
func (s *Store) CheckAll(path record.Tag, ids []record.ID) {
	refs := Refs(path, ids)
	slices.SortFunc(refs, Compare)
	for _, ref := range slices.Compact(refs) {
		s.Check(ref)
	}
}

// Get returns a chunk that has its hash, in the memory of buf if it is large enough. It fails with ErrLost or ErrMissing. A
// damaged file is set aside, so that the chunk can be fetched again.
func (s *Store) Get(ref Ref, buf []byte) ([]byte, error) {
	data, err := s.files.Get(ref, buf)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		s.Check(ref)
		return nil, fmt.Errorf("%w: %s", ErrMissing, ref.ID)
	case errors.Is(err, syscall.EIO): // the disk lost it
	case err != nil:
		return nil, fmt.Errorf("read chunk: %w", err)
	case record.ChunkID(data) == ref.ID:
		return data, nil
	}
	err = errors.Join(fmt.Errorf("%w: %s", ErrLost, ref.ID), err, s.files.SetAside(ref))
	s.Check(ref)
	return nil, err
}

// ReadAt is io.ReaderAt for a stored file, unchecked.
func (s *Store) ReadAt(ref Ref, buf []byte, from int64) (int, error) {
	return s.files.ReadAt(ref, buf, from)
}

// Put stores a pinned chunk, unless it is stored already and not damaged.
func (s *Store) Put(ref Ref, data []byte) error {
	if s.Has(ref.Path, ref.ID) {
		if _, err := s.Get(ref, nil); err == nil {
			return nil
		}
	}
	if err := s.files.Put(ref, data); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stored[ref] = true
	return nil
}

// lookAgain is after how long Sweep has to be called again if views are still open.
const lookAgain = 100 * time.Millisecond

// Sweep removes the chunks that have come to be needed by nobody. Before that, sync must make all commits durable: a power
// cut must not bring back a row whose chunks are gone. A view that is open may still show such a row: views returns a function
// that reports whether all of this moment are closed. Until then the chunks stay, and Work says when to call Sweep again.
func (s *Store) Sweep(sync func() error, views func() (closed func() bool)) error {
	s.sweeping.Lock()
	defer s.sweeping.Unlock()
	s.mu.Lock()
	if len(s.leaving) == 0 {
		s.leaving, s.idle, s.unseen = s.idle, make(map[Ref]struct{}), views()
	}
	leaving, unseen := s.leaving, s.unseen
	s.mu.Unlock()
	if len(leaving) == 0 {
		return nil
	}
	if !unseen() {
		time.AfterFunc(lookAgain, s.notify)
		return nil
	}
	if err := sync(); err != nil {
		return err
	}
	var err error
	for ref := range leaving {
		err = errors.Join(err, s.removeIdle(ref))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leaving = nil
	if len(s.idle) > 0 {
		s.notify()
	}
	return err
}

// KeepUnpinned cancels the removal of all files that were unpinned so far.
func (s *Store) KeepUnpinned() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.idle)
}

// RemoveUnpinned removes the files that no row names, such as those that a crash left. All commits must be durable, and no view open.
func (s *Store) RemoveUnpinned() error {
	s.KeepUnpinned() // no Sweep needs to follow
	for _, ref := range s.List() {
		if err := s.removeIdle(ref); err != nil {
			return err
		}
	}
	return nil
}

// removeIdle removes a chunk unless it is pinned. If it was pinned meanwhile and is idle again, the commit that dropped
// it may not be durable: it is left to the next Sweep.
func (s *Store) removeIdle(ref Ref) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, again := s.idle[ref]
	if again || s.pins[ref] > 0 {
		return nil
	}
	_, had := s.stored[ref]
	delete(s.stored, ref)
	err := s.files.Remove(ref)
	if err != nil && had {
		s.stored[ref] = false // Select still lists it
	}
	return err
}
