package p2p

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
	"syncagent/p2p/internal/codec"
)

// shelf lists entries. Others may not read those below /private.
type shelf struct {
	mu sync.Mutex
	of map[string]record.Version
}

func (l *shelf) list(_ record.PublicKey, fn func(progress.PathVersion) error) (withheld int64, err error) {
	l.mu.Lock()
	of := maps.Clone(l.of)
	l.mu.Unlock()
	for path, v := range of {
		if record.Covers("/private", path) {
			withheld++
		} else if err := fn(progress.PathVersion{Path: path, Version: v}); err != nil {
			return 0, err
		}
	}
	return withheld, nil
}

func (l *shelf) set(change func(map[string]record.Version)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change(l.of)
}

// TestCompare: a comparison returns exactly the paths that differ, in order, and none that the other side may not read.
func TestCompare(t *testing.T) {
	ka, kb := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb)}}
	la, lb := shelf{of: map[string]record.Version{}}, shelf{of: map[string]record.Version{}}
	a := start(t, "a", newFake(ka, policy), Options{Listing: la.list})
	b := start(t, "b", newFake(kb, policy), Options{Listing: lb.list, Bootstrap: a.node.Addrs()})
	eventually(t, equal(a, b), "equal")
	eventually(t, func() bool { return connectedPeers(a) == 1 }, "connected")
	for i := range 3000 {
		path := fmt.Sprintf("/k/%d", i)
		la.of[path] = record.Version{HLC: record.HLC(i + 1)}
		lb.of[path] = la.of[path]
	}
	la.of["/private/a"], lb.of["/private/b"] = record.Version{HLC: 1}, record.Version{HLC: 2}
	c, err := a.node.Compare(t.Context(), b.self, func(bool, int) {})
	if err != nil || len(c.Paths) > 0 || !c.SameBlocks || !c.SamePolicy || !c.Settled || c.Here != 3000 || c.There != 3000 || c.Withheld != 1 {
		t.Fatalf("equal: %+v, %v", c, err)
	}
	seed := testkit.Seed(t)
	random := rand.New(rand.NewPCG(seed, 0))
	want := map[string]Difference{}
	for range 1 + random.IntN(200) {
		path := fmt.Sprintf("/k/%d", random.IntN(3300))
		d := Difference{Path: path, Here: la.of[path], There: lb.of[path]}
		next := record.Version{HLC: record.HLC(5000 + random.IntN(5000))}
		switch random.IntN(3) {
		case 0:
			d.Here = next
			la.set(func(of map[string]record.Version) { of[path] = next })
		case 1:
			d.There = next
			lb.set(func(of map[string]record.Version) { of[path] = next })
		default:
			d.There = record.Version{}
			lb.set(func(of map[string]record.Version) { delete(of, path) })
		}
		delete(want, path)
		if d.Here != d.There {
			want[path] = d
		}
	}
	c, err = a.node.Compare(t.Context(), b.self, func(bool, int) {})
	sorted := slices.SortedFunc(maps.Values(want), func(x, y Difference) int { return strings.Compare(x.Path, y.Path) })
	if err != nil || c.More || !reflect.DeepEqual(append([]Difference(nil), c.Paths...), sorted) {
		t.Errorf("seed %d: %v\nfound %v\nwant  %v", seed, err, c.Paths, sorted)
	}
	if _, err := a.node.Compare(t.Context(), record.KeyOf(testKey(t)), func(bool, int) {}); err == nil {
		t.Error("a stranger is compared")
	}
}

// TestComparisonSpeaksWhileItLooks: each step of a comparison sends something before it has looked at all entries. So the asker,
// who waits only so long for a frame, can compare a store of any size.
func TestComparisonSpeaksWhileItLooks(t *testing.T) {
	ka, kx := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kx)}}
	received := make(chan struct{}, 1)
	listing := func(_ record.PublicKey, fn func(progress.PathVersion) error) (int64, error) {
		for range keepAliveEvery {
			if err := fn(progress.PathVersion{Path: "/a", Version: record.Version{HLC: 1}}); err != nil {
				return 0, err
			}
		}
		<-received
		return 0, nil
	}
	a := start(t, "a", newFake(ka, policy), Options{Listing: listing})
	x := start(t, "x", newFake(kx, policy), Options{Bootstrap: a.node.Addrs()})
	eventually(t, func() bool { return connectedPeers(a) == 1 }, "they connect")
	f := sneak(t, x, a, protoSync)
	for _, step := range [][]byte{nil, make([]byte, codec.Buckets/8)} {
		if err := f.Write(codec.FrameCompare, step); err != nil {
			t.Fatal(err)
		}
		kind, _, err := f.Read(time.Minute)
		received <- struct{}{}
		if err != nil || kind != codec.FrameListed {
			t.Fatalf("in a step of %d bytes: frame %d, %v", len(step), kind, err)
		}
		for kind == codec.FrameListed {
			kind, _, err = f.Read(time.Minute)
			if err != nil {
				t.Fatal(err)
			}
		}
	}
}

