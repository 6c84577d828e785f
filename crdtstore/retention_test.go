package crdtstore

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"syncagent/internal/record"
)

// SECURITY.md: the thief cannot push the last good version out of the history, even by backdating.
func TestHuntBackdatedWriteLeavesTheGoodVersion(t *testing.T) {
	n, a, b, c := three(t, 1)
	good := a.put("/certs/key", "good")
	meet(a, b, c)
	n.clock.advance(30 * 24 * time.Hour)
	e := &record.Entry{Kind: record.KindPut, Path: "/certs/key", Value: []byte("bad")}
	a.takeBlock(c.self, record.Parcel{Block: n.signedBy("c", 7, good.HLC+1, record.Slot{Entry: e.ID(), Tags: n.id.Tags(e.Path)}), Entries: [][]byte{e.Encode()}})
	b.pull(a)
	p := n.policy([]string{"a", "b"}, "group @hosts a b", "@hosts peer", "@hosts / rw", "revoke "+c.self.String())
	a.apply(p)
	b.apply(p)
	meet(a, b)
	if a.get("/certs/key") != "good" || b.get("/certs/key") != "good" {
		t.Errorf("after the revocation a shows %q and b %q", a.get("/certs/key"), b.get("/certs/key"))
	}
}

// without returns a policy that revokes c.
func (n *testNet) without(c *node, lines ...string) []byte {
	return n.policy([]string{"a", "b"}, append([]string{"group @hosts a b", "@hosts peer", "@hosts / rw", "revoke " + c.self.String()}, lines...)...)
}

// TestHistoryCountsFromWhenAVersionWasShown, whatever the dates of newer writes, also over a restart, and then it ends.
func TestHistoryCountsFromWhenAVersionWasShown(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		dates []time.Duration // of the newer writes after the good one, in the order of their arrival on day 30
		after time.Duration
		want  string
	}{
		{"late", []time.Duration{day}, 6 * day, "good"},
		{"one in time, then a backdated one below it", []time.Duration{30 * day, time.Millisecond}, 6 * day, "good"},
		{"the history ends", []time.Duration{day}, 8 * day, "-"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			n, a, _, thief := three(t, 1)
			good := a.put("/key", "good")
			n.clock.advance(30 * day)
			for i, date := range c.dates {
				e := &record.Entry{Kind: record.KindPut, Path: "/key", Value: fmt.Append(nil, "bad", i)}
				hlc := record.HLCFromMilli(good.HLC.Milli() + date.Milliseconds())
				block := n.signedBy("c", uint64(7+i), hlc, record.Slot{Entry: e.ID(), Tags: n.id.Tags(e.Path)})
				a.takeBlock(thief.self, record.Parcel{Block: block, Entries: [][]byte{e.Encode()}})
			}
			a.stop()
			n.clock.advance(c.after)
			a = n.start("a", a.disk)
			a.forgetsOld()
			if rows := a.rowsOfKind('r'); c.want == "-" && rows != 0 {
				t.Errorf("%d rows r are left", rows)
			}
			a.apply(n.without(thief))
			if got := a.get("/key"); got != c.want {
				t.Errorf("after the revocation the path shows %s, want %s", got, c.want)
			}
		})
	}
}

// rowsOfKind counts rows.
func (nd *node) rowsOfKind(kind byte) (rows int) {
	v := nd.kv.View()
	defer v.Close()
	if err := v.Scan([]byte{kind}, nil, false, func(_, _ []byte) (bool, error) { rows++; return true, nil }); err != nil {
		nd.t.Fatal(err)
	}
	return rows
}

// startWithHistory starts a host that keeps replaced values for so long.
func (n *testNet) startWithHistory(name string, history time.Duration) *node {
	o, disk := n.options(name), newMemKV()
	o.kv, o.chunks, o.History = disk, disk.chunks, history
	nd := n.run(name, o)
	nd.apply(n.openPolicy())
	return nd
}

// compactAfter lets time pass, and then the hosts compact one after the other. Each meets the others before.
func (n *testNet) compactAfter(d time.Duration, nodes ...*node) {
	n.clock.advance(d)
	for _, nd := range nodes {
		meet(nodes...)
		nd.forgetsOld()
		nd.caughtUpNow()
		nd.compact()
	}
}

