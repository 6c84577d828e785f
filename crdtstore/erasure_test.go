package crdtstore

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/crdtstore/internal/apply"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
)

// leaked marks the values that these tests erase.
const leaked = "leaked-password-0815"

// leakedSizes has a size of value for each place in which a store keeps one.
var leakedSizes = map[string]int{"row": 0, "segment": 100 << 10, "chunks": 300 << 10}

// leak writes a marked value of about this size, together with some other operations.
func (nd *node) leak(path string, size int, expires time.Time, others ...Op) record.Version {
	nd.t.Helper()
	u := nd.upload(path, leaked+largeValue(1, size))
	defer u.Close()
	v, err := nd.Write(nd.t.Context(), append([]Op{{Path: path, Upload: u, Expires: expires}}, others...))
	if err != nil {
		nd.t.Fatal(err)
	}
	return v
}

func (nd *node) remove(path string) record.Version {
	nd.t.Helper()
	v, err := nd.Write(nd.t.Context(), []Op{{Path: path, Delete: true}})
	if err != nil {
		nd.t.Fatal(err)
	}
	return v
}

// hasLeak searches all that a node has stored for the mark.
func (nd *node) hasLeak() bool {
	nd.t.Helper()
	if nd.disk != nil {
		return nd.disk.has([]byte(leaked))
	}
	return inFiles(nd.t, nd.dir, leaked)
}

func mustHaveLeak(nodes ...*node) {
	for _, nd := range nodes {
		nd.t.Helper()
		if !nd.hasLeak() {
			nd.t.Fatalf("%s does not have the value", nd.name)
		}
	}
}

// look calls fn with a snapshot.
func (nd *node) look(fn func(*Snapshot)) {
	nd.t.Helper()
	n, err := nd.Snapshot()
	if err != nil {
		nd.t.Fatal(err)
	}
	defer n.Close()
	fn(n)
}

func (nd *node) planErasure(path string, recursive bool) (plans []erasure.PathPlan, err error) {
	nd.look(func(n *Snapshot) { plans, err = n.PlanErasure(nd.t.Context(), path, recursive) })
	return plans, err
}

// erase does what the command does, and returns the items to confirm.
func (n *testNet) erase(nd *node, path string, recursive bool) (items []erasure.Item) {
	n.t.Helper()
	plans, err := nd.planErasure(path, recursive)
	if err != nil {
		n.t.Fatal(err)
	}
	var unsigned []erasure.Item
	for _, p := range plans {
		items, unsigned = append(items, p.Items...), append(unsigned, p.New...)
	}
	for _, w := range erasure.Sign(n.id, n.admin, record.NewHLC(nd.AgentTime()), unsigned) {
		if err := nd.PublishOrder(n.t.Context(), w); err != nil {
			n.t.Fatal(err)
		}
	}
	return items
}

func (n *testNet) floor(path string, v record.Version) erasure.Item {
	return erasure.Item{Path: n.id.PathKey(path), Version: v, Kind: erasure.Below}
}

func (n *testNet) order(signer ed25519.PrivateKey, items ...erasure.Item) *record.Write {
	return erasure.Sign(n.id, signer, record.HLCFromMilli(n.clock.wall), items)[0]
}

// carry gives a node a write alone, in a chain of its own of c.
func (n *testNet) carry(nd *node, w *record.Write) (incarnation uint64) {
	n.t.Helper()
	incarnation = n.rand.Uint64() >> 40
	block := n.forge(testKey("c"), incarnation, 1, record.Digest{}, 2, []record.Digest{n.genesisDigest()}, w)
	nd.takeBlock(record.KeyOf(testKey("c")), record.Parcel{Block: block})
	return incarnation
}

