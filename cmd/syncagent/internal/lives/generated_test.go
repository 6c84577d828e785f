package lives

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/test/testkit"
)

// Tables of examples miss the pair of features that nobody thought of. So here a seed makes a fleet and its history, and a judge compares
// the outcome with the manual. The files generated_*_test.go have one part each:
//
//	values    what the operator writes: every value is a word that occurs once, and says whom it harms
//	apps      the mirrors and templates that a role can have
//	commands  the checks, restarts and probes of their applications
//	record    what those commands have seen, and what the operator has done
//	fleet     roles, hosts and rights
//	history   the operator's changes, repairs and erasures
//	chapters  the kinds of stories of which a history is made; those about waves, rollouts, locks and starts have files of their own
//	subjects  which fleets and chapters a seed gets
//	deploy    the commands that make one change
//	services  the services file, which one host may follow
//	troubles  what happens to hosts meanwhile
//	laws      the judge, with spread, pace, restarts, lock and secrecy in files of their own
//	limits    its exceptions
//	stories   rare histories that are written out
//
// The seed fixes the fleet and the history. It does not fix the order of hosts in waves, which depends on the network's random ID, nor the
// order of goroutines. So a seed that failed may need some runs to fail again.

var (
	firstSeed     = flag.Uint64("seed", 0, "the first seed of the generated deploys and commits; 0: that of SYNCAGENT_TEST_SEED")
	seedCount     = flag.Uint64("seeds", 2, "number of seeds of the generated deploys")
	deployFeature = flag.String("deploys.with", "", "run only the generated fleets with these parts of the names of features, such as restart_lock+no waves")
	deployStop    = flag.Bool("deploys.stop", false, "end the generated deploys at the first seed that fails")
	deployTrace   = flag.Bool("deploys.trace", false, "print the history of a generated fleet even if it passes")
)

// TestGeneratedDeploys is not parallel, because a fleet may have a host with units.
func TestGeneratedDeploys(t *testing.T) {
	testkit.Slow(t)
	first, seen := *firstSeed, tally{}
	if first == 0 {
		first = testkit.Seed(t)
	}
	t.Cleanup(func() { t.Log(seen) })
	for seed := first; seed < first+*seedCount; seed++ {
		passed := t.Run(fmt.Sprint(seed), func(t *testing.T) { judgeSeed(t, seed, seen) })
		if !passed && *deployStop {
			return
		}
	}
}

// judgeSeed lets the history of a seed happen to its fleet.
func judgeSeed(t *testing.T, seed uint64, seen tally) {
	withHistory(t, seed, seen, func(h *history) {
		h.estate.draw()
		h.draw()
		for wanted := range strings.SplitSeq(*deployFeature, "+") {
			text, without := strings.CutPrefix(wanted, "no ")
			if slices.ContainsFunc(h.features, func(f string) bool { return strings.Contains(f, text) }) == without {
				h.t.Skip("the fleet has other features")
			}
		}
		for _, feature := range h.features {
			seen.add("feature", feature)
		}
		h.unfold()
	})
}

// withHistory runs a test in virtual time, with a fleet that has only ci so far.
func withHistory(t *testing.T, seed uint64, seen tally, test func(*history)) {
	today := time.Now()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(today)) // virtual time begins in 2000, and the kernel would date all files far in its future
		test(newHistory(newEstate(t, seed, seen)))
	})
}

// tally counts how often each feature, event and exception occurred. It shows what a run that passes has really tested.
type tally map[string]int

func (t tally) add(topic, what string) { t[topic+": "+what]++ }

func (t tally) String() string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(t)) {
		fmt.Fprintf(&text, "\n%6d %s", t[name], name)
	}
	return text.String()
}

// luck makes the choices of a seed.
type luck struct{ *rand.Rand }

// newLuck returns one of the independent streams of a seed.
func newLuck(seed uint64, stream int) luck { return luck{rand.New(rand.NewPCG(seed, uint64(stream)))} }

func (l luck) percent(n int) bool { return l.IntN(100) < n }

func oneOf[T any](l luck, choices ...T) T { return choices[l.IntN(len(choices))] }

// those returns the elements that meet a condition.
func those[T any](all []T, is func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(one T) bool { return !is(one) })
}
