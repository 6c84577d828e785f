package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sync/errgroup"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/test/testkit"
	"syncagent/test/process"
)

// Everybody writes at once, to own and to shared paths, puts, deletes and batches.
func TestG2_ConcurrentWritersConverge(t *testing.T) {
	t.Parallel()
	f := process.StartFleet(t, []string{process.Everything}, "a", "b", "c")
	seed := testkit.Seed(t)
	var g errgroup.Group
	for i, h := range f.Hosts {
		for w := range 3 {
			r := rand.New(rand.NewPCG(seed, uint64(3*i+w)))
			g.Go(func() error {
				for n := range 150 {
					shared := func() string { return fmt.Sprintf("/shared/%d", r.IntN(20)) }
					var err error
					switch r.IntN(4) {
					case 0:
						err = h.Put(fmt.Sprintf("/own/%s/%d/%d", h.Name, w, n), fmt.Sprint(n))
					case 1:
						err = h.Put(shared(), fmt.Sprintf("%s %d %d", h.Name, w, n))
					case 2:
						err = h.Batch(map[string]string{shared(): fmt.Sprintf("batch %s %d", h.Name, n), fmt.Sprintf("/b/%d", n): "x"})
					case 3:
						_ = h.Batch(map[string]string{shared(): ""}) // refused if the path is not there
					}
					if err != nil {
						return fmt.Errorf("%s: %w", h.Name, err)
					}
				}
				return nil
			})
		}
	}
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}
	f.Converge()
	want := f.Hosts[0].MustList("/")
	if len(want) < 150 {
		t.Errorf("only %d entries", len(want))
	}
	for _, h := range f.Hosts[1:] {
		sameValues(t, h, h.MustList("/"), want)
	}
}

func sameValues(t *testing.T, h *process.Host, got, want map[string]string) {
	t.Helper()
	if len(got) != len(want) {
		t.Errorf("%s shows %d paths, want %d", h.Name, len(got), len(want))
	}
	for path, value := range want {
		if got[path] != value {
			t.Errorf("%s shows %q at %s, want %q", h.Name, got[path], path, value)
			return
		}
	}
}

// Where the height of the DAG decided, the host with more blocks would win.
func TestG3_LastWriteWinsAfterPartition(t *testing.T) {
	t.Parallel()
	f := process.StartFleet(t, []string{process.Everything}, "a", "b", "c")
	a, b, c := f.Hosts[0], f.Hosts[1], f.Hosts[2]
	c.Must("peers", "pause")
	process.Eventually(t, func() error {
		if n, err := c.Connected(); n > 0 || err != nil {
			return fmt.Errorf("c has %d peers: %w", n, err)
		}
		return nil
	})
	for i := range 20 {
		a.MustPut("/who", fmt.Sprintf("a %d", i))
		a.MustPut(fmt.Sprintf("/a/%d", i), "x")
	}
	process.Eventually(t, func() error { return process.Equal(a, b) })
	nextMillisecond(t)
	c.MustPut("/who", "c")
	if err := a.Shows("/who", "a 19"); err != nil {
		t.Error("the partition leaks:", err)
	}
	c.Must("peers", "resume")
	f.Converge()
	for _, h := range f.Hosts {
		if err := h.Shows("/who", "c"); err != nil {
			t.Error(err)
		}
	}
	a.MustPut("/who", "a again")
	f.Converge()
	if err := c.Shows("/who", "a again"); err != nil {
		t.Error(err)
	}
}

// nextMillisecond waits until the clock of all hosts, which is one here, shows another millisecond: the last write is
// then the last for everybody.
func nextMillisecond(t *testing.T) {
	t.Helper()
	now := time.Now().UnixMilli()
	process.Eventually(t, func() error {
		if time.Now().UnixMilli() < now+2 {
			return fmt.Errorf("the clock stands")
		}
		return nil
	})
}

// TestG11_CatchUp stops an agent, makes one block after the other, and starts it again.
func TestG11_CatchUp(t *testing.T) {
	t.Parallel()
	puts := sample(500, 10_000)
	f := process.StartFleet(t, []string{process.Everything}, "a", "b", "c")
	a, c := f.Hosts[0], f.Hosts[2]
	c.Stop()
	before := a.Status().Blocks
	began := time.Now()
	for i := range puts {
		a.MustPut(fmt.Sprintf("/many/%05d", i), fmt.Sprintf("value %d", i))
	}
	t.Logf("%d puts one by one: %s, %d blocks", puts, time.Since(began).Round(time.Millisecond), a.Status().Blocks-before)
	began = time.Now()
	c.Start()
	ready := time.Since(began)
	process.Eventually(t, func() error { return process.Equal(a, c) })
	t.Logf("caught up %s after its start (ready after %s)", time.Since(began).Round(time.Millisecond), ready.Round(time.Millisecond))
	f.Converge()
	if n := len(c.MustList("/many")); n != puts {
		t.Errorf("c shows %d paths, want %d", n, puts)
	}
}

// A hundred clients of three hosts write one path as fast as they can. In the end all hosts show the same, and it is the
// highest version that anybody was told.
func TestG2_HundredWritersOnOnePath(t *testing.T) {
	t.Parallel()
	const clients, writes = 100, 10
	f := process.StartFleet(t, []string{process.Everything}, "a", "b", "c")
	var g errgroup.Group
	var mu sync.Mutex
	best, want := "", ""
	for c := range clients {
		h := f.Hosts[c%len(f.Hosts)]
		g.Go(func() error {
			for n := range writes {
				value := fmt.Sprintf("client %d, write %d", c, n)
				ctx, cancel := context.WithTimeout(context.Background(), process.Patience)
				res, err := h.Client.KV.Put(ctx, connect.NewRequest(&apiv1.PutRequest{Path: "/hot", Value: []byte(value)}))
				cancel()
				if err != nil {
					return err
				}
				mu.Lock()
				if v := res.Msg.GetVersion(); v > best {
					best, want = v, value
				}
				mu.Unlock()
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}
	f.Converge()
	for _, h := range f.Hosts {
		if err := h.Shows("/hot", want); err != nil {
			t.Error(err)
		}
	}
}
