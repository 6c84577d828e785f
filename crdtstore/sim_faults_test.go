//go:build faults

package crdtstore

import (
	"fmt"
	"testing"
)

// TestSimulationWithAFault runs seeds until one fails. test/planted_test.go runs it with bugs in the store, and requires that.
func TestSimulationWithAFault(t *testing.T) {
	first, count := seedsToRun(8, 8)
	for seed := first; seed < first+count; seed++ {
		if failure := runBroken(seed); failure != "" {
			t.Fatalf("seed %d: %.200s", seed, failure)
		}
	}
}

// runBroken runs a seed. A store with a fault in it may also panic.
func runBroken(seed uint64) (failure string) {
	defer func() {
		if r := recover(); r != nil {
			failure = fmt.Sprint(r)
		}
	}()
	failure, _ = runSim(configOf(seed))
	return failure
}
