package crdtstore

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"syncagent/internal/record"
)

func (nd *node) listed(list func(context.Context, func(Copy) error) error) (copies []Copy) {
	nd.t.Helper()
	if err := list(nd.t.Context(), func(c Copy) error { copies = append(copies, c); return nil }); err != nil {
		nd.t.Fatal(err)
	}
	return copies
}

func (nd *node) holding(asker *node, of ...record.Want) []bool {
	nd.t.Helper()
	held, err := nd.Holding(asker.self, asker.AgentTime(), of)
	if err != nil {
		nd.t.Fatal(err)
	}
	return held
}

// handOver erases the withdrawn values that a reader holds.
func (nd *node) handOver(reader *node) {
	nd.t.Helper()
	var confirmed []record.Want
	for _, c := range nd.listed(nd.Withdrawn) {
		if reader.holding(nd, c.Want)[0] {
			confirmed = append(confirmed, c.Want)
		}
	}
	if err := nd.EraseWithdrawn(nd.t.Context(), confirmed); err != nil {
		nd.t.Fatal(err)
	}
}

// pass lets time pass, and waits until the node has judged what fell due.
func (nd *node) pass(n *testNet, d time.Duration) {
	nd.t.Helper()
	n.clock.advance(d)
	nd.settle()
}

const (
	readByB  = "* peer\na /db write\nb /db read"
	readByC  = "* peer\na /db write\nc /db read"
	oldValue = "the replaced password"
	newValue = "the present password"
)

// withdraw returns a network in which b has just lost the right to read a value of a, and c, which lacks it, has gained that right.
func withdraw(t *testing.T) (n *testNet, a, b, c *node) {
	n = newTestNet(t, 1)
	a, b, c = n.start("a", nil), n.start("b", nil), n.start("c", nil)
	a.apply(n.policy(hosts, readByB))
	a.put("/db/password", oldValue)
	a.put("/db/password", newValue)
	b.pull(a)
	moved := n.policy(hosts, readByC)
	b.apply(moved)
	c.apply(moved)
	return n, a, b, c
}

func (nd *node) keepsHidden(want bool) {
	nd.t.Helper()
	if got := nd.disk.has([]byte(newValue)); got != want || (nd.Stats().Withdrawn == 1) != want || nd.tree() != "" {
		nd.t.Fatalf("%s has the value: %v, want %v; it counts %d, and shows %q", nd.name, got, want, nd.Stats().Withdrawn, nd.tree())
	}
}

func TestG1_WithdrawnValueWaitsHiddenForAReader(t *testing.T) {
	t.Parallel()
	n, _, b, c := withdraw(t)
	b.keepsHidden(true)
	if b.disk.has([]byte(oldValue)) {
		t.Error("b keeps the history of what it may no longer read")
	}
	copies := b.listed(b.Withdrawn)
	if len(copies) != 1 || copies[0].Path != "" || !slices.Equal(copies[0].Holders, []record.PublicKey{c.self}) {
		t.Fatalf("withdrawn: %+v", copies)
	}
	if b.holding(c, copies[0].Want)[0] {
		t.Error("b vouches for a value that it is going to erase")
	}
	b.handOver(c)
	b.stop()
	b = n.start("b", b.disk)
	b.keepsHidden(true)
	c.pull(b)
	if got := c.get("/db/password"); got != newValue {
		t.Fatalf("the new reader shows %q", got)
	}
	b.handOver(c)
	b.keepsHidden(false)
}

func TestG7_WithdrawnValueIsErased(t *testing.T) {
	t.Parallel()
	for name, event := range map[string]func(n *testNet, a, b *node) *node{
		"when the host is revoked": func(n *testNet, _, b *node) *node {
			b.apply(n.policy(hosts, readByC, "revoke "+b.self.String()))
			return b
		},
		"when no reader is left": func(n *testNet, _, b *node) *node {
			b.apply(n.policy(hosts, "* peer\na /db write"))
			return b
		},
		"when its author is revoked": func(n *testNet, a, b *node) *node {
			b.apply(n.policy(hosts, readByC, "revoke "+a.self.String()))
			return b
		},
		"seven days later, despite a compaction, a restart and another policy": func(n *testNet, a, b *node) *node {
			a.pull(b)
			n.compactAfter(3*day, a, b)
			b.stop()
			b = n.start("b", b.disk)
			b.apply(n.policy(hosts, readByC, "c /more read"))
			b.pass(n, 4*day-time.Minute)
			b.keepsHidden(true)
			b.pass(n, 2*time.Minute)
			return b
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n, a, b, _ := withdraw(t)
			b = event(n, a, b)
			b.keepsHidden(false)
			if rows := b.rowsOfKind('j'); rows != 0 {
				t.Errorf("%d rows j are left", rows)
			}
		})
	}
}

func TestG7_WithdrawnValueEndsWhenItExpires(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a, b := n.start("a", nil), n.start("b", nil)
	a.apply(n.policy(hosts, readByB))
	if _, err := a.Write(t.Context(), []Op{{Path: "/db/password", Value: []byte(newValue), Expires: a.AgentTime().Add(time.Hour)}}); err != nil {
		t.Fatal(err)
	}
	b.pull(a)
	b.apply(n.policy(hosts, readByC))
	b.keepsHidden(true)
	b.pass(n, time.Hour+time.Second)
	b.keepsHidden(false)
}

