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
		for _, c := range configsOf(seed) {
			if failure := runBroken(c); failure != "" {
				t.Fatalf("%+v: %.200s", c, failure)
			}
		}
	}
}

// runBroken runs a history. A store with a fault in it may also panic.
func runBroken(c simConfig) (failure string) {
	defer func() {
		if r := recover(); r != nil {
			failure = fmt.Sprint(r)
		}
	}()
	failure, _ = runSim(c)
	return failure
}
