package crdtstore

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore/internal/apply"
	"syncagent/internal/record"
)

// testNet is a network of stores without a wire: tests carry blocks and entries themselves.
type testNet struct {
	t       testing.TB
	admin   ed25519.PrivateKey
	genesis record.Genesis
	id      record.NetworkID
	serial  int
	clock   *testClock
	rand    *rand.Rand
	offset  time.Duration // of the clocks of nodes that are started
}

// testKey makes a key that depends on the name alone.
func testKey(name string) ed25519.PrivateKey {
	seed := sha256.Sum256([]byte("syncagent test key " + name))
	return ed25519.NewKeyFromSeed(seed[:])
}

func newTestNet(t testing.TB, seed uint64) *testNet {
	n := &testNet{t: t, admin: testKey("admin"), clock: &testClock{wall: 1_790_000_000_000}, rand: rand.New(rand.NewPCG(seed, 1))}
	n.genesis = record.Genesis{Nonce: sha256.Sum256([]byte(t.Name())), Admins: []record.PublicKey{record.KeyOf(n.admin)}}
	n.id = n.genesis.ID()
	return n
}

// testClock stands still unless a test moves it. All stores of a net share it, with their own offsets.
type testClock struct {
	mu   sync.Mutex
	wall int64 // Unix milliseconds
	mono time.Duration
}

func (c *testClock) advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wall += d.Milliseconds()
	c.mono += d
}

type offsetClock struct {
	*testClock
	offset time.Duration
}

// setOffset lets the wall clock of one store jump.
func (c *offsetClock) setOffset(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.offset = d
}

func (c *offsetClock) Now() (time.Time, time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.UnixMilli(c.wall).Add(c.offset), c.mono
}

// policy makes a signed policy from rule lines. Names are identities made by testKey.
func (n *testNet) policy(names []string, lines ...string) []byte {
	n.serial++
	var b strings.Builder
	fmt.Fprintf(&b, "syncagent-policy 1\nnetwork %s\nserial %d\n", n.id, n.serial)
	for _, name := range names {
		fmt.Fprintf(&b, "identity %s %s\n", name, record.KeyOf(testKey(name)))
	}
	for _, l := range lines {
		b.WriteString(l + "\n")
	}
	return acl.Sign([]byte(b.String()), n.id, n.admin)
}

// node is one store that runs.
type node struct {
	*Store
	t      testing.TB
	name   string
	disk   *memKV
	clock  *offsetClock
	cancel context.CancelFunc
	done   chan struct{}
	mu     sync.Mutex
	out    []record.Outgoing
	alarms map[string]string // messages by code
}

// start opens a store on a disk in memory and runs it.
func (n *testNet) start(name string, disk *memKV) *node {
	n.t.Helper()
	if disk == nil {
		disk = newMemKV()
	}
	return n.startOn(name, disk, "")
}

func (n *testNet) startOn(name string, disk *memKV, dir string) *node {
	n.t.Helper()
	o := n.options(name)
	o.Dir = dir
	if disk != nil {
		o.kv, o.chunks = disk, disk.chunks
	}
	return n.run(name, o)
}

// run opens a store with these options and runs it.
func (n *testNet) run(name string, o Options) *node {
	n.t.Helper()
	disk, _ := o.kv.(*memKV)
	nd := &node{t: n.t, name: name, disk: disk, clock: &offsetClock{testClock: n.clock, offset: n.offset}, done: make(chan struct{}), alarms: map[string]string{}}
	o.Clock = nd.clock
	o.OnCommit = func(out []record.Outgoing) {
		nd.mu.Lock()
		defer nd.mu.Unlock()
		nd.out = append(nd.out, out...)
	}
	o.Alarm = func(code, message string) {
		nd.mu.Lock()
		defer nd.mu.Unlock()
		nd.alarms[code] = message
		if message == "" {
			delete(nd.alarms, code)
		}
	}
	s, err := Open(o)
	if err != nil {
		n.t.Fatalf("open %s: %v", name, err)
	}
	nd.Store = s
	ctx, cancel := context.WithCancel(context.Background())
	nd.cancel = cancel
	go func() {
		err := s.Run(ctx)
		if err != nil && !errors.Is(err, errPower) {
			n.t.Errorf("run %s: %v", name, err)
		}
		close(nd.done)
	}()
	n.t.Cleanup(nd.stop)
	return nd
}

func (n *testNet) options(name string) Options {
	var src [32]byte
	binary.BigEndian.PutUint64(src[:], n.rand.Uint64())
	return Options{
		Network: n.id, Key: testKey(name), Admins: n.genesis.Admins,
		sizes: apply.DefaultSizes, Rand: &sharedReader{r: rand.NewChaCha8(src)}, Log: slog.New(slog.NewTextHandler(io.Discard, nil)),
	}
}

