package mirrorset

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/test/testkit"
)

// While a bad site is in the store, hosts go off and return, and unrelated files are written. The site reaches two hosts at most, and
// its repair reaches all. The flags are those of TestG14_SimulatedHosts.
func TestG14_SimulatedChurn(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for seed := *simSeed; seed < *simSeed+*simSeeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { churn(t, seed) })
		})
	}
}

func churn(t *testing.T, seed uint64) {
	dice := rand.New(rand.NewPCG(seed, 3))
	one := func(in int) bool { return dice.IntN(in) == 0 }
	kind, frail := hostKind{template: one(3), service: one(2), rollback: true, probe: one(2)}, one(3)
	w := worldOf(t, seed, slices.Repeat([]hostKind{kind}, 5))
	for _, h := range w.hosts {
		w.boot(h)
		if frail {
			w.makeFrail(h)
		}
	}
	time.Sleep(simSettle / 2)
	t.Logf("%+v, frail: %t", kind, frail)
	w.write(map[string]string{"site": "bad"})
	time.Sleep(simSettle / 4)
	reached := func() []*simHost {
		return slices.DeleteFunc(slices.Clone(w.hosts), func(h *simHost) bool { return !strings.Contains(fmt.Sprint(h.saw("ran")), "bad") })
	}
	for range 12 {
		h := w.hosts[dice.IntN(len(w.hosts))]
		if tried := reached(); len(tried) > 0 && one(2) {
			h = tried[dice.IntN(len(tried))]
		}
		switch {
		case one(2):
			t.Log(w.write(map[string]string{"extra": w.next("")}))
		case h.stop == nil:
			t.Log(h.name, "returns")
			h.start()
		case len(w.started()) > 2:
			t.Log(h.name, "goes off")
			h.switchOff()
		}
		pause := time.Duration(dice.Int64N(int64(simSettle / 2)))
		time.Sleep(pause)
		t.Log("after", pause, "it has reached", len(reached()))
		if len(reached()) > 2 {
			t.Fatal(strings.ReplaceAll(fmt.Sprint(reached()), "] h", "]\nh"))
		}
	}
	time.Sleep(simSettle / 2)
	ill := reached()
	w.settle(map[string]string{"site": "better"})
	w.wantCurrent(slices.DeleteFunc(w.started(), func(h *simHost) bool { return frail && slices.Contains(ill, h) })...)
}