// TestDeleteOutlivesWhatItHides on a host with a longer history than that of the host which forgets the delete. In the end both go.
func TestDeleteOutlivesWhatItHides(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a, b := n.startWithHistory("a", 0), n.startWithHistory("b", 365*day)
	a.put("/key", "former admin")
	if _, err := a.Write(t.Context(), []Op{{Path: "/key", Delete: true}}); err != nil {
		t.Fatal(err)
	}
	meet(a, b)
	for _, days := range []int{10, 90, 8, 100, 200, 1} {
		n.compactAfter(time.Duration(days)*day, a, b)
		if _, settled := b.View(); b.get("/key") != "-" || !settled || b.alarmed("value-orphaned") {
			t.Fatalf("after %d more days b shows %s; settled %v, alarms %v", days, b.get("/key"), settled, b.alarms)
		}
	}
	if left := b.rowsOfKind('s'); left != 0 {
		t.Errorf("%d slots are left on b", left)
	}
}

// TestOrphanEndsWithItsHistory: b misses a delete, which is forgotten. It reports the value for a week, and then shows no older one.
func TestOrphanEndsWithItsHistory(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a, b := n.startWithHistory("a", 0), n.startWithHistory("b", 365*day)
	a.put("/key", "first")
	a.put("/key", "second")
	meet(a, b)
	if _, err := a.Write(t.Context(), []Op{{Path: "/key", Delete: true}}); err != nil {
		t.Fatal(err)
	}
	n.compactAfter(10*day, a)
	n.compactAfter(90*day, a)
	n.compactAfter(0, a, b)
	if b.get("/key") != "second" || !strings.Contains(b.alarmText("value-orphaned"), "/key") {
		t.Errorf("b shows %s, with the alarms %v", b.get("/key"), b.alarms)
	}
	n.compactAfter(8*day, a, b)
	if _, settled := b.View(); b.get("/key") != "-" || !settled || b.alarmed("value-orphaned") {
		t.Errorf("a week later b shows %s; settled %v, alarms %v", b.get("/key"), settled, b.alarms)
	}
}

// TestFallbackStaysThoughItsMakerDroppedIt: only the longer history of b has the version to which a revocation leads back.
func TestFallbackStaysThoughItsMakerDroppedIt(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a, b, c := n.startWithHistory("a", 0), n.startWithHistory("b", 365*day), n.startWithHistory("c", 0)
	a.put("/key", "good")
	meet(a, b, c)
	c.put("/key", "bad")
	meet(a, b, c)
	n.compactAfter(10*day, a, b)
	b.apply(n.without(c))
	n.compactAfter(30*day, a, b)
	if b.get("/key") != "good" || !b.alarmed("value-orphaned") {
		t.Errorf("b shows %s, with the alarms %v", b.get("/key"), b.alarms)
	}
	b.put("/key", "good")
	n.compactAfter(0, a, b)
	if a.get("/key") != "good" || b.alarmed("value-orphaned") {
		t.Errorf("after it was written again a shows %s, and b has the alarms %v", a.get("/key"), b.alarms)
	}
}

// TestNoCompactionWhileTheClockIsInDoubt, whatever causes the doubt.
func TestNoCompactionWhileTheClockIsInDoubt(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, doubt, refusal string
		jump                 time.Duration
	}{
		{name: "a peer has another time", doubt: "far from the only peer"},
		{name: "writes are refused", refusal: "far from most peers"},
		{name: "it jumped since the last sync", jump: 365 * day},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			n, nodes := overwritten(t, "a")
			nodes[0].stop()
			o := n.options("a")
			o.kv, o.chunks, o.ClockDoubt = nodes[0].disk, nodes[0].disk.chunks, func() string { return c.doubt }
			a := n.run("a", o)
			a.caughtUpNow()
			a.RefuseWrites(c.refusal)
			a.clock.setOffset(c.jump)
			before := a.Stats().Blocks
			if _, err := a.Compact(t.Context()); !errors.Is(err, ErrHistoryStays) || a.Stats().Blocks != before {
				t.Errorf("%v; %d blocks of %d are left", err, a.Stats().Blocks, before)
			}
		})
	}
}
