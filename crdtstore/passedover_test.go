package crdtstore

import (
	"context"
	"fmt"
	"testing"

	"syncagent/acl"
	"syncagent/crdtstore/internal/apply"
	"syncagent/internal/record"
)

// TestLargeWriteIsNotPassedOverForEver: a batch that fills a turn by itself gets one, while blocks of others come without
// a pause.
func TestLargeWriteIsNotPassedOverForEver(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	b := n.start("b", nil)
	policy := n.openPolicy()
	b.apply(policy)
	for i := range 20 { // each fills half a turn
		var ops []Op
		for j := range 25 {
			ops = append(ops, Op{Path: fmt.Sprintf("/b/%d/%d", i, j), Value: make([]byte, 30<<10)})
		}
		if _, err := b.Write(context.Background(), ops); err != nil {
			t.Fatal(err)
		}
	}
	o := n.options("a")
	disk := newMemKV()
	o.kv, o.chunks = disk, disk.chunks
	a, err := Open(o) // the test owns it
	if err != nil {
		t.Fatal(err)
	}
	signed, err := acl.ParseSigned(policy)
	if err != nil {
		t.Fatal(err)
	}
	a.loop.Add(apply.PolicyTask(signed))
	if err := a.loop.CatchUp(); err != nil {
		t.Fatal(err)
	}
	blocks := &apply.Ingest{From: b.self, Done: make(chan apply.Ingested, 1)}
	if err := b.Missing(context.Background(), nil, a.self, func(p record.Parcel) error {
		checked, _, _, err := a.check(a.self, []record.Parcel{p})
		blocks.Parcels = append(blocks.Parcels, checked...)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	var ops []Op
	for i := range record.MaxSlots {
		ops = append(ops, Op{Path: fmt.Sprintf("/a/%d", i), Value: make([]byte, 1<<10)})
	}
	large, err := a.loop.NewWrite(ops)
	if err != nil {
		t.Fatal(err)
	}
	a.loop.Add(blocks)
	a.loop.Add(large)
	for len(large.Done) == 0 && len(blocks.Done) == 0 {
		if err := a.loop.Step(); err != nil {
			t.Fatal(err)
		}
	}
	if len(blocks.Done) > 0 {
		t.Error("the write had to wait until no block was left")
	}
	if err := a.loop.CatchUp(); err != nil {
		t.Fatal(err)
	}
	if r := <-large.Done; r.Err != nil {
		t.Error(r.Err)
	}
	if err := a.Close(); err != nil {
		t.Error(err)
	}
}
