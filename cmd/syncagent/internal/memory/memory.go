// Package memory keeps the process of `syncagent agent` small. It changes the garbage collector of the whole process, so package agent,
// which other programs embed, does not use it.
package memory

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	runtimemetrics "runtime/metrics"
	"sync"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"syncagent/internal/pause"
)

// garbageBytes is how much garbage may gather between two collections.
const garbageBytes = 32 << 20

// Limit makes the garbage collector work harder than by default: an agent shares its host with the services it is
// there for. By default garbage grows with what is in use, which in a busy agent is mostly buffers of badger. There is
// nothing in them to follow, so a collection costs no more beside 500 MB of them than beside 50. The operator's own GOGC and
// GOMEMLIMIT win.
var Limit = sync.OnceFunc(func() {
	if os.Getenv("GOGC") == "" {
		pace()
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(heapLimit(memlimit.FromCgroup))
	}
})

// heapLimit returns how much memory Go may use: at most two thirds of what the cgroups of this process allow it. The rest is for the
// files that badger maps, and for the commands of triggers.
func heapLimit(cgroup memlimit.Provider) int64 {
	const most = 512 << 20
	allowed, err := cgroup()
	if err != nil { // no limit, or none that can be read
		return most
	}
	return int64(min(most, allowed/3*2))
}

// pace sets what the next collection waits for, and does so again after it.
func pace() {
	debug.SetGCPercent(collectAt(read("/gc/heap/live:bytes")))
	type cycle struct{ _ *cycle } // alone in its memory, as it holds a pointer
	runtime.AddCleanup(new(cycle), func(struct{}) { pace() }, struct{}{})
}

// collectAt returns by how many percent the heap may grow when so many bytes of it were in use after a collection.
func collectAt(live uint64) int {
	return int(max(5, min(50, 100*garbageBytes/max(live, 1))))
}

const (
	tidyInterval = 10 * time.Second
	busyBytes    = 16 << 20 // allocated in one interval; an idle agent stays far below
)

// Tidy gives memory back to the host when a busy time is over. By itself the runtime keeps what an import needed for
// minutes, as nothing is allocated that would make it collect. With GOGC=off it forces no collection.
func Tidy(ctx context.Context) {
	if os.Getenv("GOGC") == "off" {
		return
	}
	var t tidy
	for pause.ForBeat(ctx, tidyInterval) {
		if t.due(allocated()) {
			debug.FreeOSMemory()
		}
	}
}

// tidy decides when to give memory back: in the first quiet interval after a busy one.
type tidy struct {
	last uint64 // bytes allocated since the start, at the last look
	busy bool
}

func (t *tidy) due(allocated uint64) bool {
	delta := allocated - t.last
	t.last = allocated
	if delta > busyBytes {
		t.busy = true
		return false
	}
	was := t.busy
	t.busy = false
	return was
}

func allocated() uint64 { return read("/gc/heap/allocs:bytes") }

// read returns a metric of the runtime.
func read(name string) uint64 {
	sample := []runtimemetrics.Sample{{Name: name}}
	runtimemetrics.Read(sample)
	return sample[0].Value.Uint64()
}
