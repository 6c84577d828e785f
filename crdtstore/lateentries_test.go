package crdtstore

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"syncagent/crdtstore/disk"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
)

// countingKV counts the rows that are read.
type countingKV struct {
	*memKV
	read atomic.Int64
}

type countingView struct {
	disk.View
	read *atomic.Int64
}

func (c *countingKV) View() disk.View { return countingView{c.memKV.View(), &c.read} }

func (v countingView) Get(key []byte) ([]byte, bool, error) {
	v.read.Add(1)
	return v.View.Get(key)
}

func (v countingView) Scan(prefix, start []byte, down bool, fn func(key, value []byte) (bool, error)) error {
	return v.View.Scan(prefix, start, down, func(key, value []byte) (bool, error) {
		v.read.Add(1)
		return fn(key, value)
	})
}

// TestLateEntriesCostTheSameEach: the entries of the largest write come one by one, each in a turn of its own, in any order.
// A turn must not read the whole write again for each of them.
func TestLateEntriesCostTheSameEach(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const slots = 1024
	n := newTestNet(t, 1)
	for _, c := range []struct {
		order string
		sort  func(entries [][]byte)
	}{
		{"ascending", func([][]byte) {}},
		{"descending", slices.Reverse[[][]byte]},
		{"random", func(entries [][]byte) {
			n.rand.Shuffle(slots, func(i, j int) { entries[i], entries[j] = entries[j], entries[i] })
		}},
	} {
		w := &record.Write{Author: record.KeyOf(testKey("b")), HLC: record.HLCFromMilli(n.clock.wall)}
		var entries [][]byte
		for i := range slots {
			e := &record.Entry{Kind: record.KindPut, Path: fmt.Sprint("/", i), Value: []byte("v")}
			w.Slots = append(w.Slots, record.Slot{Entry: e.ID(), Tags: n.id.Tags(e.Path)})
			entries = append(entries, e.Encode())
		}
		c.sort(entries)
		o := n.options("a")
		rows := &countingKV{memKV: newMemKV()}
		o.kv, o.chunks = rows, newMemChunks()
		a := n.run("a", o)
		a.apply(n.policy(hosts, "* peer", "* / rw"))
		a.take(record.Parcel{Block: n.forge(testKey("b"), 1, 1, record.Digest{}, 2, []record.Digest{n.genesisDigest()}, w)})
		rows.read.Store(0)
		for _, e := range entries {
			if got := a.Stats().Entries; got != 0 {
				t.Fatalf("%s: %d entries of an incomplete write are shown", c.order, got)
			}
			a.take(record.Parcel{Entries: [][]byte{e}})
		}
		if got := a.Stats().Entries; got != slots {
			t.Errorf("%s: %d entries are shown", c.order, got)
		}
		if each := float64(rows.read.Load()) / slots; each > 10 {
			t.Errorf("%s: %.1f rows are read for each entry", c.order, each)
		}
		a.stop()
	}
}
