package e2e

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"syncagent/test/process"
)

var erasePaths = flag.Int("erase.paths", 10_000, "most paths in BenchmarkErasePrefix")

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
