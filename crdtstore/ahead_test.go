package crdtstore

import (
	"context"
	"errors"
	"testing"
	"time"

	"syncagent/internal/record"
)

// aheadOf is how far a version of a host is dated ahead of the clock of the others.
func aheadOf(n *testNet, ms int64) time.Duration {
	n.clock.mu.Lock()
	defer n.clock.mu.Unlock()
	return time.Duration(ms-n.clock.wall) * time.Millisecond
}

// TestClockThatWasAheadIsForgotten holds that a clock which ran ahead while nothing was written leaves no trace, whether the
// agent went on or was started in between.
func TestClockThatWasAheadIsForgotten(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	a.put("/p/x", "before")
	for _, restart := range []bool{false, true} {
		a.clock.setOffset(24 * time.Hour)
		if ahead := aheadOf(n, a.AgentTime().UnixMilli()); ahead < 23*time.Hour {
			t.Fatalf("agent time is %s ahead", ahead)
		}
		if restart {
			disk := a.disk
			a.stop()
			n.offset = 24 * time.Hour
			n.start("a", disk).stop()
			n.offset = 0
			a = n.start("a", disk)
		}
		a.clock.setOffset(0)
		if v := a.put("/p/x", "after"); aheadOf(n, v.HLC.Milli()) > time.Minute {
			t.Errorf("restart %v: the put is dated %s ahead", restart, aheadOf(n, v.HLC.Milli()))
		}
		b.pull(a)
		if b.get("/p/x") != "after" {
			t.Errorf("restart %v: b shows %q", restart, b.get("/p/x"))
		}
	}
}

// TestPutThatOthersWouldNotShowIsRefused holds that a host which wrote with a clock that was ahead says so at each further
// write, until its time is set back, or all that it wrote then is due.
func TestPutThatOthersWouldNotShowIsRefused(t *testing.T) {
	t.Parallel()
	for _, reset := range []bool{true, false} {
		n, a, b, _ := three(t, 1)
		a.clock.setOffset(24 * time.Hour)
		a.put("/p/x", "ahead")
		a.clock.setOffset(0)
		_, err := a.Write(context.Background(), []Op{{Path: "/p/y", Value: []byte("new")}})
		if ahead, fault := a.ClockAhead(); !errors.Is(err, ErrClock) || ahead < 23*time.Hour || fault == "" {
			t.Errorf("%s ahead, %q: a put gives %v", ahead, fault, err)
		}
		if got := a.get("/p/y"); got != "-" {
			t.Errorf("the refused put is shown: %q", got)
		}
		if reset {
			if _, err := a.ResetClock(context.Background()); err != nil {
				t.Fatal(err)
			}
		} else {
			n.clock.advance(25 * time.Hour)
		}
		a.put("/p/y", "new")
		b.pull(a)
		if b.get("/p/y") != "new" {
			t.Errorf("reset %v: b shows %q", reset, b.get("/p/y"))
		}
		if ahead, fault := a.ClockAhead(); ahead != 0 || fault != "" {
			t.Errorf("reset %v: %s ahead, %q", reset, ahead, fault)
		}
		a.stop()
		b.stop()
	}
}

// TestClockThatIsBehindHoldsUpNobody holds that a host without a clock of its own writes with the time that it knows of
// others, and shows what they wrote as soon as the clock is set.
func TestClockThatIsBehindHoldsUpNobody(t *testing.T) {
	t.Parallel()
	n, a, b, c := three(t, 1)
	b.put("/p/x", "by b")
	a.pull(b)
	disk := a.disk
	a.stop()
	n.offset = -30 * 24 * time.Hour
	a = n.start("a", disk)
	a.put("/p/x", "by a")
	b.pull(a)
	if b.get("/p/x") != "by a" {
		t.Errorf("b shows %q", b.get("/p/x"))
	}
	n.clock.advance(24 * time.Hour)
	b.put("/p/x", "by b, later")
	c.stop()
	c = n.start("c", nil) // a new host, with nothing to tell the time by
	c.pull(b)
	if got := c.get("/p/x"); got != "-" {
		t.Errorf("before its time the new host shows %q", got)
	}
	c.clock.setOffset(0)
	eventually(t, "it is shown", func() bool {
		c.ClockAhead()
		return c.get("/p/x") == "by b, later"
	})
}

// TestWhatExpiredByAWrongClockComesBack holds that a value with a time to live, small or large, is here again once the clock is
// right, and that a host which was told of its end too early asks on.
func TestWhatExpiredByAWrongClockComesBack(t *testing.T) {
	t.Parallel()
	n, a, b, c := three(t, 1)
	large := largeValue(1, 2*record.ChunkSize)
	u := a.upload("/p/large", large)
	until := time.UnixMilli(n.clock.wall).Add(time.Hour)
	if _, err := a.Write(context.Background(), []Op{{Path: "/p/small", Value: []byte("v"), Expires: until}, {Path: "/p/large", Upload: u, Expires: until}}); err != nil {
		t.Fatal(err)
	}
	u.Close()
	b.pull(a)
	b.fetchChunks(a)
	want := a.tree()
	b.clock.setOffset(24 * time.Hour)
	b.pull(a)
	if b.get("/p/small") != "-" {
		b.ClockAhead()
		eventually(t, "the end of the small value and all chunks", func() bool { return b.get("/p/small") == "-" && b.chunkCount(0) == 0 })
	}
	c.pull(b)
	if got := c.tree(); got != "" {
		t.Errorf("c was given stubs and shows %.40q", got)
	}
	b.clock.setOffset(0)
	for _, x := range []*node{b, c} {
		x.put("/p/"+x.name, "a turn")
		x.settle()
		n.clock.advance(2 * time.Second) // after a refusal
		x.pull(a)
		x.fetchChunks(a)
		if x.get("/p/small") != "v" || x.get("/p/large") != large {
			t.Errorf("%s shows %.80q, want %.80q", x.name, x.tree(), want)
		}
		if x.Stats().Missing != 0 || x.alarmed("corrupt") {
			t.Errorf("%s lacks %d, alarm %q", x.name, x.Stats().Missing, x.alarmText("corrupt"))
		}
	}
}

// An agent asks for the clock every few seconds. That must not keep the apply loop from what it does when it has been idle for a while.
func TestIdleStoreSyncsWhileItsClockIsAskedFor(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	b.put("/p", "1")
	a.pull(b)
	if got := n.start("a", a.disk.powerCut(0)).get("/p"); got != "-" {
		t.Fatalf("a has synced %q already: this shows nothing", got)
	}
	n.clock.advance(time.Second)
	eventually(t, "a sync of what came from others", func() bool {
		a.ClockAhead()
		a.disk.mu.Lock()
		defer a.disk.mu.Unlock()
		return len(a.disk.commits) == 0
	})
}
