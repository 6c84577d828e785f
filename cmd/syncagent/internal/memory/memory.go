// Package memory keeps agents and services small, and short commands quick. It changes the runtime of the whole process, so package agent,
// which other programs embed, does not use it.
package memory

import (
	"os"
	"runtime"
	"runtime/debug"
	runtimemetrics "runtime/metrics"
	"sync"

	"github.com/KimMachineGun/automemlimit/memlimit"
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
	afterCollection(pace)
}

// afterCollection calls f once, soon after the next collection.
func afterCollection(f func()) {
	type cycle struct{ _ *cycle } // alone in its memory, as it holds a pointer
	runtime.AddCleanup(new(cycle), func(struct{}) { f() }, struct{}{})
}

// collectAt returns by how many percent the heap may grow when so many bytes of it were in use after a collection.
func collectAt(live uint64) int {
	return int(max(5, min(50, 100*garbageBytes/max(live, 1))))
}

// read returns a metric of the runtime.
func read(name string) uint64 {
	sample := []runtimemetrics.Sample{{Name: name}}
	runtimemetrics.Read(sample)
	return sample[0].Value.Uint64()
}
