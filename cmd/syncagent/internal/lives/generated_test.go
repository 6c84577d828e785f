package lives

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/internal/bubble"
	"syncagent/internal/testkit"
)

// Tables of examples miss the pair of features that nobody thought of. So here a seed makes a fleet and its history, and a judge compares
// the outcome with the manual. The files generated_*_test.go have one part each:
//
//	values    what the operator writes: every value is a word that occurs once, and says whom it harms
//	apps      the mirrors and templates that a role can have, and the commands of their applications
//	record    what those commands have seen, and what the operator has done
//	fleet     roles, hosts and rights
//	history   the operator's changes, repairs and erasures
//	deploy    the commands that make one change
//	troubles  what happens to hosts meanwhile
//	laws      the judge, with spread and lock in files of their own
//	limits    its exceptions
//
// The seed fixes the fleet, the keys of its hosts and the history. It does not fix the order of goroutines or the jitter of agents, so
// a seed that failed may need some runs to fail again.

var (
	firstSeed     = flag.Uint64("seed", 0, "the first seed of the generated deploys; 0: that of SYNCAGENT_TEST_SEED")
	seedCount     = flag.Uint64("seeds", 2, "number of seeds of the generated deploys")
	deployFeature = flag.String("deploys.with", "", "skip the generated fleets that have no feature with this in its name")
	deployTrace   = flag.Bool("deploys.trace", false, "print the history of a generated fleet even if it passes")
)

func TestGeneratedDeploys(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	first, seen := *firstSeed, tally{}
	if first == 0 {
		first = testkit.Seed(t)
	}
	t.Cleanup(func() { t.Log(seen) })
	for seed := first; seed < first+*seedCount; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { judgeSeed(t, seed, seen) })
	}
}

// Each of these seeds has a rare meeting of features that one rule is for. A change to the generator's choices makes other fleets of
// them: then take that rule out, and look for a new seed that fails.
func TestG14_RareMeetingsOfGeneratedDeploys(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for name, seed := range map[string]uint64{
		"a repaired host waits for the one that it has stopped":       993363,
		"two hosts have each run another part of a write":             993623,
		"hosts that could not use their turn are released at once":    993771,
		"a repair leaves the stopped text of a template the same":     993304,
		"a rollout goes back over the part that a refuser had passed": 998291,
	} {
		t.Run(name, func(t *testing.T) { judgeSeed(t, seed, tally{}) })
	}
}

// judgeSeed lets the history of a seed happen to its fleet.
func judgeSeed(t *testing.T, seed uint64, seen tally) {
	today := time.Now()
	bubble.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(today)) // virtual time begins in 2000, and the kernel would date all files far in its future
		e := newEstate(t, seed, seen)
		if !slices.ContainsFunc(e.features, func(f string) bool { return strings.Contains(f, *deployFeature) }) {
			t.Skip("the fleet lacks the feature")
		}
		for _, feature := range e.features {
			seen.add("feature", feature)
		}
		newHistory(e).unfold()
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