// TestG10_ComparisonThatIsNotRead: a member asks for all entries and does not read the answer. Comparisons of other members are
// answered meanwhile.
func TestG10_ComparisonThatIsNotRead(t *testing.T) {
	ka, kb, kx := testKey(t), testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb), record.KeyOf(kx)}}
	begun, ended := make(chan struct{}), make(chan struct{})
	listing := func(reader record.PublicKey, fn func(progress.PathVersion) error) (int64, error) {
		if reader != record.KeyOf(kx) {
			return 0, fn(progress.PathVersion{Path: "/shown", Version: record.Version{HLC: 1}})
		}
		close(begun)
		defer close(ended)
		for { // without an end: that it stalls does not depend on what a connection holds
			e := progress.PathVersion{Path: "/a", Version: record.Version{HLC: record.HLC(rand.Uint64())}}
			for i := range e.Version.Write {
				e.Version.Write[i] = byte(rand.Uint64())
			}
			if err := fn(e); err != nil {
				return 0, err
			}
		}
	}
	a := start(t, "a", newFake(ka, policy), Options{Listing: listing})
	b := start(t, "b", newFake(kb, policy), Options{Listing: listing, Bootstrap: a.node.Addrs()})
	x := start(t, "x", newFake(kx, policy), Options{Bootstrap: a.node.Addrs()})
	eventually(t, func() bool { return connectedPeers(a) == 2 && connectedPeers(b) > 0 }, "all connect")
	f, stream := sneakStream(t, x, a, protoSync)
	if err := f.Write(codec.FrameCompare, bytes.Repeat([]byte{0xff}, codec.Buckets/8)); err != nil {
		t.Fatal(err)
	}
	<-begun
	if _, err := b.node.Compare(t.Context(), a.self, func(bool, int) {}); err != nil {
		t.Errorf("beside a comparison that is not read: %v", err)
	}
	select {
	case <-ended:
		t.Error("x's answer had an end")
	default:
	}
	_ = stream.Reset()
	<-ended
}

// TestG10_CompareGarbage: malformed steps of a comparison are refused on both sides.
func TestG10_CompareGarbage(t *testing.T) {
	hs := cluster(t, 2)
	f := sneak(t, hs[1], hs[0], protoSync)
	if err := f.Write(codec.FrameCompare, make([]byte, 7)); err != nil {
		t.Fatal(err)
	}
	if kind, _, err := f.Read(time.Minute); err == nil || err == io.EOF {
		t.Errorf("answered by frame %d, %v", kind, err)
	}
	good := (&codec.Summary{}).Encode()
	for _, bad := range [][]byte{nil, good[:len(good)-3], codec.Compress(nil), codec.Compress(make([]byte, codec.Buckets*codec.BucketSize)), codec.Compress(make([]byte, codec.Buckets*codec.BucketSize+98))} {
		if _, err := codec.ParseSummary(bad); err == nil {
			t.Errorf("%.20x is read", bad)
		}
	}
	for _, bad := range [][]byte{nil, codec.Compress([]byte{1}), codec.Compress(append(make([]byte, 42), 3, 'x', '/', '/'))} {
		if list, err := codec.ParseListed(bad); err == nil && len(list) > 0 {
			t.Errorf("%.20x is read", bad)
		}
	}
}

// TestCompareCounts holds that the caller hears of both passes of both sides.
func TestCompareCounts(t *testing.T) {
	ka, kb := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb)}}
	la, lb := shelf{of: map[string]record.Version{}}, shelf{of: map[string]record.Version{}}
	for i := range keepAliveEvery {
		la.of[fmt.Sprint("/k/", i)], lb.of[fmt.Sprint("/k/", i)] = record.Version{HLC: 1}, record.Version{HLC: 2}
	}
	a := start(t, "a", newFake(ka, policy), Options{Listing: la.list})
	b := start(t, "b", newFake(kb, policy), Options{Listing: lb.list, Bootstrap: a.node.Addrs()})
	eventually(t, func() bool { return connectedPeers(a) == 1 }, "connected")
	read := map[bool]int{}
	_, err := a.node.Compare(t.Context(), b.self, func(there bool, entries int) { read[there] += entries })
	if err != nil || read[false] != 2*keepAliveEvery || read[true] != 2*keepAliveEvery {
		t.Errorf("%d entries were read here and %d there: %v", read[false], read[true], err)
	}
}