// obstacles has a node do all that it can, without the waits of its own goroutines, and returns why it does not confirm.
func (nd *node) obstacles(items ...erasure.Item) string {
	nd.t.Helper()
	ctx := nd.t.Context()
	var reasons []string
	eventually(nd.t, nd.name+" ends its work", func() bool {
		err := nd.eraseRound(ctx, func(do func(*apply.Turn) error) error { return nd.loop.RunTask(ctx, do) })
		if _, due := nd.loop.RewriteDue(); due && err == nil && nd.disk != nil {
			_, err = nd.purge(ctx)
		}
		obstacles, _, failed := nd.Erasing(items, nil)
		if err := errors.Join(err, failed); err != nil {
			nd.t.Fatal(err)
		}
		reasons = nil
		for _, o := range obstacles {
			reasons = append(reasons, string(o.Reason))
		}
		return !slices.Contains(reasons, string(erasure.Working))
	})
	return strings.Join(reasons, " ")
}

// mustConfirm requires that nodes confirm the items, have no marked byte, wait for nothing and raise no alarm.
func mustConfirm(items []erasure.Item, nodes ...*node) {
	for _, nd := range nodes {
		nd.t.Helper()
		if reasons := nd.obstacles(items...); reasons != "" {
			nd.t.Fatalf("%s does not confirm: %s", nd.name, reasons)
		}
		if nd.hasLeak() {
			nd.t.Fatalf("%s confirms, and still has the value", nd.name)
		}
		nd.chunksMaintained()
		nd.mu.Lock()
		alarms := fmt.Sprint(nd.alarms)
		nd.mu.Unlock()
		if st := nd.Stats(); st.Missing > 0 || st.Unready > 0 || alarms != "map[]" {
			nd.t.Fatalf("%s misses %d values, waits with %d writes, and has the alarms %s", nd.name, st.Missing, st.Unready, alarms)
		}
	}
}

func (nd *node) mustGet(path, want string) {
	nd.t.Helper()
	if got := nd.get(path); got != want {
		nd.t.Fatalf("%s shows %.30q at %s, want %.30q", nd.name, got, path, want)
	}
}

func TestG16_ErasureLeavesNoByteInTheFilesAndChangesNoView(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a, b := n.startOn("a", nil, t.TempDir()), n.startOn("b", nil, t.TempDir())
	a.apply(n.openPolicy())
	for place, size := range leakedSizes {
		a.leak("/s/"+place, size, time.Time{}, Op{Path: "/beside/" + place, Value: []byte("stays")})
		a.leak("/s/ttl-"+place, size, a.AgentTime().Add(time.Hour))
	}
	a.leak("/.syncagent-rollout/files/s/row", 0, time.Time{})
	a.put("/other", "history")
	b.pull(a)
	b.fetchChunks(a)
	a.put("/other", "present")
	a.put("/s/row", "rotated")
	a.remove("/s/segment")
	a.remove("/.syncagent-rollout/files/s/row")
	b.remove("/s/chunks")
	n.clock.advance(2 * time.Hour)
	meet(a, b)
	mustHaveLeak(a, b)
	tree, stats := a.tree(), a.Stats()

	items := n.erase(a, "/s", true)
	b.pull(a)
	mustConfirm(items, a, b)
	for _, nd := range []*node{a, b} {
		if st := nd.Stats(); nd.tree() != tree || st.ViewDigest != stats.ViewDigest || st.Withheld != 0 {
			t.Errorf("%s shows %s, and not %s; %d withheld", nd.name, nd.tree(), tree, st.Withheld)
		}
		nd.look(func(n *Snapshot) {
			erased, _ := n.History("/s/row", true)
			if len(erased) != 2 || erased[0].Erased || !erased[1].Erased || erased[1].Author != a.self || erased[1].Size != -1 {
				t.Errorf("%s has the history %+v", nd.name, erased)
			}
			if other, _ := n.History("/other", true); len(other) != 2 || string(other[1].Value) != "history" {
				t.Errorf("%s has lost the history of another path: %+v", nd.name, other)
			}
		})
	}
}

