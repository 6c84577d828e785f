package memory

import (
	"math"
	"runtime"
	"runtime/debug"
	"testing"
	"time"
)

func isSuspended() bool { return int64(read("/gc/gogc:percent")) < 0 }

func hasUsualPace() bool {
	return read("/gc/gogc:percent") == usualPercent && read("/gc/gomemlimit:bytes") == math.MaxInt64
}

// A suspension must neither let garbage pile up, nor leave its small limit to a large job.
func TestWorkEndsASuspension(t *testing.T) {
	if !alone(t, "") {
		return
	}
	for range 2 {
		debug.FreeOSMemory()
		suspend()
		if !isSuspended() {
			t.Fatal("the runtime still forces collections")
		}
		var kept [][]byte
		for range 4 * leastGrowth >> 16 {
			kept = append(kept, make([]byte, 1<<16))
		}
		for deadline := time.Now().Add(time.Minute); !hasUsualPace(); time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("the usual pace has not returned")
			}
		}
		runtime.KeepAlive(kept)
	}
}
