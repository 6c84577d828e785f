package crdtstore

import (
	"bytes"
	"io/fs"
	"maps"
	"slices"
	"sync"

	"syncagent/crdtstore/chunks"
)

// memChunks keeps chunks in memory. What was put survives a power cut; what was removed may come back by one.
type memChunks struct {
	mu      sync.Mutex
	files   map[chunks.Ref][]byte
	removed map[chunks.Ref][]byte
	puts    int
	// before is called before every put; an error is what the disk answers.
	before func() error
}

func newMemChunks() *memChunks {
	return &memChunks{files: map[chunks.Ref][]byte{}, removed: map[chunks.Ref][]byte{}}
}

func (m *memChunks) Put(ref chunks.Ref, chunk []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.before != nil {
		if err := m.before(); err != nil {
			return err
		}
	}
	m.files[ref] = bytes.Clone(chunk)
	m.puts++
	return nil
}

func (m *memChunks) Get(ref chunks.Ref, _ []byte) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	data, ok := m.files[ref]
	if !ok {
		return nil, fs.ErrNotExist
	}
	return bytes.Clone(data), nil
}

func (m *memChunks) ReadAt(ref chunks.Ref, buf []byte, from int64) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	data, ok := m.files[ref]
	if !ok {
		return 0, fs.ErrNotExist
	}
	return bytes.NewReader(data).ReadAt(buf, from)
}

func (m *memChunks) Remove(ref chunks.Ref) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if data, ok := m.files[ref]; ok {
		m.removed[ref] = data
		delete(m.files, ref)
	}
	return nil
}

func (m *memChunks) SetAside(ref chunks.Ref) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.files, ref)
	return nil
}

func (m *memChunks) Each(fn func(chunks.Ref, bool) error) error {
	for _, ref := range m.refs() {
		if err := fn(ref, true); err != nil {
			return err
		}
	}
	return nil
}

func (m *memChunks) refs() []chunks.Ref {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.SortedFunc(maps.Keys(m.files), chunks.Compare)
}

// powerCut returns the files as a restart finds them, with those that were removed or without.
func (m *memChunks) powerCut(back bool) *memChunks {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := newMemChunks()
	if back {
		maps.Copy(n.files, m.removed)
	}
	maps.Copy(n.files, m.files)
	return n
}

// has reports whether the bytes occur in any chunk.
func (m *memChunks) has(needle []byte) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, data := range m.files {
		if bytes.Contains(data, needle) {
			return true
		}
	}
	return false
}