func TestG16_ErasureReachesHostsThatDoNotShowTheValue(t *testing.T) {
	t.Parallel()
	for place, size := range leakedSizes {
		for _, how := range []string{"write-only author", "withdrawn", "revoked author", "expired below a revoked version"} {
			t.Run(place+"/"+how, func(t *testing.T) {
				t.Parallel()
				n, a, b, c := three(t, 1)
				narrow := n.policy(hosts, "group @hosts a b c", "@hosts peer", "a / rw", "b / write")
				switch how {
				case "write-only author":
					a.apply(narrow)
					b.apply(narrow)
					b.leak("/x", size, time.Time{})
					a.pull(b)
					a.remove("/x")
				case "withdrawn":
					a.leak("/x", size, time.Time{})
					b.pull(a)
					b.fetchChunks(a)
					b.apply(narrow)
					a.remove("/x")
				case "revoked author":
					a.put("/x", "good")
					c.pull(a)
					c.leak("/x", size, time.Time{})
					b.pull(c)
					b.fetchChunks(c)
					a.pull(c)
					a.apply(n.without(c))
				default:
					b.leak("/x", size, b.AgentTime().Add(time.Hour))
					c.pull(b)
					c.put("/x", "stolen")
					meet(a, b, c)
					a.apply(n.without(c))
					a.fetch(b)
					n.clock.advance(2 * time.Hour)
					a.forgetsOld()
				}
				mustHaveLeak(b)
				shown := a.get("/x")
				items := n.erase(a, "/x", false)
				b.pull(a)
				mustConfirm(items, a, b)
				a.mustGet("/x", shown)
				if st := b.Stats(); st.Withdrawn != 0 {
					t.Errorf("%d withdrawn", st.Withdrawn)
				}
			})
		}
	}
}

// mirrors stands for the mirrors of a host.
type mirrors struct {
	use    atomic.Pointer[record.Version]
	silent atomic.Bool
	asked  atomic.Pointer[func()] // called at the next question
}

func (m *mirrors) inUse(context.Context, []record.Tag) (used []record.Version, complete bool) {
	if fn := m.asked.Swap(nil); fn != nil {
		(*fn)()
	} else if v := m.use.Load(); v != nil {
		used = append(used, *v)
	}
	return used, !m.silent.Load()
}

func (n *testNet) startWithMirrors(name string, disk *memKV, m *mirrors) *node {
	o := n.options(name)
	o.kv, o.chunks, o.InUse = disk, disk.chunks, m.inUse
	return n.run(name, o)
}

func TestG16_SparedVersionIsOnlyForItsMirror(t *testing.T) {
	t.Parallel()
	for place, size := range leakedSizes {
		t.Run(place, func(t *testing.T) {
			t.Parallel()
			n, a, b, c := three(t, 1)
			v := a.leak("/x", size, time.Time{})
			a.put("/x", "rotated")
			var chunks []record.ID
			var want record.Want
			a.look(func(n *Snapshot) {
				item, _ := n.Version("/x", v)
				chunks, want = item.Chunks, record.Want{PathKey: a.network.PathKey("/x"), Version: v, Entry: item.Entry}
			})
			m := &mirrors{}
			m.use.Store(&v)
			a.stop()
			a = n.startWithMirrors("a", a.disk, m)
			items := n.erase(a, "/x", false)
			n.compactAfter(30*day, a, c)
			a.stop()
			a = n.startWithMirrors("a", a.disk, m)
			if got := a.obstacles(items...); got != "mirror" {
				t.Fatalf("obstacles: %q", got)
			}
			a.look(func(n *Snapshot) {
				item, err := n.VersionForFiles("/x", v)
				if value, _ := a.content(&item); err != nil || !strings.HasPrefix(value, leaked) {
					t.Errorf("the mirror does not get its version: %v", err)
				}
				_, err = n.Version("/x", v)
				if history, _ := n.History("/x", true); !errors.Is(err, ErrNotFound) || !history[1].Erased || history[1].Value != nil {
					t.Errorf("others get the version: %v, %+v", err, history)
				}
			})
			if got := a.Serve(b.self, []record.Want{want}); got[0].Status != record.NotHere {
				t.Error("the entry is served")
			}
			for _, id := range chunks {
				if got := a.ServeChunk(b.self, record.ChunkWant{PathKey: want.PathKey, Version: v, Chunk: id}); got.Status != record.NotHere {
					t.Error("a chunk is served")
				}
			}
			if bytes.Contains(backupOf(t, a, "a"), []byte(leaked)) {
				t.Error("the backup has the value")
			}
			m.use.Store(nil)
			mustConfirm(items, a, c)
		})
	}
}

