package mirror

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// BenchmarkPublishAndReplace10000Files reports the CPU time, user and system, in which a mirror in mode both publishes new files, and
// in which it then replaces all of them. A busy machine disturbs that less than the elapsed time.
func BenchmarkPublishAndReplace10000Files(b *testing.B) {
	const files, together = 10_000, 1000
	text := strings.Repeat("x", 1024)
	name := func(n int) string { return fmt.Sprintf("d%d/f%d", n%100, n) }
	var publish, replace time.Duration
	for b.Loop() {
		top, src := b.TempDir(), newFakeSource()
		src.clock = true
		m, err := New(src, Options{Prefix: "/p", Dir: filepath.Join(top, "out"), StateDir: filepath.Join(top, "state"), Mode: ModeBoth})
		if err != nil {
			b.Fatal(err)
		}
		m.settle = time.Nanosecond // it asks whether files are open, but does not wait for them to age
		cpuOfOnce(b, m)            // files before the first run would be no edits
		for n := range files {
			path := filepath.Join(m.o.Dir, name(n))
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				b.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
				b.Fatal(err)
			}
		}
		publish += cpuOfOnce(b, m)
		for first := 0; first < files; first += together {
			var ops []op
			for n := first; n < first+together; n++ {
				ops = append(ops, put("/p/"+name(n), text+"y"))
			}
			src.write(ops...)
		}
		replace += cpuOfOnce(b, m)
	}
	b.ReportMetric(float64(publish.Milliseconds())/float64(b.N), "publish-cpu-ms/op")
	b.ReportMetric(float64(replace.Milliseconds())/float64(b.N), "replace-cpu-ms/op")
}

// cpuOfOnce returns the CPU time of a single run.
func cpuOfOnce(b *testing.B, m *Mirror) time.Duration {
	used := func() time.Duration {
		var usage syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
			b.Fatal(err)
		}
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	before := used()
	if err := m.Once(b.Context()); err != nil {
		b.Fatal(err)
	}
	return used() - before
}
