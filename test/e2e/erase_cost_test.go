package e2e

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"syncagent/test/process"
)

var erasePaths = flag.Int("erase.paths", 10_000, "paths in BenchmarkErasedPath, and most paths in BenchmarkErasePrefix")

// BenchmarkErasePrefix measures the CPU time that the agent and the command need for `erase -r` of deleted paths, beside a mirror. It
// begins with 1,000 paths, and takes ten times as many in each step.
func BenchmarkErasePrefix(b *testing.B) {
	defer func(usual time.Duration) { process.Patience = usual }(process.Patience)
	process.Patience = time.Hour
	for paths := 1000; paths <= *erasePaths; paths *= 10 {
		b.Run(fmt.Sprint("paths=", paths), func(b *testing.B) {
			var spent time.Duration
			for b.Loop() {
				spent += cpuOfErasure(b, paths)
			}
			b.ReportMetric(0, "ns/op") // it includes the setup
			b.ReportMetric(spent.Seconds()/float64(b.N), "cpu-s")
		})
	}
}

func cpuOfErasure(b *testing.B, paths int) time.Duration {
	f := process.NewFleet(b, "a")
	h := f.Hosts[0]
	h.Configure(fmt.Sprintf("mirrors:\n  - {prefix: /other, dir: %s/out}\n", h.Dir))
	f.StartWith(process.Everything)
	defer h.Stop()
	for n := range paths / 1000 {
		values := thousand(fmt.Sprintf("/keys/%04d", n))
		h.MustBatch(values)
		for path := range values {
			values[path] = "" // a delete
		}
		h.MustBatch(values)
	}
	before := processorTime(b, h)
	command := h.Command("erase", "-r", "/keys", "-y", "--timeout", "1h")
	if out, err := command.CombinedOutput(); err != nil {
		b.Fatalf("%v: %s", err, out[max(0, len(out)-1000):])
	}
	return processorTime(b, h) - before + command.ProcessState.UserTime() + command.ProcessState.SystemTime()
}

// BenchmarkErasedPath measures what orders add to the disk and to the heap of an agent, for each path. The paths have no history, so
// their erasure frees nothing.
func BenchmarkErasedPath(b *testing.B) {
	defer func(usual time.Duration) { process.Patience = usual }(process.Patience)
	process.Patience = time.Hour
	for b.Loop() {
		h := process.StartFleet(b, []string{process.Everything}, "a").Hosts[0]
		for n := range *erasePaths / 1000 {
			h.MustBatch(thousand(fmt.Sprintf("/keys/%04d", n)))
		}
		diskBefore, heapBefore := sizesAfterErasure(b, h, "/absent") // so both sizes are those of a rewritten store
		disk, heap := sizesAfterErasure(b, h, "/keys")
		h.Stop()
		b.ReportMetric(float64(disk-diskBefore)/float64(*erasePaths), "disk-B/path")
		b.ReportMetric(float64(heap-heapBefore)/float64(*erasePaths), "heap-B/path")
	}
	b.ReportMetric(0, "ns/op")
}

// sizesAfterErasure erases a prefix and restarts the agent. It returns the bytes of the data directory and of the live heap.
func sizesAfterErasure(b *testing.B, h *process.Host, prefix string) (disk, heap int64) {
	h.Must("erase", "-r", prefix, "-y", "--timeout", "1h")
	h.Stop()
	disk = diskUsage(h.Data())
	h.Start()
	var profile strings.Builder
	for range 3 { // pools outlast one collection
		profile.Reset()
		if err := h.Client.Fetch(b.Context(), "/debug/pprof/heap?gc=1&debug=1", &profile); err != nil {
			b.Fatal(err)
		}
	}
	_, figure, _ := strings.Cut(profile.String(), "# HeapAlloc = ")
	if _, err := fmt.Sscan(figure, &heap); err != nil {
		b.Fatal(err)
	}
	return disk, heap
}
