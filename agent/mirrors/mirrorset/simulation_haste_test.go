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

// Here nothing has time to settle: writes, restarts and the repair come in the middle of trials, rollbacks and retries. Some services
// are down from the start, and a bad file may take others down for good. The model requires:
//
//   - The bad file reaches one working service, or two if it takes services down or hosts go off.
//   - The repair reaches every host that is on and whose service works, within a minute of the last event.
//
// The flags -hosts.seed and -hosts.seeds choose the seeds.
func TestG14_SimulatedHaste(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for seed := *simSeed; seed < *simSeed+*simSeeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { newHaste(t, seed).run() })
		})
	}
}

type haste struct {
	*world
	bad     string     // the value
	down    []*simHost // their services, before the bad file came
	frail   bool       // the bad file takes services down
	outages bool       // hosts go off
	began   time.Time
}

func newHaste(t *testing.T, seed uint64) *haste {
	dice := rand.New(rand.NewPCG(seed, 4))
	one := func(in int) bool { return dice.IntN(in) == 0 }
	common := hostKind{template: one(4), probe: !one(3), check: one(6)}
	kinds := make([]hostKind, 6)
	for n := range kinds {
		kinds[n] = common
		kinds[n].service, kinds[n].swap, kinds[n].rollback = one(2), one(4), !common.probe || one(2)
	}
	s := &haste{world: worldOf(t, seed, kinds), frail: !one(3) && !common.check, outages: one(3)}
	s.dice = dice
	s.sortByTurn()
	for _, h := range s.hosts {
		s.boot(h)
	}
	time.Sleep(simSettle / 2)
	for n, h := range s.hosts {
		switch {
		case common.probe && n < 3 && one(4): // without a probe, nothing tells such a host from one that the change took down
			s.makeIll(h)
		case s.frail:
			s.makeFrail(h)
		}
		t.Logf("%s %+v, down: %t", h.name, h.hostKind, h.ill())
	}
	t.Logf("frail: %t, outages: %t", s.frail, s.outages)
	return s
}

// run has a bad file follow the repair of another one as soon as all hosts have that.
func (s *haste) run() {
	s.began = time.Now()
	for range 2 {
		s.down = slices.DeleteFunc(slices.Clone(s.hosts), func(h *simHost) bool { return !h.ill() })
		s.breakAndRepair()
		lacks := func(h *simHost) bool {
			return !h.ill() && (h.state() != s.state() || !strings.Contains(h.String(), ": ok"))
		}
		for limit := time.Now().Add(time.Minute); slices.ContainsFunc(s.started(), lacks); time.Sleep(time.Second / 2) {
			if time.Now().After(limit) {
				s.t.Fatalf("the store has %q\n%s", s.state(), s.world)
			}
		}
	}
}

func (s *haste) breakAndRepair() {
	file := []string{"site", "added"}[s.dice.IntN(2)]
	s.bad = s.next("bad") + "."
	s.then(s.write(map[string]string{file: s.bad}))
	for range s.dice.IntN(8) {
		s.then(s.disturb(s.outages))
	}
	repair := s.next("good")
	if s.dice.IntN(3) == 0 {
		repair = ""
	}
	s.then(s.write(map[string]string{file: repair}))
	for range s.dice.IntN(3) {
		s.then(s.disturb(false))
	}
}

// then waits after an event, often for less than a trial takes, and counts the services that the bad file has reached.
func (s *haste) then(event string) {
	s.t.Log(time.Since(s.began).Round(time.Millisecond), event)
	longest := []time.Duration{time.Second, 5 * time.Second, 30 * time.Second}[s.dice.IntN(3)]
	time.Sleep(time.Duration(s.dice.Int64N(int64(longest))))
	reached := slices.DeleteFunc(slices.Clone(s.hosts), func(h *simHost) bool {
		return slices.Contains(s.down, h) || !strings.Contains(fmt.Sprint(h.saw("ran"), h.saw("checked")), s.bad)
	})
	if len(reached) > 2 || len(reached) > 1 && !s.frail && !s.outages {
		s.t.Fatalf("after %s the bad file has reached %d hosts\n%s", time.Since(s.began), len(reached), s.world)
	}
}

// disturb does something that neither repairs nor worsens the change. It prefers the hosts that go first.
func (s *haste) disturb(outages bool) string {
	h := s.hosts[min(s.dice.IntN(len(s.hosts)), s.dice.IntN(len(s.hosts)))]
	switch n := s.dice.IntN(8); {
	case n < 3:
		return s.write(map[string]string{s.next("extra"): "1"})
	case n == 3:
		s.restartAll()
		return "all restart"
	case h.stop == nil:
		h.start()
		return h.name + " returns"
	case n < 6 && outages && len(s.started()) > 3:
		h.switchOff()
		return h.name + " goes off"
	}
	h.stop()
	h.start()
	return h.name + " restarts"
}
