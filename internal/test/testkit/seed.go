package testkit

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

const variable = "SYNCAGENT_TEST_SEED"

// Seed returns the seed of a test, and logs how to get it again.
//
// The seed is fixed, so that a commit passes or fails by what it changed. SYNCAGENT_TEST_SEED=random draws new seeds, as `make chaos`
// does; a number repeats the run that printed it.
func Seed(t testing.TB) uint64 {
	t.Helper()
	var seed uint64
	switch text := os.Getenv(variable); text {
	case "":
		seed = 1
	case "random":
		seed = rand.Uint64() >> 16 // leaves room to count on from it
	default:
		var err error
		seed, err = strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("%s is %q: give a number, or the word random", variable, text)
		}
	}
	t.Logf("%s=%d", variable, seed)
	return seed
}