func TestSilentMirrorKeepsWhatTheAgentNamedLast(t *testing.T) {
	t.Parallel()
	n, m := newTestNet(t, 1), &mirrors{}
	m.silent.Store(true)
	a := n.startWithMirrors("a", newMemKV(), m)
	a.apply(n.openPolicy())
	a.put("/x", "unused")
	a.Keep(map[record.Version]string{a.leak("/x", 0, time.Time{}): "/x"}, nil)
	a.remove("/x")
	items := n.erase(a, "/x", false)
	if got := a.obstacles(items...); got != "mirror" || !a.hasLeak() || a.disk.has([]byte("unused")) {
		t.Fatalf("obstacles: %q, or other values are kept", got)
	}
	m.silent.Store(false)
	mustConfirm(items, a)
}

// The mirrors say that they need nothing. Before that answer is used, one takes the present value, and that is replaced and erased.
func TestAnswerOfMirrorsFreesOnlyWhatWasErasedBefore(t *testing.T) {
	t.Parallel()
	n, m := newTestNet(t, 1), &mirrors{}
	a := n.startWithMirrors("a", newMemKV(), m)
	a.apply(n.openPolicy())
	a.put("/x", "first")
	v := a.leak("/x", 0, time.Time{})
	second := make(chan []erasure.Item)
	meanwhile := func() {
		m.use.Store(&v)
		a.remove("/x")
		second <- n.erase(a, "/x", false)
	}
	m.asked.Store(&meanwhile)
	n.carry(a, n.order(n.admin, n.floor("/x", v)))
	items := <-second
	eventually(t, "the first value goes", func() bool { return !a.disk.has([]byte("first")) })
	if got := a.obstacles(items...); got != "mirror" || !a.hasLeak() {
		t.Errorf("obstacles: %q", got)
	}
}

func TestG16_HostWithTheOrderNeitherSendsNorTakes(t *testing.T) {
	t.Parallel()
	for place, size := range leakedSizes {
		for _, end := range []string{"deleted", "expired"} {
			t.Run(place+"/"+end, func(t *testing.T) {
				t.Parallel()
				n, a, b, c := three(t, 1)
				var expires time.Time
				if end == "expired" {
					expires = a.AgentTime().Add(time.Hour)
				}
				item := n.floor("/x", a.leak("/x", size, expires, Op{Path: "/beside", Value: []byte("stays")}))
				item.Kind = erasure.Expired // a's clock is behind, so it has the value
				c.clock.setOffset(2 * time.Hour)
				if end == "deleted" {
					item = n.floor("/x", a.remove("/x"))
				}
				order := n.order(n.admin, item)
				n.carry(c, order)
				mustConfirm([]erasure.Item{item}, c)
				requests, _ := c.loop.RewriteDue()
				c.pull(a)
				c.fetchChunks(a)
				if now, _ := c.loop.RewriteDue(); c.hasLeak() || now != requests {
					t.Fatal("the value was taken from a host without the order")
				}
				mustConfirm([]erasure.Item{item}, c)
				c.mustGet("/beside", "stays")

				m := &mirrors{}
				m.silent.Store(true)
				a.stop()
				a = n.startWithMirrors("a", a.disk, m)
				a.Keep(nil, map[string][]time.Time{"/": {a.AgentTime()}})
				n.carry(a, order)
				b.pull(a)
				b.fetchChunks(a)
				err := a.Ancestors(t.Context(), a.Heads(), b.self, func(p record.Parcel) error {
					if bytes.Contains(bytes.Join(p.Entries, nil), []byte(leaked)) {
						t.Error("the value goes with its block")
					}
					return nil
				})
				if err != nil || !a.hasLeak() || b.hasLeak() || a.obstacles(item) == "" {
					t.Fatalf("the value was sent, or the sender confirms: %v", err)
				}
			})
		}
	}
}