func TestWithdrawnValueReturnsWithTheRight(t *testing.T) {
	t.Parallel()
	n, _, b, _ := withdraw(t)
	confirmed := b.listed(b.Withdrawn)[0].Want
	b.pass(n, 6*day)
	b.apply(n.policy(hosts, readByB))
	if err := b.EraseWithdrawn(t.Context(), []record.Want{confirmed}); err != nil { // the confirmation came late
		t.Fatal(err)
	}
	if got := b.get("/db/password"); got != newValue || b.Stats().Withdrawn != 0 {
		t.Fatalf("b shows %q, and counts %d", got, b.Stats().Withdrawn)
	}
	b.apply(n.policy(hosts, readByC))
	b.pass(n, 6*day) // the seven days begin again
	b.keepsHidden(true)
}

func TestHolding(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a, b, c := n.start("a", nil), n.start("b", nil), n.start("c", nil)
	a.apply(n.policy(hosts, readByB))
	want := func(path string, v record.Version) record.Want {
		return record.Want{PathKey: n.id.PathKey(path), Version: v}
	}
	first := want("/db/x", a.put("/db/x", "1"))
	b.pull(a)
	c.pull(a)
	forgotten := want("/db/x", record.Version{HLC: first.Version.HLC - 1})
	unsent := want("/db/x", a.put("/db/x", "2"))
	for nd, held := range map[*node][]bool{a: {true, true, true}, b: {true, true, false}, c: {false, false, false}} {
		if got := nd.holding(a, forgotten, first, unsent); !slices.Equal(got, held) {
			t.Errorf("%s holds %v, want %v", nd.name, got, held)
		}
	}
	again := n.start("a", nil) // the author, with a new disk
	again.pull(c)
	if again.holding(b, first)[0] {
		t.Error("an author vouches for a value of which it has only the block")
	}
	brief, err := a.Write(t.Context(), []Op{{Path: "/db/brief", Value: []byte("v"), Expires: a.AgentTime().Add(time.Minute)}})
	if err != nil {
		t.Fatal(err)
	}
	b.pull(a)
	b.clock.setOffset(2 * time.Minute)
	b.settle()
	if b.holding(a, want("/db/brief", brief))[0] {
		t.Error("a host whose clock is ahead vouches for a value that has expired only there")
	}
}

func TestHoldingNeedsAllChunks(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a, b := n.start("a", nil), n.start("b", nil)
	a.apply(n.openPolicy())
	a.putLarge("/large", largeValue(1, 2*record.ChunkSize))
	large := a.listed(a.Copies)[0].Want
	b.pull(a)
	if b.holding(a, large)[0] {
		t.Error("b vouches for a value without its chunks")
	}
	b.fetchChunks(a)
	eventually(t, "b holds the value", func() bool { return b.holding(a, large)[0] })
}

func TestCopies(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a, b := n.start("a", nil), n.start("b", nil)
	b.apply(n.policy(hosts, "* peer\na / rw\nb /db write\nc /shared read"))
	remove := func(nd *node, path string) {
		if _, err := nd.Write(t.Context(), []Op{{Path: path, Delete: true}}); err != nil {
			t.Fatal(err)
		}
	}
	remove(b, "/db/long-gone")
	n.clock.advance(31 * day)
	b.put("/db/foreign", "v")
	remove(b, "/db/gone")
	a.pull(b)
	a.put("/private", "v")
	a.put("/shared/twice", "1")
	a.put("/shared/twice", "2")
	var got []string
	for _, c := range a.listed(a.Copies) {
		line := fmt.Sprintf("%s live=%v own=%d", c.Path, c.Live, c.Own)
		for _, k := range c.Holders {
			line += " " + a.Policy().Alias(k)
		}
		got = append(got, line)
	}
	slices.Sort(got)
	want := []string{"/db/foreign live=true own=0 b", "/db/gone live=false own=0 b", "/private live=true own=1", "/shared/twice live=true own=2 c"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// BenchmarkCopies is the work of a leave on both hosts, without a wire.
func BenchmarkCopies(b *testing.B) {
	const count = 100_000
	a := benchStore(b, newTestNet(b, 1), count, 1000)
	for b.Loop() {
		var wants []record.Want
		for _, c := range a.listed(a.Copies) {
			wants = append(wants, c.Want)
		}
		if held := a.holding(a, wants...); len(held) != count || slices.Contains(held, false) {
			b.Fatal("not all are held")
		}
	}
	b.ReportMetric(float64(count*b.N)/b.Elapsed().Seconds(), "values/s")
}

// BenchmarkWithdraw is a host that hides its values, lists them and erases them.
func BenchmarkWithdraw(b *testing.B) {
	const count = 30_000
	n := newTestNet(b, 1)
	a := benchStore(b, n, count, 1000)
	for b.Loop() {
		b.StopTimer()
		z := n.startOn("b", nil, b.TempDir())
		z.pull(a)
		b.StartTimer()
		z.apply(n.policy(hosts, "* peer", "a / rw"))
		var wants []record.Want
		for _, c := range z.listed(z.Withdrawn) {
			wants = append(wants, c.Want)
		}
		if err := z.EraseWithdrawn(b.Context(), wants); err != nil || len(wants) != count || z.Stats().Withdrawn != 0 {
			b.Fatal(len(wants), err)
		}
		z.stop()
	}
	b.ReportMetric(float64(count*b.N)/b.Elapsed().Seconds(), "values/s")
}
