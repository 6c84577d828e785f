package crdtstore

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"
)

// In badger a scan pays for the deleted rows that it passes. So when more timers are due than a turn takes, each turn must continue
// where the last one stopped, and yet find a timer that is set before that place later.
func TestDeletedTimersAreNotPassedAgain(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var starts []string
	kv := newMemKV()
	kv.onScan = func(prefix, start []byte) {
		mu.Lock()
		defer mu.Unlock()
		if string(prefix) == "t" {
			starts = append(starts, string(start))
		}
	}
	n := newTestNet(t, 1)
	a := n.start("a", kv)
	a.apply(n.openPolicy())
	expiring := func(prefix string, count int, after time.Duration) {
		ops := make([]Op, count)
		for i := range ops {
			ops[i] = Op{Path: fmt.Sprint(prefix, i), Value: []byte("x"), Expires: a.AgentTime().Add(after)}
		}
		if _, err := a.Write(t.Context(), ops); err != nil {
			t.Fatal(err)
		}
	}
	expire := func() {
		n.clock.advance(2 * time.Minute)
		a.loop.Wake()
		eventually(t, "only the lasting value", func() bool { return a.Stats().Entries == 1 })
	}
	expiring("/lasting/", 1, time.Hour)
	expiring("/a/", 1000, time.Minute)
	expiring("/b/", 1000, time.Minute)
	mu.Lock()
	starts = nil
	mu.Unlock()
	expire()
	mu.Lock()
	if len(starts) < 3 || !slices.IsSorted(starts) || len(slices.Compact(slices.Clone(starts))) < len(starts) {
		t.Errorf("scans of timers began at %x", starts)
	}
	mu.Unlock()
	expiring("/c/", 1, time.Minute)
	expire()
}