// The stub of a value of 32 bytes looks like an entry.
func TestStubOfAnExpiredFloorIsSentAsItIs(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	v := a.leak("/x", 32-len(leaked), a.AgentTime().Add(time.Hour))
	n.clock.advance(2 * time.Hour)
	items := n.erase(a, "/x", false)
	mustConfirm(items, a)
	b.pull(a)
	mustConfirm(items, b)
	b.look(func(n *Snapshot) {
		if shown, visible, err := n.Shown("/x"); shown != v || visible || err != nil {
			t.Errorf("b shows %s, %v", shown, err)
		}
	})
}

// The acceptance asks for a rewrite, and so does the drop after the mirrors have answered.
func TestSlowMirrorsCauseNoSecondRewrite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, m := newTestNet(t, 1), &mirrors{}
		a := n.startWithMirrors("a", newMemKV(), m)
		a.apply(n.openPolicy())
		a.leak("/x", 0, time.Time{})
		a.remove("/x")
		slow := func() {
			time.Sleep(2 * time.Second)
			if _, due := a.loop.RewriteDue(); !due {
				t.Error("the store was rewritten before the value was dropped")
			}
		}
		m.asked.Store(&slow)
		items := n.erase(a, "/x", false)
		time.Sleep(4 * time.Second)
		if obstacles, _, err := a.Erasing(items, nil); len(obstacles) > 0 || err != nil || a.hasLeak() {
			t.Errorf("obstacles: %v, %v", obstacles, err)
		}
	})
}

func TestG16_ValueLingersUntilItsFloorComes(t *testing.T) {
	t.Parallel()
	n, a, b, c := three(t, 1)
	v := a.leak("/x", 0, time.Time{})
	meet(a, b, c)
	n.clock.advance(time.Second)
	item := n.floor("/x", a.put("/x", "rotated"))
	stolen := &record.Write{Author: record.KeyOf(testKey("thief")), HLC: item.Version.HLC + 1, Slots: []record.Slot{{Tags: n.id.Tags("/x")}}}
	stolen.Sign(testKey("thief"), n.id)
	single := erasure.Item{Path: item.Path, Version: record.Version{HLC: stolen.HLC, Write: stolen.ID()}, Kind: erasure.Single}
	var feed uint64
	b.look(func(n *Snapshot) { feed = n.Number() })
	n.carry(b, n.order(n.admin, item, single))
	n.carry(b, stolen)
	b.look(func(n *Snapshot) {
		l, _ := n.Lookup("/x")
		gaps, _ := n.Gaps(t.Context(), GapQuery{Prefixes: []string{"/"}})
		if present, err := l.Present(); !present || err != nil || l.Version() != v || gaps != (Gaps{}) || n.Number() != feed {
			t.Errorf("the order has changed something: %+v, %+v", l, gaps)
		}
	})
	for range 2 { // neither time, nor a restart, nor a sync with a member that lacks the floor ends it
		b.obstacles(item)
		n.clock.advance(100 * day)
		b.pull(c)
		b.caughtUpNow()
		if got := b.obstacles(item); got != "behind" {
			t.Fatalf("obstacles: %q", got)
		}
		b.mustGet("/x", leaked)
		b.stop()
		b = n.start("b", b.disk)
	}
	if got := n.restored(b); got != b.tree() {
		t.Errorf("a restore shows %s", got)
	}
	b.pull(a)
	b.mustGet("/x", "rotated")
	mustConfirm([]erasure.Item{item, single}, b)
}

