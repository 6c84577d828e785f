package crdtstore

import (
	"bytes"
	"context"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/tidwall/btree"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/schema"
)

// memKV is a disk in memory that can lose power: what was committed after the last Sync may be gone, from the end.
type memKV struct {
	mu      sync.Mutex
	rows    *btree.BTreeG[memRow]
	commits []map[string][]byte // since the last Sync
	synced  *btree.BTreeG[memRow]
	commitN int
	// before is called before every commit and sync; an error is what the disk answers.
	before func(what string) error
	// onScan is called before every scan.
	onScan func(prefix, start []byte)
	chunks *memChunks
	views  map[*memView]bool // open ones
	lacks  disk.Room         // how much less room there is
	read   atomic.Int64      // rows that were looked up or scanned
}

type memRow struct{ key, value []byte }

func newMemKV() *memKV {
	less := func(a, b memRow) bool { return bytes.Compare(a.key, b.key) < 0 }
	return &memKV{rows: btree.NewBTreeG(less), synced: btree.NewBTreeG(less), chunks: newMemChunks()}
}

func (m *memKV) View() disk.View {
	m.mu.Lock()
	defer m.mu.Unlock()
	v := &memView{m, m.rows.Copy()}
	if m.views == nil {
		m.views = make(map[*memView]bool)
	}
	m.views[v] = true
	return v
}

func (m *memKV) Views() (closed func() bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	open := maps.Clone(m.views)
	return func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		for v := range open {
			if m.views[v] {
				return false
			}
		}
		return true
	}
}

func (m *memKV) Commit(r *disk.Rows) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.before != nil {
		if err := m.before("commit"); err != nil {
			return err
		}
	}
	m.commitN++
	changes := maps.Collect(r.All())
	applyRows(m.rows, changes)
	m.commits = append(m.commits, changes)
	return nil
}

func applyRows(t *btree.BTreeG[memRow], r map[string][]byte) {
	for k, v := range r {
		if v == nil {
			t.Delete(memRow{key: []byte(k)})
		} else {
			t.Set(memRow{[]byte(k), bytes.Clone(v)})
		}
	}
}

func (m *memKV) Size() int64 { return 0 }

func (m *memKV) Reclaim(context.Context) error { return nil }

// Room is what the test sets, or all that is wanted.
func (m *memKV) Room() disk.Room {
	m.mu.Lock()
	defer m.mu.Unlock()
	return disk.Roomy - m.lacks
}

// lack takes away room.
func (m *memKV) lack(less disk.Room) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lacks = less
}

func (m *memKV) Sync() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.before != nil {
		if err := m.before("sync"); err != nil {
			return err
		}
	}
	m.synced, m.commits = m.rows.Copy(), nil
	return nil
}

func (m *memKV) Verify(context.Context) error { return nil }

func (m *memKV) Damaged() <-chan struct{} { return nil }

func (m *memKV) FailedMerges() <-chan error { return nil }

func (m *memKV) Close() error { return nil }

// spoil flips a bit in every row with a prefix.
func (m *memKV) spoil(prefix []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rows.Copy().Scan(func(r memRow) bool {
		if bytes.HasPrefix(r.key, prefix) {
			r.value = bytes.Clone(r.value)
			r.value[len(r.value)-1] ^= 1
			m.rows.Set(r)
		}
		return true
	})
}

// powerCut returns the disk as a restart finds it when keep of the commits since the last sync reached it.
func (m *memKV) powerCut(keep int) *memKV {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := &memKV{rows: m.synced.Copy()}
	for _, c := range m.commits[:min(keep, len(m.commits))] {
		applyRows(n.rows, c)
	}
	n.synced = n.rows.Copy()
	n.chunks = m.chunks.powerCut(keep > 0)
	return n
}

// has reports whether the bytes occur anywhere on the disk.
func (m *memKV) has(needle []byte) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	found := false
	m.rows.Scan(func(r memRow) bool {
		found = bytes.Contains(r.key, needle) || bytes.Contains(r.value, needle)
		return !found
	})
	return found || m.chunks.has(needle)
}

type memView struct {
	disk *memKV
	rows *btree.BTreeG[memRow]
}

func (v *memView) Get(key []byte) ([]byte, bool, error) {
	v.disk.read.Add(1)
	r, ok := v.rows.Get(memRow{key: key})
	return bytes.Clone(r.value), ok, nil
}

func (v *memView) Scan(prefix, start []byte, down bool, fn func(key, value []byte) (bool, error)) error {
	if v.disk.onScan != nil {
		v.disk.onScan(prefix, start)
	}
	var failed error
	visit := func(r memRow) bool {
		if !bytes.HasPrefix(r.key, prefix) {
			return false
		}
		v.disk.read.Add(1)
		more, err := fn(r.key, r.value)
		failed = err
		return more && err == nil
	}
	switch {
	case down && start == nil:
		v.rows.Descend(memRow{key: append(bytes.Clone(prefix), bytes.Repeat([]byte{0xff}, 128)...)}, visit)
	case down:
		v.rows.Descend(memRow{key: start}, visit)
	case start == nil:
		v.rows.Ascend(memRow{key: prefix}, visit)
	default:
		v.rows.Ascend(memRow{key: start}, visit)
	}
	return failed
}

func (v *memView) Close() {
	v.disk.mu.Lock()
	defer v.disk.mu.Unlock()
	delete(v.disk.views, v)
}

// counters returns those of the last commit.
func (m *memKV) counters() schema.Counters {
	v := m.View()
	defer v.Close()
	c, err := schema.ReadCounters(v)
	if err != nil {
		panic(err)
	}
	return c
}
