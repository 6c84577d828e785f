package chaos

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"syncagent/internal/test/testkit"
	"syncagent/test/process"
)

const (
	writers   = 2  // for each host
	hotPaths  = 20 // that all hosts write and mirror
	faultTime = 6 * time.Second
	leastAcks = 20 // by each host in a round, for the round to count
)

func TestChaos(t *testing.T) {
	need(t)
	s := *seed
	if s == 0 {
		s = testkit.Seed(t)
	}
	t.Logf("go test ./test/chaos -v -rounds=%d -seed=%d", *rounds, s)
	w := newWorld(t, rand.New(rand.NewPCG(s, 0)))
	faults := w.possible(t)
	w.r.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	var heals []time.Duration
	for number := range *rounds {
		took, err := w.round(t, number, faults[number%len(faults)])
		if err != nil {
			t.Fatal(err)
		}
		heals = append(heals, took)
	}
	slices.Sort(heals)
	t.Logf("%d acknowledged paths, %d heals: p50 %s, longest %s", len(w.history.acked), len(heals), heals[len(heals)/2], heals[len(heals)-1])
}

// newWorld makes a network of five hosts, three of which have a file system of their own.
func newWorld(t *testing.T, r *rand.Rand) *world {
	hosts := process.NewHosts(t, "a", "b", "c", "d", "e")
	w := &world{r: r, lan: newLAN(t, len(hosts)), history: newHistory()}
	for i, kind := range []string{"", "", "tmpfs", "ext4", "ext4"} {
		h := hosts[i]
		// The whole name space of files is shared: only so a file system that is unmounted is gone.
		h.Enter = []string{"nsenter", "--net=/run/netns/" + w.lan.namespace(i)}
		h.Listen = []string{"/ip4/" + address(i) + "/tcp/7424", "/ip4/" + address(i) + "/udp/7424/quic-v1"}
		h.Env = settings
		own, err := makeDisk(t, kind, h.Data())
		if err != nil {
			t.Logf("not done here: faults of %s's disk: %v", h.Name, err)
			own = &disk{}
		}
		w.hosts = append(w.hosts, &host{Host: h, place: i, disk: own})
	}
	f := process.Join(t, hosts...)
	for i, h := range w.hosts {
		h.mirror(t, i == 1 && long())
	}
	f.StartWith(process.Everything)
	f.Converge()
	for _, h := range w.hosts {
		h.watchFiles(t)
	}
	return w
}

// long reports whether the run has time for a fault that lasts until the agent has noticed it.
func long() bool { return *rounds >= len(hostFaults) || *only != "" }

// possible returns the host faults that were asked for and that this machine can do, and names the others.
func (w *world) possible(t *testing.T) (faults []fault) {
	asked := strings.Split(*only, ",")
	for _, f := range hostFaults {
		switch {
		case *only != "" && !slices.Contains(asked, f.name):
		case len(w.with(f)) == 0 || f.seam && os.Getenv("SYNCAGENT_TEST_PROGRAM") != "":
			t.Logf("not done here: %s", f.name)
		default:
			faults = append(faults, f)
		}
	}
	if len(faults) == 0 {
		t.Fatal("no fault is left to do")
	}
	return faults
}

// with returns the hosts that a fault can befall.
func (w *world) with(f fault) (hosts []*host) {
	for _, h := range w.hosts {
		if (f.disk == "" || h.disk.kind == f.disk) && (!f.mount || h.files.server != nil) {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// round lets a fault of a host and one of the network happen under traffic, heals them, and looks. It gives how long the
// agents took to be equal.
func (w *world) round(t *testing.T, number int, f fault) (time.Duration, error) {
	hosts := w.with(f)
	h := hosts[w.r.IntN(len(hosts))]
	n := fault{name: "good", begin: func(*world, *host) error { return nil }}
	if !f.alone {
		n = networkFaults[w.r.IntN(len(networkFaults))]
	}
	other := w.hosts[w.r.IntN(len(w.hosts))]
	name := fmt.Sprintf("round %d: %s on %s, network: %s (%s)", number, f.name, h.Name, n.name, other.Name)

	w.history.startCounts()
	stop := make(chan struct{})
	var clients sync.WaitGroup
	for _, c := range w.hosts {
		for id := range writers {
			r := rand.New(rand.NewPCG(w.r.Uint64(), 0))
			clients.Go(func() { w.history.writer(c, id, number*1_000_000, r, stop) })
		}
	}
	// Traffic before, during and between, however slow the machine is.
	err := eventually(startLimit, func() error { return w.history.busy(w.hosts) })
	began := time.Now()
	if err == nil {
		err = n.begin(w, other)
	}
	if err == nil {
		err = f.begin(w, h)
	}
	if err == nil {
		time.Sleep(max(time.Second, faultTime-time.Since(began)))
	}
	close(stop)
	clients.Wait()
	if err == nil && f.end != nil {
		err = f.end(w, h)
	}
	within := *limit
	if f.rebuilt {
		within = startLimit
	}
	var took time.Duration
	if err == nil {
		took, err = w.heal(within)
	}
	if err == nil {
		err = w.check()
	}
	if err == nil {
		err = w.clearAsides(f.rebuilt)
	}
	if err != nil {
		return 0, fmt.Errorf("%s: %w", name, err)
	}
	t.Logf("%s: %s, equal %s after the heal", name, w.history.traffic(), took)
	return took, nil
}

// clearAsides removes the damaged stores, as their alarm asks once all hosts are equal. There may be some only if a fault
// damaged one.
func (w *world) clearAsides(may bool) error {
	for _, h := range w.hosts {
		for _, aside := range h.asides() {
			if !may {
				return fmt.Errorf("%s was set aside, though nothing damaged it", aside)
			}
			if err := os.RemoveAll(aside); err != nil {
				return err
			}
		}
	}
	return nil
}

// heal ends what the network suffers, starts what stopped, and waits until all agents are equal.
func (w *world) heal(within time.Duration) (time.Duration, error) {
	for _, h := range w.hosts {
		if err := h.start(); err != nil {
			return 0, err
		}
	}
	if err := w.lan.heal(); err != nil {
		return 0, err
	}
	healed := time.Now()
	err := eventually(within, func() error { return equal(w.hosts) })
	took := time.Since(healed).Round(time.Millisecond)
	if err != nil {
		return 0, fmt.Errorf("not equal after %s: %w", took, err)
	}
	return took, nil
}

// check compares what all hosts show with the history. A round with too little traffic is void.
func (w *world) check() error {
	if err := w.history.busy(w.hosts); err != nil {
		return fmt.Errorf("void: %w", err)
	}
	for _, h := range w.hosts {
		all, err := h.list(startLimit, "/")
		if err != nil {
			return fmt.Errorf("%s: list: %w", h.Name, err)
		}
		w.history.read(h.Name, all)
		if err := errors.Join(w.history.check(h.Name, all), h.truthful()); err != nil {
			return err
		}
	}
	return nil
}
