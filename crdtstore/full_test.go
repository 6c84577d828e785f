package crdtstore

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// TestFullDiskRefusesWhatComesFromOutside holds that a store without room refuses writes and is read; that one with a little
// still takes a policy; and that it takes writes again when there is room.
func TestFullDiskRefusesWhatComesFromOutside(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	a.apply(n.policy([]string{"a"}, "a peer", "a / rw"))
	a.put("/x", "1")
	write := func(value string) error {
		_, err := a.Write(context.Background(), []Op{{Path: "/x", Value: []byte(value)}})
		return err
	}
	for _, left := range []disk.Room{disk.Scarce, disk.NoRoom} {
		a.disk.lack(disk.Roomy - left)
		if err := write("2"); !errors.Is(err, ErrDiskFull) {
			t.Errorf("room %d: write: %v", left, err)
		}
		if !a.alarmed("disk-full") || a.get("/x") != "1" {
			t.Errorf("room %d: alarm %t, /x is %s", left, a.alarmed("disk-full"), a.get("/x"))
		}
		err := a.SetPolicy(context.Background(), n.policy([]string{"a"}, "a peer", "a / rw", "* / read"))
		if left == disk.Scarce && err != nil || left == disk.NoRoom && !errors.Is(err, ErrDiskFull) {
			t.Errorf("room %d: policy: %v", left, err)
		}
	}
	a.stop()
	a = n.start("a", a.disk)
	eventually(t, "the alarm", func() bool { return a.alarmed("disk-full") })
	a.disk.lack(0)
	eventually(t, "a write with room again", func() bool { return write("3") == nil })
	if a.alarmed("disk-full") || a.get("/x") != "3" {
		t.Errorf("alarm %t, /x is %s", a.alarmed("disk-full"), a.get("/x"))
	}
}

// TestFullDiskGivesSpaceBack holds that dropped entries take no more space than the others while the disk is nearly full, too.
func TestFullDiskGivesSpaceBack(t *testing.T) {
	t.Parallel()
	n, a, _, _ := three(t, 1)
	const count = 100
	a.putMany("/many", count)
	full := a.fileBytes()
	for i := range 60 {
		a.put(fmt.Sprintf("/many/%03d", i), "small")
	}
	a.disk.lack(disk.Roomy - disk.Scarce)
	n.clock.advance(view.Horizon + 2*time.Hour)
	eventually(t, "half of the space", func() bool {
		a.ClockAhead() // wakes it
		return a.disk.fileBytes() <= full/2
	})
	a.checkMany("/many", 60, count)
}

// On a full disk, one turn refuses all that peers brought: each turn takes some room itself.
func TestFullDiskRefusesAllAtOnce(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	s := n.openByHand("a")
	s.kv.(*memKV).lacks = disk.Roomy - disk.Scarce
	var requests []*apply.Ingest
	for range 3 {
		r := &apply.Ingest{From: record.KeyOf(testKey("b")), Parcels: []*apply.Parcel{{}}, Done: make(chan apply.Ingested, 1)}
		requests = append(requests, r)
		s.loop.Add(r)
	}
	if err := s.loop.Step(); err != nil {
		t.Fatal(err)
	}
	for i, r := range requests {
		if len(r.Done) == 0 {
			t.Errorf("request %d waits", i)
		}
	}
}
