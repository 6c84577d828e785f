package crdtstore

import (
	"testing"
	"time"

	"syncagent/crdtstore/internal/apply"
	"syncagent/internal/record"
	"syncagent/internal/test/aged"
	"syncagent/internal/test/testkit"
)

// deploysOf returns the blocks of a site that b has deployed once a day, with ten deploys in each.
func (n *testNet) deploysOf(deploys, files int) []record.Parcel {
	writer := n.agedHost("b", time.Duration(deploys)*day)
	site := aged.Site{Prefix: "/site", Deploys: deploys, Files: files, Every: day}
	return writer.Publish(writer.Deploys(site, time.UnixMilli(n.clock.wall)), 10)
}

func TestAge_JoinWantsNoFileThatWasDeletedLongAgo(t *testing.T) {
	t.Parallel()
	const deploys, files = 50, 20
	n, a, _, _ := three(t, 1)
	blocks := n.deploysOf(deploys, files)
	a.takeAll(blocks[:4])
	if wanted := a.Stats().Missing; wanted > deploys+files { // the pages, and the files of the last deploy that has come
		t.Errorf("%d entries are wanted", wanted)
	}
	a.takeAll(blocks[4:])
	eventually(t, "the whole site", func() bool { s := a.Stats(); return s.Entries == files+2 && s.Missing+s.Unready == 0 })
}

// All deploys wait for a page that no host has any more, until the last block brings a newer one.
func TestAge_NoTurnReadsAllDeploys(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const deploys, files = 120, 40
	n, a, _, _ := three(t, 1)
	blocks := n.deploysOf(deploys, files)
	a.stop()
	o := n.options("a")
	o.kv, o.chunks, o.Clock = a.disk, a.disk.chunks, a.clock
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	a.Store = s
	parcels, _, _, err := s.check(s.self, blocks)
	if err != nil {
		t.Fatal(err)
	}
	s.loop.Add(&apply.Ingest{From: s.self, Parcels: parcels})
	for turn := 0; s.loop.Due(); turn++ {
		read := a.rowsRead(func() { err = s.loop.Step() })
		if slots := 2 * deploys * files; err != nil || read > slots {
			t.Fatalf("turn %d reads %d rows, for %d slots: %v", turn, read, slots, err)
		}
	}
	if shown := s.Stats().Entries; shown != files+2 {
		t.Errorf("%d values are shown", shown)
	}
}

// A host that returns gets the blocks of a compaction without their entries.
func TestAge_SlowReturnLosesNoReplacedFile(t *testing.T) {
	t.Parallel()
	n, a, b, c := three(t, 1)
	blocks := n.deploysOf(50, 3)
	expectNoLoss := func(after time.Duration) {
		t.Helper()
		a.elapse(after)
		a.showReady()
		if text := a.alarmText("entry-lost"); text != "" {
			t.Fatal(text)
		}
	}
	for i, p := range blocks {
		a.takeAll([]record.Parcel{{Block: p.Block}})
		if i == 0 { // both answer that they lack the files and pages of these deploys
			a.takeAll(blocks[:1])
			n.clock.advance(1100 * time.Millisecond)
			a.fetch(b)
			a.fetch(c)
		}
		expectNoLoss(1500 * time.Millisecond)
	}
	expectNoLoss(time.Minute)
	c.takeAll(blocks)
	a.fetch(c)
	eventually(t, "the whole site", func() bool { s := a.Stats(); return s.Entries == 5 && s.Missing+s.Unready == 0 })
}
