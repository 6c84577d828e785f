package crdtstore

import (
	"fmt"
	"io/fs"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
)

// after lets time pass, and gives each node a turn.
func (n *testNet) after(d time.Duration, nodes ...*node) {
	n.clock.advance(d)
	for _, nd := range nodes {
		nd.chunksMaintained()
	}
}

// revoking is the open policy without b, whose key is revoked.
func (n *testNet) revoking(members []string, lines ...string) []byte {
	return n.policy(members, append([]string{"* peer", "* / rw", "revoke " + record.KeyOf(testKey("b")).String()}, lines...)...)
}

// overwrittenLongAgo returns hosts on which b has replaced a value of a, so long ago that it is dropped.
func overwrittenLongAgo(t *testing.T) (n *testNet, a, c *node) {
	t.Helper()
	n, a, b, c := three(t, 1)
	a.putLarge("/p/x", "of a", "/p/y", "stays")
	meet(a, b, c)
	b.put("/p/x", "of b")
	meet(a, b, c)
	n.after(view.Horizon+48*time.Hour, a, c)
	return n, a, c
}

func TestValueThatNoHostHasIsGivenUpAndReportedOnce(t *testing.T) {
	t.Parallel()
	n, a, c := overwrittenLongAgo(t)
	a.apply(n.revoking([]string{"a", "c"}))
	n.after(time.Hour, a)
	if a.Stats().Missing != 1 || a.alarmed("entry-lost") {
		t.Fatalf("c was not asked: %d values are missing, alarm %q", a.Stats().Missing, a.alarmText("entry-lost"))
	}
	meet(a, c)
	n.after(5*time.Second, a, c)
	for _, nd := range []*node{a, c} {
		if _, settled := nd.View(); !settled || nd.Stats().Missing != 0 || !strings.Contains(nd.alarmText("entry-lost"), "/p/x") {
			t.Errorf("%s: settled %t, %d values are missing, alarm %q", nd.name, settled, nd.Stats().Missing, nd.alarmText("entry-lost"))
		}
	}
	a.stop()
	a = n.start("a", a.disk)
	a.pull(c)
	n.after(time.Hour, a)
	if a.Stats().Missing != 0 || a.alarmed("entry-lost") {
		t.Errorf("after a restart %d values are missing, alarm %q", a.Stats().Missing, a.alarmText("entry-lost"))
	}
	c.put("/p/x", "again")
	if c.alarmed("entry-lost") {
		t.Error("the path has a value, and the alarm stays")
	}
}

func TestHostThatIsAloneGivesUp(t *testing.T) {
	t.Parallel()
	n, a, _ := overwrittenLongAgo(t)
	a.apply(n.revoking([]string{"a"}))
	n.after(5*time.Second, a)
	if a.Stats().Missing != 0 || !strings.Contains(a.alarmText("entry-lost"), "/p/x") {
		t.Errorf("%d values are missing, alarm %q", a.Stats().Missing, a.alarmText("entry-lost"))
	}
}

// A value that was given up is still taken from a host that comes back with it. Until it is given up, history says that it is awaited.
func TestValueThatWasGivenUpStillArrives(t *testing.T) {
	t.Parallel()
	n, a, b, c := three(t, 1)
	a.put("/p/x", "value")
	b.take(record.Parcel{Block: a.published()[0].Block})
	awaited := func() bool {
		s, err := b.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		items, err := s.History("/p/x", false)
		if err != nil {
			t.Fatal(err)
		}
		return items[0].Awaited
	}
	b.fetch(c)
	n.after(24*time.Hour, b)
	if b.Stats().Missing != 1 || !awaited() {
		t.Fatal("the author was off for a day, and its value is not waited for")
	}
	n.after(view.Horizon, b)
	if b.Stats().Missing != 0 || awaited() || !b.alarmed("entry-lost") {
		t.Fatal("the value is still waited for after a week")
	}
	b.fetch(a)
	if b.get("/p/x") != "value" || b.alarmed("entry-lost") {
		t.Errorf("b shows %q, alarm %q", b.get("/p/x"), b.alarmText("entry-lost"))
	}
}

