package wave

import (
	"slices"
	"testing"
	"time"

	"syncagent/internal/test/testkit"
)

func writes(count int, gap time.Duration, each, last effect) (w []release) {
	for i := range count {
		w = append(w, release{2*time.Second + time.Duration(i)*gap, each})
	}
	w[count-1].effect = last
	return w
}

var scenarios = []scenario{
	{name: "good", writes: writes(1, 0, good, good), within: time.Minute},
	{name: "good, ten in ten seconds", writes: writes(10, time.Second, good, good), within: time.Minute},
	{name: "good, faults", writes: writes(1, 0, good, good), faults: true, within: 6 * time.Minute},
	{name: "good, answers are lost", writes: writes(1, 0, good, good), lossy: true, within: 2 * time.Minute},
	{name: "good, faults, answers are lost", writes: writes(1, 0, good, good), faults: true, lossy: true, within: 6 * time.Minute},
	{name: "good, cut for three minutes", writes: writes(1, 0, good, good), cut: 3 * time.Minute, within: 5 * time.Minute},
	{name: "good, one mirror never follows", writes: writes(1, 0, good, good), passive: true, within: 3 * time.Minute},
	{name: "good, two at a time", writes: writes(1, 0, good, good), steps: Steps{"1", "+2"}, within: 12 * time.Minute},
	{name: "good, a tenth at a time", writes: writes(1, 0, good, good), steps: Steps{"1", "+10%"}, within: 4 * time.Minute},
	{name: "bad", writes: writes(1, 0, refuse, refuse), reached: 1},
	{name: "bad, ten in ten seconds", writes: writes(10, time.Second, refuse, refuse), reached: 1},
	{name: "bad, answers are lost", writes: writes(1, 0, refuse, refuse), lossy: true, reached: 1},
	{name: "bad, faults", writes: writes(1, 0, refuse, refuse), faults: true, reached: 2},
	{name: "bad, cut before", writes: writes(1, 0, refuse, refuse), cut: 3 * time.Minute, cutFirst: true, reached: 1},
	{name: "bad, cut meanwhile", writes: writes(1, 0, refuse, refuse), cut: 3 * time.Minute, reached: 1},
	{name: "bad after a while", writes: writes(1, 0, late, late), reached: 1},
	{name: "bad, repaired after half a minute", writes: writes(2, 30*time.Second, refuse, good), reached: 1, within: time.Minute},
	{name: "bad, the first host comes later", writes: writes(1, 0, refuse, refuse), away: true, reached: 1},
	{name: "the host vanishes", writes: writes(1, 0, kills, kills), reached: 2},
	{name: "the host vanishes, then all lose power", writes: writes(1, 0, kills, kills), blackout: 12 * time.Minute, watched: 13 * time.Minute, reached: 2},
	{name: "it takes others along", writes: writes(1, 0, takeSite, takeSite), reached: 6},
	{name: "bad on three of ten", writes: writes(1, 0, some, some), steps: Steps{"1", "+10%"}, reached: 14},
	{name: "good, the first hosts run no commands", writes: writes(1, 0, good, good), partial: true, within: 2 * time.Minute},
	{name: "bad, the first hosts run no commands", writes: writes(1, 0, refuse, refuse), partial: true, reached: 1},
	{name: "bad, the first host is switched off", writes: writes(1, 0, refuse, refuse), off: 30 * time.Second, reached: 1},
	{name: "bad, all hosts lose power", writes: writes(1, 0, refuse, refuse), blackout: 30 * time.Second, reached: 1},
	{name: "bad, repaired when the first host has just been switched off", writes: writes(2, 30*time.Second, refuse, good), off: 30 * time.Second,
		reached: 1, within: time.Minute},
	{name: "bad, repaired when the first host has just lost power", writes: writes(2, 30*time.Second, refuse, good), off: 30 * time.Second,
		lingers: 30 * time.Second, reached: 1, within: time.Minute},
	{name: "the host vanishes, repaired", writes: writes(2, 25*time.Second, kills, good), reached: 1, within: time.Minute},
	{name: "300 hosts, good", size: 300, writes: writes(1, 0, good, good), within: time.Minute, asks: 150},
	{name: "300 hosts, good, a tenth has the mirror", size: 300, notParticipating: 9, writes: writes(1, 0, good, good), within: time.Minute, asks: 50},
	{name: "300 hosts, good, faults", size: 300, writes: writes(1, 0, good, good), faults: true, within: 7 * time.Minute},
	{name: "300 hosts, bad", size: 300, writes: writes(1, 0, refuse, refuse), reached: 1, asks: 40, watched: time.Minute},
	{name: "300 hosts, the host vanishes", size: 300, writes: writes(1, 0, kills, kills), reached: 1, watched: time.Minute},
	{name: "250 hosts, few links, good", size: 250, links: 6, writes: writes(1, 0, good, good), within: time.Minute, asks: 30, dials: 3},
	{name: "250 hosts, few links, bad", size: 250, links: 6, writes: writes(1, 0, refuse, refuse), reached: 1, asks: 15, dials: 1, watched: time.Minute},
	{name: "100 hosts, few links, the second step vanishes", size: 100, links: 3, writes: writes(1, 0, killsNext, killsNext), reached: 10},
	{name: "70 hosts, few links, the first host vanishes", size: 70, links: 1, writes: writes(1, 0, kills, kills), reached: 2, dials: 3},
}

