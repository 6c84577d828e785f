package virtual

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/crdtstore"
	"syncagent/test/wire"
)

const slowLine = 32_000 // bits a second

// writeRandom makes writes of values that do not compress, and returns their bytes.
func (a *agent) writeRandom(writes, values, size int) int {
	a.t.Helper()
	random := rand.NewChaCha8([32]byte{byte(a.place)})
	for w := range writes {
		var ops []crdtstore.Op
		for v := range values {
			value := make([]byte, size)
			_, _ = random.Read(value)
			path := fmt.Sprintf("/%d/%d/%d", a.place, w, v)
			upload, err := a.Store.Upload(context.Background(), path, bytes.NewReader(value))
			if err != nil {
				a.t.Fatal(err)
			}
			defer upload.Close()
			ops = append(ops, crdtstore.Op{Path: path, Upload: upload})
		}
		if _, err := a.Store.Write(context.Background(), ops); err != nil {
			a.t.Fatal(err)
		}
	}
	return writes * values * size
}

// TestSlowLineCatchesUp: a host behind 32 kbit/s, with round trips of 600 ms and 2 % loss, needs at most twice the time in which the
// line carries the values. So nothing comes twice, although three peers have it all.
func TestSlowLineCatchesUp(t *testing.T) {
	for name, c := range map[string]struct{ writes, values, size int }{
		"many writes":  {100, 1, 4000},
		"one import":   {1, 100, 4000},
		"large values": {1, 1, 800_000},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 4, 300*time.Millisecond, 1)
				defer f.close()
				for _, a := range f.agents {
					a.start()
				}
				f.connect()
				far := f.agents[3]
				far.stop()
				size := f.agents[0].writeRandom(c.writes, c.values, c.size)
				time.Sleep(time.Minute)
				f.network.Slow = map[int]int{far.place: slowLine}
				f.network.Set(nil, 0.02)
				far.start()
				plain := time.Duration(size) * 8 * time.Second / slowLine
				took, left := within(2*plain, f.differ)
				if left != "" {
					t.Fatalf("after %s: %s", took, left)
				}
				t.Logf("%s for what the line carries in %s", took, plain)
			})
		})
	}
}

// TestSlowLineGetsALargeWriteOnce: a host on a slow line is connected while the values are written. Gossip, pushes, syncs and
// requests must not each bring them.
func TestSlowLineGetsALargeWriteOnce(t *testing.T) {
	const line = 4 * slowLine
	for name, c := range map[string]struct{ values, size int }{"one import": {100, 4000}, "few values": {4, 60_000}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 4, 20*time.Millisecond, 1)
				defer f.close()
				f.network.Slow = map[int]int{3: line}
				for _, a := range f.agents {
					a.start()
				}
				f.connect()
				time.Sleep(patience)
				plain := time.Duration(f.agents[0].writeRandom(1, c.values, c.size)) * 8 * time.Second / line
				took, left := within(2*plain, f.differ)
				if left != "" {
					t.Fatalf("after %s: %s", took, left)
				}
				t.Logf("%s for what the line carries in %s", took, plain)
			})
		})
	}
}

// TestG11_SlowLineHoldsUpNobodyElse: a host that fetches much from a peer on a slow line gets the values of a fast peer meanwhile.
func TestG11_SlowLineHoldsUpNobodyElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, 10*time.Millisecond, 1)
		defer f.close()
		far, asker, near := f.agents[0], f.agents[1], f.agents[2]
		f.network.Slow = map[int]int{far.place: slowLine}
		for _, a := range f.agents {
			a.start()
		}
		f.connect()
		apart := map[wire.Link]bool{{From: 0, To: 2}: true, {From: 2, To: 0}: true}
		f.network.Set(map[wire.Link]bool{{From: 0, To: 2}: true, {From: 2, To: 0}: true, {From: 1, To: 2}: true, {From: 2, To: 1}: true}, 0)
		asker.stop()
		far.writeRandom(1, 100, 4000)
		near.writeRandom(1, 1, 10)
		time.Sleep(time.Minute)
		asker.start()
		time.Sleep(20 * time.Second)
		f.network.Set(apart, 0)
		if took, left := within(10*time.Second, func() string {
			if got := len(asker.tree()); got != 1 {
				return fmt.Sprintf("it has %d values, want only that of the fast peer", got)
			}
			return ""
		}); left != "" {
			t.Fatalf("after %s: %s", took, left)
		}
		if took, left := within(3*time.Minute, f.differ); left != "" {
			t.Errorf("after %s: %s", took, left)
		}
	})
}
