package crdtstore

import (
	"testing"
	"time"
)

// announce puts a value that expires after a while.
func (nd *node) announce(op Op, lasts time.Duration) {
	nd.t.Helper()
	op.Expires = nd.AgentTime().Add(lasts)
	if _, err := nd.Write(nd.t.Context(), []Op{op}); err != nil {
		nd.t.Fatal(err)
	}
}

func (m *memKV) committed() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.commitN
}

func TestOnlyRenewalsAreHeldBackFromDurableWatches(t *testing.T) {
	t.Parallel()
	same := Op{Path: "/b", Value: []byte("10.0.0.1")}
	for _, c := range []struct {
		name          string
		first, second time.Duration
		op            Op
		held          bool
	}{
		{"a renewal", time.Minute, 2 * time.Minute, same, true},
		{"a renewal at the last moment", time.Second, time.Minute, same, false},
		{"an earlier expiry", time.Minute, 30 * time.Second, same, false},
		{"another value", time.Minute, 2 * time.Minute, Op{Path: "/b", Value: []byte("10.0.0.2")}, false},
		{"another mode", time.Minute, 2 * time.Minute, Op{Path: "/b", Value: same.Value, Mode: 0o640}, false},
		{"another path", time.Minute, 2 * time.Minute, Op{Path: "/c", Value: same.Value}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			_, a, b, _ := three(t, 1)
			b.announce(same, c.first)
			a.pull(b)
			b.announce(c.op, c.second)
			a.pull(b)
			a.settle()
			last := a.loop.Reported()
			if held := a.loop.Durables.Limit(last) < last; held != c.held {
				t.Errorf("held: %t", held)
			}
		})
	}
}

func TestG12_HeldRenewalsComeWithTheNextSyncOrChange(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	backend := Op{Path: "/p/b", Value: []byte("up")}
	w := a.watchWith(t, WatchOptions{Prefixes: []string{"/p"}, Values: true, Durable: true})
	w.want(EventSynced, "", "")
	b.announce(backend, time.Minute)
	a.pull(b)
	w.want(EventPut, "/p/b", "up")

	b.announce(backend, 2*time.Minute)
	a.pull(b)
	b.put("/elsewhere", "x")
	a.pull(b)
	w.want(EventPut, "/p/b", "up")

	b.announce(backend, 3*time.Minute)
	a.pull(b)
	n.clock.advance(time.Second)
	a.loop.Wake()
	w.want(EventPut, "/p/b", "up")
	cut := n.start("a", a.disk.powerCut(0))
	n.clock.advance(150 * time.Second)
	if cut.get("/p/b") != "up" {
		t.Error("a watcher was told of a renewal that the power cut took")
	}
}

func TestG12_DurableWatchBeginsWithAStateThatSurvivesAPowerCut(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	b.put("/p/b", "up")
	a.pull(b)
	w := a.watchWith(t, WatchOptions{Prefixes: []string{"/p"}, Values: true, Durable: true})
	w.want(EventPut, "/p/b", "up")
	if n.start("a", a.disk.powerCut(0)).get("/p/b") != "up" {
		t.Error("a watcher was told of a value that the power cut took")
	}
}

func TestRenewedValueCostsNothingAtItsEarlierExpiry(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	a.apply(n.openPolicy())
	backend := Op{Path: "/b", Value: []byte("up")}
	a.announce(backend, 10*time.Second)
	a.announce(backend, 30*time.Second)
	before := a.disk.committed()
	n.clock.advance(20 * time.Second)
	a.settle()
	if commits := a.disk.committed() - before; commits != 0 {
		t.Errorf("%d commits", commits)
	}
	n.clock.advance(20 * time.Second)
	a.settle()
	if a.Stats().Entries != 0 {
		t.Error("the value has not expired")
	}
}

func TestStoreAtRestWritesOnlyItsTimeEveryQuarterHour(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	a.apply(n.openPolicy())
	a.put("/p", "v")
	a.settle()
	before := a.disk.committed()
	for range 20 {
		n.clock.advance(time.Minute)
		a.settle()
	}
	if commits := a.disk.committed() - before; commits != 1 {
		t.Errorf("%d commits in 20 minutes", commits)
	}
}