// inLargeNetworks returns the scenarios without a size again, for hosts that follow each other.
func inLargeNetworks() (large []scenario) {
	for _, s := range scenarios {
		if s.size > 0 {
			continue
		}
		s.size, s.links = 70, 3
		few, dead, mixed := s, s, s
		few.name = "few links, " + s.name
		dead.name, dead.dead = "most are dead, "+s.name, 7
		mixed.name, mixed.earlier = "two releases, "+s.name, 3
		large = append(large, few, dead, mixed)
	}
	return large
}

// TestG14_Networks holds G14 in random networks, and how far a bad version gets.
func TestG14_Networks(t *testing.T) {
	t.Parallel()
	for _, s := range slices.Concat(scenarios, inLargeNetworks()) {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			if s.links > 0 {
				testkit.Slow(t)
			}
			var reached, times, questions, dials []int
			never := 0
			seeds := uint64(*networks)
			if s.size > 0 {
				seeds = (seeds + 4) / 5
			}
			for seed := range seeds {
				n := newNetwork(s, seed)
				n.run()
				reached, questions = append(reached, len(n.bad)), append(questions, n.questions/len(n.hosts))
				dials = append(dials, n.dialled)
				if n.everywhere == 0 {
					never++
				} else {
					times = append(times, int(n.everywhere/time.Second))
				}
				switch {
				case len(n.early) > 0 && !(n.lossy && n.faults): // a host that returns may miss who has taken its place
					t.Errorf("seed %d, %d hosts: %s", seed, len(n.hosts), n.early[0])
				case len(n.bad) > s.reached:
					t.Errorf("seed %d, %d hosts: the bad version reached %d", seed, len(n.hosts), len(n.bad))
				case s.asks > 0 && n.questions/len(n.hosts) > s.asks:
					t.Errorf("seed %d, %d hosts: each asks %d questions", seed, len(n.hosts), n.questions/len(n.hosts))
				case s.dials > 0 && n.dialled > s.dials*len(n.hosts):
					t.Errorf("seed %d, %d hosts: they dial %d times", seed, len(n.hosts), n.dialled)
				case s.within > 0 && (n.everywhere == 0 || n.everywhere > s.within):
					t.Errorf("seed %d, %d hosts: everywhere after %s", seed, len(n.hosts), n.everywhere)
				}
			}
			for _, list := range [][]int{reached, times, questions} {
				slices.Sort(list)
			}
			if len(times) == 0 {
				times = []int{0}
			}
			t.Logf("reached %d / %d, everywhere after %d / %d s, never %d, questions %d / %d, dials %d", reached[len(reached)/2], reached[len(reached)-1],
				times[len(times)/2], times[len(times)-1], never, questions[len(questions)/2], questions[len(questions)-1], slices.Max(dials))
		})
	}
}

func TestOnlyARepairPassesAHostThatHasJustGoneOff(t *testing.T) {
	t.Parallel()
	for _, repairs := range []bool{false, true} {
		turn, now := NewTurn(Steps{"1", "all"}, time.Second, ID{2}), time.Unix(1e9, 0)
		turn.See(now, []ID{{1}})
		if repairs {
			turn.MayRepair()
		}
		turn.Look(now.Add(time.Second), "change", nil, nil)
		if v := turn.Look(now.Add(time.Second+settle), "change", nil, nil); v.Take != repairs {
			t.Errorf("repairs: %t: %+v", repairs, v)
		}
	}
}

// A host that has refused the last change goes first with the next one, even if it comes later in the order.
func TestG14_HostThatWentFirstOutOfOrderIsWaitedForWhenItVanishes(t *testing.T) {
	t.Parallel()
	for _, last := range []Answer{{Kind: Waits, Queued: true}, {Kind: Tries}, {Kind: Healthy, For: time.Second}} {
		turn, now, canary := NewTurn(Steps{"1", "all"}, time.Minute, ID{1}), time.Unix(1e9, 0), ID{2}
		turn.Members([]ID{canary})
		if last.Kind == Waits { // it takes the change and vanishes between two questions
			turn.Recall(Blocker{Host: canary, Earlier: true})
		}
		look := func(after time.Duration, a Answer, connected ...ID) Verdict {
			return turn.Look(now.Add(after), "change", connected, func([]ID) map[ID]Answer { return map[ID]Answer{canary: a} })
		}
		look(0, last, canary)
		if v := look(giveUpAfter-time.Second, Answer{Kind: Away}); v.Take || v.Who != canary {
			t.Errorf("after the answer %+v it does not wait: %+v", last, v)
		}
		if v := look(giveUpAfter, Answer{Kind: Away}); !v.Take {
			t.Errorf("after the answer %+v it waits for too long: %+v", last, v)
		}
	}
}
