package crdtstore

import "flag"

// Tests that try many cases find more the longer they run. `make test-all` runs a sample of each, `make simulate` all cases,
// and -seeds or -seed what is asked for.
var (
	long     = flag.Bool("long", false, "run all cases, not a sample")
	oneSeed  = flag.Uint64("seed", 0, "run only this seed; with -seeds: begin with it")
	allSeeds = flag.Uint64("seeds", 0, "how many seeds to run; 0: as many as -long says")
)

// sample returns few, or with -long all.
func sample(few, all int) int {
	if *long {
		return all
	}
	return few
}

// seedsToRun returns the first seed and their number.
func seedsToRun(few, all int) (first, count uint64) {
	switch {
	case *allSeeds != 0:
		return max(*oneSeed, 1), *allSeeds
	case *oneSeed != 0:
		return *oneSeed, 1
	}
	return 1, uint64(sample(few, all))
}