// openByHand opens a store whose turns a test makes.
func (n *testNet) openByHand(name string) *Store {
	n.t.Helper()
	o := n.options(name)
	o.kv, o.chunks, o.Clock = newMemKV(), newMemChunks(), &offsetClock{testClock: n.clock}
	s, err := Open(o)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() {
		if err := s.Close(); err != nil {
			n.t.Error(err)
		}
	})
	return s
}

// published returns the blocks that the node made, as soon as there are any: a put returns a moment before.
func (nd *node) published() (all []record.Outgoing) {
	nd.t.Helper()
	eventually(nd.t, "a block", func() bool {
		nd.mu.Lock()
		defer nd.mu.Unlock()
		all = slices.Clone(nd.out)
		return len(all) > 0
	})
	return all
}

// stop ends the node. It may be called twice.
func (nd *node) stop() {
	if nd.cancel == nil {
		return
	}
	nd.cancel()
	nd.cancel = nil
	<-nd.done
	if err := nd.Close(); err != nil {
		nd.t.Errorf("close %s: %v", nd.name, err)
	}
}

func (nd *node) alarmed(code string) bool { return nd.alarmText(code) != "" }

// alarmText returns the message of an alarm that is raised.
func (nd *node) alarmText(code string) string {
	nd.mu.Lock()
	defer nd.mu.Unlock()
	return nd.alarms[code]
}

func (nd *node) apply(policy []byte) {
	nd.t.Helper()
	if err := nd.SetPolicy(context.Background(), policy); err != nil {
		nd.t.Fatalf("%s: set policy: %v", nd.name, err)
	}
	nd.settle()
}

// settle waits until the rows are right by the policy in force.
func (nd *node) settle() {
	nd.t.Helper()
	eventually(nd.t, nd.name+": rows by the policy", func() bool {
		n, err := nd.Snapshot()
		if err != nil {
			nd.t.Fatal(err)
		}
		defer n.Close()
		return !n.judge
	})
	// The rows are committed; one more turn, and the counters are published too.
	if err := nd.Answered(context.Background(), nd.self, nil, nil); err != nil {
		nd.t.Fatal(err)
	}
}

func (nd *node) put(path, value string) record.Version {
	nd.t.Helper()
	v, err := nd.Write(context.Background(), []Op{{Path: path, Value: []byte(value)}})
	if err != nil {
		nd.t.Fatalf("%s: put %s: %v", nd.name, path, err)
	}
	return v
}

// get returns the value, or "-" when the path is not found.
func (nd *node) get(path string) string {
	nd.t.Helper()
	n, err := nd.Snapshot()
	if err != nil {
		nd.t.Fatal(err)
	}
	defer n.Close()
	item, err := n.Get(path, true)
	if errors.Is(err, ErrNotFound) {
		return "-"
	}
	if err != nil {
		nd.t.Fatalf("%s: get %s: %v", nd.name, path, err)
	}
	value, err := nd.content(&item)
	if err != nil {
		nd.t.Fatalf("%s: read %s: %v", nd.name, path, err)
	}
	return value
}

// content reads the value of an item, of any size.
func (nd *node) content(item *Item) (string, error) {
	r := nd.Content(item)
	defer r.Close()
	value, err := io.ReadAll(r)
	return string(value), err
}

// tree returns all visible paths with their values. Names must have the same ones.
func (nd *node) tree() string {
	nd.t.Helper()
	n, err := nd.Snapshot()
	if err != nil {
		nd.t.Fatal(err)
	}
	defer n.Close()
	var b strings.Builder
	var listed, named []Item
	err = n.List("/", true, func(i Item) error {
		value, err := nd.content(&i)
		fmt.Fprintf(&b, "%s=%s ", i.Path, value)
		listed = append(listed, Item{Path: i.Path, Version: i.Version})
		return err
	})
	if err != nil {
		nd.t.Fatalf("%s: list: %v", nd.name, err)
	}
	if err := n.Names("/", func(i Item) error { named = append(named, i); return nil }); err != nil || !reflect.DeepEqual(named, listed) {
		nd.t.Errorf("%s: names %v, list %v, %v", nd.name, named, listed, err)
	}
	return b.String()
}

