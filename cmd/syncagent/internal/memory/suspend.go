package memory

import (
	"context"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
)

// The runtime collects every two minutes even if there is no garbage, which takes a quarter of the CPU time of an idle service. It does
// not do so while GOGC is off. So a service that has been tidied *suspends* the usual pace until its next collection, and a memory
// limit starts that one if work comes before the next tidying.

// leastGrowth is by how much a small heap may grow during a suspension.
const leastGrowth = 4 << 20

// suspension numbers the suspensions, because the runtime may report the end of one after the next has begun.
var suspension struct {
	sync.Mutex
	last int
}

// TidyService is Tidy for a process that does not call Limit, and is idle for most of its life. With the operator's own GOGC or
// GOMEMLIMIT, it is the same as Tidy.
func TidyService(ctx context.Context) {
	if os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != "" {
		Tidy(ctx)
		return
	}
	t := tidy{least: leastGarbage / 2} // no forced collection lets it use that memory again
	t.run(ctx, func() {
		runtime.GC() // pools keep their buffers until a second collection, and none follows soon
		debug.FreeOSMemory()
		suspend()
	})
}

// suspend has the next collection wait for the growth of the heap alone. Call it after unused memory has been given back.
func suspend() {
	suspension.Lock()
	defer suspension.Unlock()
	suspension.last++
	this := suspension.last

	used := read("/memory/classes/total:bytes") - read("/memory/classes/heap/released:bytes")
	debug.SetMemoryLimit(int64(used + max(read("/gc/heap/live:bytes"), leastGrowth)))
	debug.SetGCPercent(-1)
	afterCollection(func() {
		suspension.Lock()
		defer suspension.Unlock()
		if suspension.last == this {
			debug.SetGCPercent(usualPercent)
			debug.SetMemoryLimit(math.MaxInt64)
		}
	})
}
