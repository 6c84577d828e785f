package virtual

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"syncagent/acl"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/test/member"
)

var fleetSize = flag.Int("agents", 0, "of the large fleet; 0: it is left out")

// TestLargeFleet prints how long it takes in a large fleet until all are connected, a put is everywhere, all hosts have answered,
// and a policy is in force, and what that costs. Virtual time counts the network alone: all computing takes none, and is printed as
// processor time.
func TestLargeFleet(t *testing.T) {
	if *fleetSize == 0 {
		t.Skip("it takes minutes: -agents=100 runs it")
	}
	synctest.Test(t, func(t *testing.T) { measureFleet(t, *fleetSize) })
}

func measureFleet(t *testing.T, n int) {
	const (
		latency = 20 * time.Millisecond
		puts    = 50
		rest    = 10 * time.Second // as long as the puts and what follows them
	)
	f := newFleet(t, n, latency, 1)
	defer f.close()
	for _, a := range f.agents {
		a.start()
	}
	began := processor()
	took := f.connect()
	t.Logf("%d agents, links of %s: all connected %s after the start, %s of processor time each", n, latency, took, (processor()-began)/time.Duration(n))
	f.askAll(time.Minute)
	time.Sleep(rest)
	f.changePolicy()

	began = processor()
	idle := f.bytesDuring(func() { time.Sleep(rest) })
	resting := processor() - began
	t.Logf("idle: %d bytes/s for each agent, %s of processor time a minute", idle/10, 6*resting/time.Duration(n))

	w := watchAll(f)
	defer w.stop()
	made := map[string]time.Time{}
	began = processor()
	writing := time.Now()
	sent := f.bytesDuring(func() {
		for i := range puts {
			path := fmt.Sprintf("/put/%d", i)
			made[path] = time.Now()
			op := crdtstore.Op{Path: path, Value: make([]byte, 100)}
			if _, err := f.agents[rand.IntN(n)].Store.Write(context.Background(), []crdtstore.Op{op}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		if _, left := within(patience, f.differ); left != "" {
			t.Fatal("not equal: ", left)
		}
		time.Sleep(rest - time.Since(writing))
	})
	cost := processor() - began - resting
	w.stop()
	last := w.delays(made)
	if len(last) != puts {
		t.Errorf("%d of %d puts were seen by all", len(last), puts)
	}
	slices.Sort(last)
	t.Logf("put to the last of %d agents at 10/s: p50 %s, p99 %s, longest %s", n, last[len(last)/2], last[len(last)*99/100], last[len(last)-1])
	t.Logf("%d bytes sent and %s of processor time by each agent for each put of 100 bytes anywhere", (sent-idle)/puts, cost/time.Duration(puts*n))

	for _, a := range f.agents {
		a.stop()
	}
	began = processor()
	for _, a := range f.agents {
		a.start()
	}
	took = f.connect()
	t.Logf("restart of all: connected after %s, %s of processor time each", took, (processor()-began)/time.Duration(n))
}

// processor returns the processor time of this process so far.
func processor() time.Duration {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		panic(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// connect waits until all agents have the connections that they should have, and are equal.
func (f *fleet) connect() time.Duration {
	f.t.Helper()
	all := len(f.agents) - 1
	if all > 64 {
		all = 6 // its links
	}
	took, left := within(2*time.Minute, func() string {
		for _, a := range f.agents {
			if c := a.Connected(); c < all {
				return fmt.Sprintf("a%d has %d peers", a.place, c)
			}
		}
		return f.differ()
	})
	if left != "" {
		f.t.Fatal("fleet does not come up: ", left)
	}
	return took
}

// askAll asks all agents for their state by way of one, as `syncagent hosts` does.
func (f *fleet) askAll(limit time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	asker := f.agents[len(f.agents)-1]
	direct, asked, began := asker.Connected(), time.Now(), processor()
	var all sync.WaitGroup
	for _, a := range f.agents[:len(f.agents)-1] {
		all.Go(func() {
			if _, err := asker.Node.Report(ctx, record.KeyOf(a.Key)); err != nil {
				f.t.Errorf("a%d does not answer: %v", a.place, err)
			}
		})
	}
	all.Wait()
	f.t.Logf("hosts: all have answered after %s, %d of them over others, %s of processor time in all", time.Since(asked), len(f.agents)-1-direct, processor()-began)
}

// changePolicy puts another policy in force everywhere.
func (f *fleet) changePolicy() {
	text := strings.Replace(string(acl.Unsigned(f.Policy)), "serial 1\n", "serial 2\n", 1)
	f.Policy = acl.Sign([]byte(text), f.ID, member.KeyOf("admin"))
	began := processor()
	sent := f.bytesDuring(func() {
		if err := f.agents[0].Store.SetPolicy(context.Background(), f.Policy); err != nil {
			f.t.Fatal(err)
		}
		took, left := within(time.Minute, func() string {
			for _, a := range f.agents {
				if a.Store.Policy().Serial() != 2 {
					return fmt.Sprintf("a%d has the old policy", a.place)
				}
			}
			return ""
		})
		if left != "" {
			f.t.Error(left)
		}
		f.t.Logf("policy of %d bytes: in force everywhere after %s", len(f.Policy), took)
		time.Sleep(5 * time.Second)
	})
	f.t.Logf("policy: %d bytes sent and %s of processor time by each agent within 5 s", sent, (processor()-began)/time.Duration(len(f.agents)))
}

// bytesDuring returns the mean of what each agent sent meanwhile.
func (f *fleet) bytesDuring(do func()) int64 {
	total := func() (sum int64) {
		for i := range f.network.Sent {
			sum += f.network.Sent[i].Load()
		}
		return sum
	}
	before := total()
	do()
	return (total() - before) / int64(len(f.agents))
}

// watchers note when each agent shows a path first.
type watchers struct {
	cancel context.CancelFunc
	done   sync.WaitGroup
	mu     sync.Mutex
	seen   map[string][]time.Time
	agents int
}

func watchAll(f *fleet) *watchers {
	ctx, cancel := context.WithCancel(context.Background())
	w := &watchers{cancel: cancel, seen: map[string][]time.Time{}, agents: len(f.agents)}
	for _, a := range f.agents {
		w.done.Go(func() {
			err := a.Store.Watch(ctx, crdtstore.WatchOptions{Prefixes: []string{"/put"}}, func(e crdtstore.Event) error {
				if e.Type == crdtstore.EventPut {
					w.mu.Lock()
					w.seen[e.Item.Path] = append(w.seen[e.Item.Path], time.Now())
					w.mu.Unlock()
				}
				return nil
			})
			if !errors.Is(err, context.Canceled) {
				f.t.Errorf("a%d: watch: %v", a.place, err)
			}
		})
	}
	return w
}

func (w *watchers) stop() {
	w.cancel()
	w.done.Wait()
}

// delays returns how long each put took to the last agent, of those that all have seen.
func (w *watchers) delays(made map[string]time.Time) (delays []time.Duration) {
	for path, at := range made {
		if seen := w.seen[path]; len(seen) >= w.agents {
			delays = append(delays, slices.MaxFunc(seen, time.Time.Compare).Sub(at))
		}
	}
	return delays
}