// The line carries one chunk while the writer makes one version. With 6 chunks the writer still has the version that was begun when
// its last chunk is asked for; with 14 it has dropped it, unless it was the last one of its half minute.
func TestBusyLargeValueArrivesInBoundedSpace(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for _, c := range []struct {
		chunks int
		paths  []string
	}{{6, []string{"/p/x"}}, {14, []string{"/p/x"}}, {3, []string{"/p/x", "/p/y"}}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			t.Parallel()
			n, a, b, _ := three(t, 1)
			chunks, most := c.chunks*len(c.paths), 0
			for version := 0; b.get("/p/x") == "-"; version++ {
				if version > 4*chunks {
					t.Fatalf("no version has arrived after %d chunks; one has %d", version, chunks)
				}
				var values []string
				for _, path := range c.paths {
					values = append(values, path, cheapValue(version, c.chunks))
				}
				a.putLarge(values...)
				b.pull(a)
				for _, w := range b.ChunkWants(a.self, 1) {
					if err := b.TakeChunk(t.Context(), a.self, w, a.ServeChunk(b.self, w)); err != nil {
						t.Fatal(err)
					}
				}
				n.after(2*time.Second, a, b)
				most = max(most, len(b.disk.chunks.refs()))
			}
			if most > chunks+1 {
				t.Errorf("b held %d chunks; one version has %d", most, chunks)
			}
		})
	}
}

// cheapValue returns a large value that shares no chunk with those of other versions.
func cheapValue(version, chunks int) string {
	value := make([]byte, chunks*record.ChunkSize)
	for i := range chunks {
		copy(value[i*record.ChunkSize:], fmt.Sprint(version, " ", i))
	}
	return string(value)
}

func TestRecallFetchesALargeValueThatWasReplacedBeforeTheHostJoined(t *testing.T) {
	t.Parallel()
	n, a, b, c := three(t, 1)
	a.putLarge("/p/x", cheapValue(1, 2))
	snap, err := a.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	old, _, _ := snap.Shown("/p/x")
	snap.Close()
	a.put("/p/x", "new")
	has := func(nd *node) bool {
		snap, err := nd.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		defer snap.Close()
		item, err := snap.Version("/p/x", old)
		return err == nil && !item.Partial
	}
	for _, nd := range []*node{b, c} {
		nd.pull(a)
		if nd.fetchChunks(a); has(nd) {
			t.Fatal("it came unasked")
		}
		if err := nd.Recall(t.Context(), map[string]record.Version{"/p/x": old, "/p/unknown": {HLC: 1}}); err != nil {
			t.Fatal(err)
		}
		eventually(t, "it is wanted", func() bool { return nd.Stats().Missing == 1 })
	}
	b.fetch(a)
	b.fetchChunks(a)
	n.after(time.Hour, b, c) // c has reached nobody
	for _, nd := range []*node{b, c} {
		eventually(t, "nothing is wanted", func() bool { return nd.Stats().Missing == 0 })
		if has(nd) != (nd == b) || nd.get("/p/x") != "new" || nd.alarmed("entry-lost") {
			t.Errorf("%s has it: %t, shows %q, alarm %q", nd.name, has(nd), nd.get("/p/x"), nd.alarmText("entry-lost"))
		}
	}
}

func TestChunkThatCannotBeStoredRaisesAnAlarm(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	value := cheapValue(1, 4)
	a.putLarge("/p/x", value)
	b.pull(a)
	refuse := func(err error) {
		b.disk.chunks.mu.Lock()
		defer b.disk.chunks.mu.Unlock()
		b.disk.chunks.before = func() error { return err }
	}
	refuse(&fs.PathError{Op: "open", Path: "chunk", Err: syscall.EDQUOT})
	fetched := 0
	for range 25 {
		for _, w := range b.ChunkWants(a.self, 16) {
			fetched++
			if err := b.TakeChunk(t.Context(), a.self, w, a.ServeChunk(b.self, w)); err == nil {
				t.Fatal("the chunk was stored")
			}
		}
		n.after(time.Second, b)
	}
	if fetched > 4+2 || !strings.Contains(b.alarmText("not-stored"), "quota") {
		t.Errorf("%d chunks were fetched for a value of 4, alarm %q", fetched, b.alarmText("not-stored"))
	}
	refuse(nil)
	n.after(10*time.Second, b)
	b.fetchChunks(a)
	if b.get("/p/x") != value || b.alarmed("not-stored") {
		t.Errorf("the disk takes chunks again: b shows %.10q, alarm %q", b.get("/p/x"), b.alarmText("not-stored"))
	}
}

// TestSegmentThatMayNotBeStoredRaisesAnAlarm: the agent would otherwise exit at every large write of another host.
func TestSegmentThatMayNotBeStoredRaisesAnAlarm(t *testing.T) {
	t.Parallel()
	_, a, _, _ := three(t, 1)
	var allowed atomic.Bool
	a.disk.chunks.before = func() error {
		if allowed.Swap(a.alarmed("not-stored")) {
			return nil
		}
		return &fs.PathError{Op: "open", Path: "segment", Err: syscall.EACCES}
	}
	a.putMany("/p", 50)
	if len(a.values()) != 50 || a.alarmed("not-stored") {
		t.Errorf("%d values, alarm %q", len(a.values()), a.alarmText("not-stored"))
	}
}
