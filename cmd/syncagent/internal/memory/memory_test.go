package memory

import (
	"math"
	"runtime"
	"testing"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

func TestHeapLimit(t *testing.T) {
	for allowed, want := range map[uint64]int64{300 << 20: 200 << 20, 8 << 30: 512 << 20, math.MaxUint64: 512 << 20} {
		if got := heapLimit(memlimit.Limit(allowed)); got != want {
			t.Errorf("a cgroup of %d bytes: %d, want %d", allowed, got, want)
		}
	}
	if got := heapLimit(func() (uint64, error) { return 0, memlimit.ErrNoLimit }); got != 512<<20 {
		t.Errorf("without a limit: %d", got)
	}
}

func TestCollectorIsPacedByBytes(t *testing.T) {
	for live, want := range map[uint64]int{0: 50, 4 << 20: 50, 2 * garbageBytes: 50, 4 * garbageBytes: 25, 8 * garbageBytes: 12, 1 << 40: 5} {
		if got := collectAt(live); got != want {
			t.Errorf("%d bytes in use: %d %%, want %d", live, got, want)
		}
	}
}

// Each collection sets what the next one waits for, up and down, for as long as the agent runs.
func TestCollectorFollowsTheHeap(t *testing.T) {
	t.Setenv("GOGC", "") // else the agent leaves the pace of the collector to it
	Limit()
	percent := func() uint64 { return read("/gc/gogc:percent") }
	for range 2 {
		ballast := make([]byte, 5*garbageBytes)
		collectUntil(t, func() bool { return percent() <= 20 })
		runtime.KeepAlive(ballast)
		collectUntil(t, func() bool { return percent() > 20 })
	}
}

func collectUntil(t *testing.T, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !ok(); {
		if time.Now().After(deadline) {
			t.Fatalf("the collector waits for %d %%", read("/gc/gogc:percent"))
		}
		runtime.GC()
	}
}
