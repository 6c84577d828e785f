package crdtstore

import (
	"testing"
	"time"
)

// The value of now renews nothing yet, and the version of the moment has been dropped.
func TestAge_RestoreLeavesABackendThatHasJustRestarted(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.startWithHistory("a", 0)
	register := func() { a.write(Op{Path: "/backend", Value: []byte("1"), Expires: a.AgentTime().Add(3 * time.Minute)}) }
	moment := a.AgentTime().Add(10 * time.Minute)
	for range 40 {
		register()
		n.clock.advance(time.Minute)
	}
	a.deletePath("/backend")
	register()
	for _, when := range []string{"before", "after"} {
		var then Item
		snap := a.snapshot()
		err := snap.Changed("/", moment, func(i Item) error { then = i; return nil })
		snap.Close()
		if err != nil || then.Renewed.IsZero() {
			t.Errorf("%s a compaction: %+v, %v", when, then, err)
		}
		a.caughtUpNow()
		a.compact()
	}
}
