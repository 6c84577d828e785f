package memory

import (
	"context"
	"os"
	"runtime/debug"
	"syscall"
	"time"

	"syncagent/internal/sys/pause"
)

const (
	tidyInterval = 10 * time.Second
	busyBytes    = 16 << 20 // allocated in one interval; an idle agent stays far below

	// leastGarbage is what a collection has to bring. An idle agent makes some in each interval, and the collection that the runtime
	// forces every two minutes lets it use the same memory again.
	leastGarbage = 1 << 20

	// tidyBudget is the CPU time that a quiet process may spend on tidying in an average interval: 0.2 ms a second.
	tidyBudget = 2 * time.Millisecond
)

// Tidy gives unused memory back to the host while the process is quiet. The runtime alone keeps what an import needed for minutes.
// It also lets garbage grow in proportion to the heap, which includes buffers of badger that were never touched.
// With GOGC=off, Tidy forces no collection.
func Tidy(ctx context.Context) {
	t := tidy{least: leastGarbage}
	t.run(ctx, debug.FreeOSMemory)
}

// run calls free whenever it is time to give memory back.
func (t *tidy) run(ctx context.Context, free func()) {
	if os.Getenv("GOGC") == "off" {
		return
	}
	for pause.ForBeat(ctx, tidyInterval) {
		if t.due(read("/gc/heap/allocs:bytes"), read("/gc/heap/live:bytes")) {
			before := cpuTime()
			free()
			t.done(cpuTime() - before)
		}
	}
}

// tidy decides when to give memory back: in the first quiet interval after a busy one, and later whenever garbage has gathered and
// the budget has paid for the last time. So a heap that is costly to collect is tidied less often.
type tidy struct {
	least uint64 // bytes of garbage that a collection has to bring

	allocated uint64        // bytes since the start, at the end of the last interval
	tidiedAt  uint64        // the same, when memory was last given back
	wasBusy   bool          // in an interval since then
	debt      time.Duration // the CPU time of that, less the budget of the intervals since
}

// due is called at the end of each interval, with the bytes that were allocated since the start and those that are in use.
func (t *tidy) due(allocated, live uint64) bool {
	busy := allocated-t.allocated > busyBytes
	t.allocated = allocated
	t.debt -= tidyBudget
	if busy {
		t.wasBusy = true
		return false
	}
	worthwhile := allocated-t.tidiedAt > max(live/16, t.least)
	return t.wasBusy || (worthwhile && t.debt <= 0)
}

// done records that memory was given back, and the CPU time that this took.
func (t *tidy) done(cost time.Duration) {
	*t = tidy{least: t.least, allocated: t.allocated, tidiedAt: t.allocated, debt: cost}
}

// cpuTime returns what all threads of the process have used.
func cpuTime() time.Duration {
	var used syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &used) // it fails only for wrong arguments
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