func TestG16_RevokedFloorLeavesNoValue(t *testing.T) {
	t.Parallel()
	n, a, b, c := three(t, 1)
	v := a.leak("/x", 0, time.Time{})
	meet(a, b, c)
	c.put("/x", "by a stolen key")
	a.pull(c)
	items := n.erase(a, "/x", false)
	a.apply(n.without(c))
	a.mustGet("/x", "-")
	b.pull(a) // it has never shown the floor
	mustConfirm(items, a, b)
	for _, nd := range []*node{a, b} {
		nd.look(func(n *Snapshot) {
			l, _ := n.Lookup("/x")
			outcome, _ := n.Outcome("/x", v, true)
			if present, err := l.Present(); present || err != nil || outcome != OutcomeReplaced {
				t.Errorf("%s: present %v, %v, outcome %d", nd.name, present, err, outcome)
			}
		})
	}
}

// The store still has the value for a mirror, so only the order keeps the path from showing it.
func TestG16_RevokedFloorBringsNoSparedVersionBack(t *testing.T) {
	t.Parallel()
	n, a, b, c := three(t, 1)
	v := a.leak("/x", 0, time.Time{})
	meet(a, b, c)
	c.put("/x", "by a stolen key")
	a.pull(c)
	m := &mirrors{}
	m.use.Store(&v)
	a.stop()
	a = n.startWithMirrors("a", a.disk, m)
	n.erase(a, "/x", false)
	a.apply(n.without(c))
	a.mustGet("/x", "-")
}

func TestValueLingersUntilASyncIfTheFloorsAuthorIsUnknown(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	v := a.leak("/x", 0, time.Time{})
	w := &record.Write{Author: record.KeyOf(testKey("new")), HLC: v.HLC + 1, Slots: []record.Slot{{Tags: n.id.Tags("/x")}}}
	w.Sign(testKey("new"), n.id)
	item := n.floor("/x", record.Version{HLC: w.HLC, Write: w.ID()})
	outcomeOnB := func() (o Outcome) {
		b.look(func(n *Snapshot) { o, _ = n.Outcome("/x", v, true) })
		return o
	}
	n.carry(b, n.order(n.admin, item))
	b.pull(a) // as after a restore: a mirror may have the value, and the store has not
	a.caughtUpNow()
	a.pull(b)
	if outcomeOnB() != OutcomePending {
		t.Error("a mirror would delete its file before the floor has come")
	}
	n.clock.advance(time.Second)
	n.carry(a, w)
	b.pull(a)
	if got := a.obstacles(item); got != "behind" || a.get("/x") != leaked || outcomeOnB() != OutcomePending {
		t.Fatalf("before a sync: obstacles %q, or the value has ended", got)
	}
	n.clock.advance(time.Second)
	a.caughtUpNow()
	b.caughtUpNow()
	mustConfirm([]erasure.Item{item}, a, b)
	if a.get("/x") != "-" || outcomeOnB() != OutcomeReplaced {
		t.Error("the value has not ended")
	}
}

func TestSingleEndsAVersionOnAHostWithAnOlderPolicy(t *testing.T) {
	t.Parallel()
	n, a, b, c := three(t, 1)
	a.put("/x", "good")
	c.pull(a)
	c.leak("/x", 0, time.Time{})
	meet(a, b, c)
	a.apply(n.without(c))
	plans, err := a.planErasure("/x", false)
	if err != nil {
		t.Fatal(err)
	}
	items := plans[0].Items
	for nd, want := range map[*node]bool{a: false, b: true} {
		if obstacles, shows, err := nd.Erasing(items, nil); err != nil || shows != want || obstacles[0].Reason != erasure.Behind {
			t.Errorf("%s: %v, shows the single: %v, %v", nd.name, obstacles, shows, err)
		}
	}
	n.carry(b, n.order(n.admin, items...))
	mustConfirm(items, b)
	b.mustGet("/x", "good")
}

