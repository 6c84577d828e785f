package crdtstore

import (
	"context"
	"fmt"
	"testing"
	"time"

	"syncagent/internal/record"
)

// TestRefusalIsABackOff: the only host that has an entry is behind with the policy by which another may read it, and says
// no, however often it is asked. A minute after the last time at most it is asked again.
func TestRefusalIsABackOff(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a, b := n.start("a", nil), n.start("b", nil)
	before := n.policy(hosts, "* peer", "a /p rw")
	a.apply(before)
	b.apply(before)
	a.put("/p", "v")
	b.pull(a)
	after := n.policy(hosts, "* peer", "a /p rw", "b /p read")
	b.apply(after)
	ask := func(want int, status record.AnswerStatus) {
		t.Helper()
		wants := b.Wants(a.self, 10)
		if len(wants) != want {
			t.Fatalf("a is asked for %d entries, want %d", len(wants), want)
		}
		answers := a.Serve(b.self, wants)
		for _, answer := range answers {
			if answer.Status != status {
				t.Fatalf("a answers %d, want %d", answer.Status, status)
			}
		}
		if err := b.Answered(context.Background(), a.self, wants, answers); err != nil {
			t.Fatal(err)
		}
	}
	ask(1, record.Denied)
	for range 20 {
		ask(0, record.Denied)
		n.clock.advance(time.Minute)
		ask(1, record.Denied)
	}
	a.apply(after)
	n.clock.advance(time.Minute)
	ask(1, record.Here)
	if got := b.get("/p"); got != "v" {
		t.Errorf("b shows %q", got)
	}
}

// TestWantsAreAskedInOrder: entries are asked for write by write, in the order in which these came, and those of a write
// that comes by itself just now only when it stops to.
func TestWantsAreAskedInOrder(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a, b := n.start("a", nil), n.start("b", nil)
	a.apply(n.openPolicy())
	b.apply(n.openPolicy())
	const writes, slots = 20, 5
	order := map[record.ID]int{} // of the writes
	for i := range writes {
		var ops []Op
		for j := range slots {
			ops = append(ops, Op{Path: fmt.Sprintf("/%d/%d", j, i), Value: []byte("v")})
		}
		v, err := a.Write(t.Context(), ops)
		if err != nil {
			t.Fatal(err)
		}
		order[v.Write] = i
	}
	var entries [][]byte // of the first write
	if err := a.Missing(t.Context(), nil, b.self, func(p record.Parcel) error {
		if entries == nil {
			entries = p.Entries
		}
		_, err := b.Ingest(t.Context(), a.self, []record.Parcel{{Block: p.Block}})
		return err
	}); err != nil {
		t.Fatal(err)
	}
	got, err := b.Ingest(t.Context(), a.self, []record.Parcel{{Entries: entries[:2]}})
	if err != nil || got.Entries != 2 {
		t.Fatalf("%d entries were taken, want 2: %v", got.Entries, err)
	}
	for i := slots; i < writes*slots; {
		wants := b.Wants(a.self, 3)
		if len(wants) == 0 {
			t.Fatalf("only %d entries are asked for", i-slots)
		}
		for _, w := range wants {
			if order[w.Version.Write] != i/slots {
				t.Fatalf("entry %d is one of write %d", i, order[w.Version.Write])
			}
			i++
		}
	}
	if wants := b.Wants(a.self, writes*slots); len(wants) > 0 {
		t.Errorf("%d entries are asked for that are on their way", len(wants))
	}
	n.clock.advance(time.Second)
	if wants := b.Wants(a.self, writes*slots); len(wants) != 3 || order[wants[0].Version.Write] != 0 {
		t.Errorf("%d entries are asked for in the end, want the last 3 of the first write", len(wants))
	}
}