// pull brings to nd what from has: policies, blocks with entries, wants.
func (nd *node) pull(from *node) {
	nd.t.Helper()
	ctx := context.Background()
	for _, p := range from.Policies() {
		if err := nd.SetPolicy(ctx, p); err != nil {
			nd.t.Fatalf("%s: policy of %s: %v", nd.name, from.name, err)
		}
	}
	var parcels []record.Parcel
	send := func(p record.Parcel) error {
		c := record.Parcel{Block: bytes.Clone(p.Block)}
		for _, e := range p.Entries {
			c.Entries = append(c.Entries, bytes.Clone(e))
		}
		parcels = append(parcels, c)
		return nil
	}
	if err := from.Missing(ctx, nd.Vector(from.self), nd.self, send); err != nil {
		nd.t.Fatalf("%s: missing: %v", from.name, err)
	}
	if nd.BlockDigest() != from.BlockDigest() && len(parcels) == 0 {
		if err := from.Ancestors(ctx, from.Heads(), nd.self, send); err != nil {
			nd.t.Fatalf("%s: ancestors: %v", from.name, err)
		}
	}
	for len(parcels) > 0 {
		res, err := nd.Ingest(ctx, from.self, parcels)
		if err != nil || res.Invalid != nil {
			nd.t.Fatalf("%s: ingest from %s: %v, %v", nd.name, from.name, err, res.Invalid)
		}
		parcels = nil
		if err := from.Ancestors(ctx, res.Missing, nd.self, send); err != nil {
			nd.t.Fatalf("%s: ancestors: %v", from.name, err)
		}
	}
	nd.judgeAdmissions()
	nd.fetch(from)
	nd.showReady()
}

// judgeAdmissions waits until the admissions that have come are in force. They are judged in a later turn than the one that takes them.
func (nd *node) judgeAdmissions() {
	nd.t.Helper()
	if len(nd.Policy().File().Invitations()) == 0 {
		return
	}
	if err := nd.loop.RunTask(context.Background(), func(*apply.Turn) error { return nil }); err != nil {
		nd.t.Fatal(err)
	}
	nd.settle()
}

// showReady waits until writes that lack nothing are shown. One that did not fit into its turn is left to a later one.
func (nd *node) showReady() {
	nd.t.Helper()
	eventually(nd.t, nd.name+": all writes are ready, since nothing is missing", func() bool {
		st := nd.Stats()
		return st.Unready == 0 || st.Missing > 0
	})
}

// fetch asks from for what nd wants, until it has nothing more to give.
func (nd *node) fetch(from *node) {
	nd.t.Helper()
	for {
		wants := nd.Wants(from.self, 1000)
		if len(wants) == 0 {
			return
		}
		answers := from.Serve(nd.self, wants)
		if err := nd.Answered(context.Background(), from.self, wants, answers); err != nil {
			nd.t.Fatalf("%s: answers of %s: %v", nd.name, from.name, err)
		}
	}
}

// fetchChunks asks from for the chunks that nd wants, until it has nothing more to give. It returns their number.
func (nd *node) fetchChunks(from *node) (n int) {
	nd.t.Helper()
	nd.chunksMaintained()
	for {
		wants := nd.ChunkWants(from.self, 16)
		if len(wants) == 0 {
			nd.chunksMaintained()
			return n
		}
		for _, w := range wants {
			a := from.ServeChunk(nd.self, w)
			if err := nd.TakeChunk(context.Background(), from.self, w, a); err != nil {
				nd.t.Fatalf("%s: chunk of %s: %v", nd.name, from.name, err)
			}
			if a.Status == record.Here {
				n++
			}
		}
	}
}

// chunksMaintained waits until the apply loop has handled new and lost chunks, and then removes unused files.
func (nd *node) chunksMaintained() {
	nd.t.Helper()
	for again := true; again; again = nd.loop.Wants.AnyAgain() {
		if err := nd.Answered(context.Background(), nd.self, nil, nil); err != nil { // a turn
			nd.t.Fatal(err)
		}
	}
	if err := nd.sweep(); err != nil {
		nd.t.Fatalf("%s: %v", nd.name, err)
	}
}

// eventually waits until a condition is true.
func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("never came: %s", what)
		}
	}
}

// meet lets all nodes exchange what they have until nothing moves.
func meet(nodes ...*node) {
	for range 3 {
		for _, a := range nodes {
			for _, b := range nodes {
				if a != b {
					a.pull(b)
				}
			}
		}
	}
}

// send gives the apply loop a request, and does not wait for its turn.
func (nd *node) send(r apply.Request) {
	nd.t.Helper()
	if err := nd.loop.Send(context.Background(), r); err != nil {
		nd.t.Fatal(err)
	}
}

// sharedReader makes a reader safe for concurrent use, as the system's source of randomness is.
type sharedReader struct {
	mu sync.Mutex
	r  io.Reader
}

func (s *sharedReader) Read(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.r.Read(b)
}