func TestG3_WritesAreDatedAboveAFloorThatHasNotCome(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	a.clock.setOffset(5 * time.Minute)
	floor := a.put("/x", "ahead")
	n.carry(b, n.order(n.admin, n.floor("/x", floor)))
	relay := func(hlc record.HLC) error {
		e := &record.Entry{Kind: record.KindPut, Path: "/x", Value: []byte(leaked)}
		w := &record.Write{Author: a.self, HLC: hlc, Slots: []record.Slot{{Entry: e.ID(), Tags: n.id.Tags("/x")}}}
		w.Sign(testKey("a"), n.id)
		_, err := b.RelayIf(t.Context(), w, [][]byte{e.Encode()}, nil)
		return err
	}
	if err := relay(floor.HLC - 1); !errors.Is(err, ErrSignAgain) {
		t.Errorf("a relay below the floor: %v", err)
	}
	if hlc, err := b.HLCFor([]string{"/x"}); err != nil || hlc <= floor.HLC {
		t.Errorf("the time for a relay is %s, the floor %s; %v", hlc, floor, err)
	}
	v := b.put("/x", "mine")
	b.pull(a)
	b.mustGet("/x", "mine")
	n.erase(b, "/x", false)
	if _, err := b.Write(t.Context(), []Op{{Path: "/x", Value: []byte(leaked), Past: true, IfVersion: &v}}); !errors.Is(err, ErrDenied) || b.hasLeak() {
		t.Errorf("a value of the past: %v", err)
	}
}

func TestG16_RelayedAgainIsNotTaken(t *testing.T) {
	t.Parallel()
	n, a, _, _ := three(t, 1)
	e := &record.Entry{Kind: record.KindPut, Path: "/x", Value: []byte(leaked)}
	w := &record.Write{Author: record.KeyOf(testKey("b")), HLC: record.NewHLC(a.AgentTime()), Slots: []record.Slot{{Entry: e.ID(), Tags: n.id.Tags("/x")}}}
	w.Sign(testKey("b"), n.id)
	relay := func() {
		if _, err := a.RelayIf(t.Context(), w, [][]byte{e.Encode()}, nil); err != nil {
			t.Fatal(err)
		}
	}
	relay()
	mustHaveLeak(a)
	a.remove("/x")
	items := n.erase(a, "/x", false)
	mustConfirm(items, a)
	relay()
	mustConfirm(items, a)
}

// A restore to a past time deletes the paths that did not exist then. So an erased version must not look like that.
func TestG16_ErasedPastIsUnknown(t *testing.T) {
	t.Parallel()
	n, a, b, c := three(t, 1)
	a.leak("/s/rotated", 0, time.Time{})
	a.leak("/s/deleted", 0, time.Time{})
	moment := a.AgentTime().Add(time.Minute)
	n.clock.advance(time.Hour)
	a.put("/s/rotated", "live")
	a.remove("/s/deleted")
	mustConfirm(n.erase(a, "/s", true), a)
	n.compactAfter(time.Hour, a, b)
	c.pull(a) // it gets no trace of the erased versions
	for _, nd := range []*node{a, c} {
		nd.look(func(n *Snapshot) {
			var got []string
			note := func(i Item) error { got = append(got, fmt.Sprint(i.Path, " ", i.Size, " ", i.Deleted)); return nil }
			err := errors.Join(n.Changed("/", moment, note), n.BeforeDelete("/", note))
			if want := []string{"/s/deleted -1 false", "/s/rotated -1 false", "/s/deleted -1 false"}; err != nil || !slices.Equal(got, want) {
				t.Errorf("%s: %q, %v", nd.name, got, err)
			}
		})
	}
	versions := func() (count int) {
		a.look(func(n *Snapshot) { history, _ := n.History("/s/rotated", false); count = len(history) })
		return count
	}
	if versions() != 2 {
		t.Error("the compaction has ended the history")
	}
	n.compactAfter(8*day, a, b)
	if versions() != 1 {
		t.Error("the erased version outlasts the history")
	}
}

