package p2p

import (
	"errors"
	"testing"
	"time"

	"syncagent/internal/progress"
)

func TestCatchUpWithAMemberBehindARelay(t *testing.T) {
	virtual(t, func(t *testing.T) {
		hs := chain(t, 3)
		asker, far := hs[0], hs[2]
		eventually(t, func() bool { return asker.node.CatchUpWith(t.Context(), far.self) == nil }, "it is found")
		far.put([]byte("1"), "/unannounced") // only a later sync brings it
		asker.put([]byte("2"), "/own")       // so the numbers of blocks are equal
		before := asker.blockCount()
		if err := asker.node.CatchUpWith(t.Context(), far.self); err != nil || asker.blockCount() != before+1 {
			t.Errorf("%d new blocks, want one: %v", asker.blockCount()-before, err)
		}
		far.stop()
		time.Sleep(time.Second)
		if err := asker.node.CatchUpWith(t.Context(), far.self); !errors.Is(err, ErrNotConnected) {
			t.Errorf("with a member that is off: %v", err)
		}
	})
}

func TestClockOfAnAskerBehindARelayIsKnown(t *testing.T) {
	virtual(t, func(t *testing.T) {
		hs := chain(t, 3)
		asker, far := hs[0], hs[2]
		if _, known := far.node.AskerSkew(asker.self); known {
			t.Error("it is known before any question")
		}
		if _, err := asker.node.Follow(t.Context(), far.self, []progress.PathVersion{{Path: "/p"}}, progress.StageNone); err != nil {
			t.Fatal(err)
		}
		if skew, known := far.node.AskerSkew(asker.self); !known || skew > 0 || skew < -100*time.Millisecond {
			t.Errorf("skew %s, known: %t", skew, known)
		}
	})
}