func TestOrdersCostPutsAndIdleTurnsNothing(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	s := n.openByHand("a")
	rows := s.kv.(*memKV)
	do := func(fn func(*apply.Turn) error) error {
		task := apply.NewTask(fn)
		s.loop.Add(task)
		return errors.Join(s.loop.CatchUp(), <-task.Done)
	}
	put := func(path string) record.Version {
		req, _ := s.loop.NewWrite([]Op{{Path: path, Value: []byte("v")}})
		s.loop.Add(req)
		if err := s.loop.CatchUp(); err != nil {
			t.Fatal(err)
		}
		return (<-req.Done).Version
	}
	cost := func(path string) (read int64, commits int) {
		put(path)
		read, commits = -rows.read.Load(), -rows.commitN
		put(path)
		n.clock.advance(time.Minute)
		if err := errors.Join(s.loop.Step(), s.eraseRound(t.Context(), do)); err != nil {
			t.Fatal(err)
		}
		return read + rows.read.Load(), commits + rows.commitN
	}
	policy, _ := s.checkPolicy(n.openPolicy())
	s.loop.Add(apply.PolicyTask(policy))
	read, commits := cost("/before")
	for i := range sample(100, 1000) {
		path := fmt.Sprint("/erased/", i)
		put(path)
		w := n.order(n.admin, n.floor(path, put(path)))
		if err := do(func(t *apply.Turn) error { return t.PublishOrder(w) }); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.eraseRound(t.Context(), do); err != nil || len(s.loop.Open.Keys()) > 0 {
		t.Fatalf("%d paths are open, %v", len(s.loop.Open.Keys()), err)
	}
	if r, c := cost("/after"); r > read || c > commits {
		t.Errorf("%d rows read and %d commits, and before %d and %d", r, c, read, commits)
	}
}

// A scan that goes against the direction of the cursor needs a seek, whose cost grows with the store.
func TestErasureLoadsItsPathsInDescendingOrder(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	s := n.openByHand("a")
	do := func(fn func(*apply.Turn) error) error {
		task := apply.NewTask(fn)
		s.loop.Add(task)
		return errors.Join(s.loop.CatchUp(), <-task.Done)
	}
	policy, _ := s.checkPolicy(n.openPolicy())
	s.loop.Add(apply.PolicyTask(policy))
	const paths = 50
	floors := make([]erasure.Item, paths)
	for i := range 2 * paths {
		path := fmt.Sprint("/erased/", i/2)
		req, _ := s.loop.NewWrite([]Op{{Path: path, Value: []byte{byte(i)}}})
		s.loop.Add(req)
		if err := s.loop.CatchUp(); err != nil {
			t.Fatal(err)
		}
		floors[i/2] = n.floor(path, (<-req.Done).Version)
	}
	last, seeks := "", 0
	s.kv.(*memKV).onScan = func(prefix, _ []byte) {
		if prefix[0] != 's' {
			return
		}
		if string(prefix) > last {
			seeks++
		}
		last = string(prefix)
	}
	err := do(func(t *apply.Turn) error { return t.PublishOrder(n.order(n.admin, floors...)) })
	err = errors.Join(err, s.eraseRound(t.Context(), do))
	if err != nil || seeks == 0 || seeks > paths/5 {
		t.Errorf("%d seeks for %d paths, %v", seeks, paths, err)
	}
}
