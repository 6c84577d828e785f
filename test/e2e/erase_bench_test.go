package e2e

import (
	"context"
	"flag"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/keys"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/test/process"
)

var (
	eraseHosts  = flag.Int("erase.hosts", 3, "hosts in BenchmarkErase")
	eraseValues = flag.Int("erase.values", 10_000, "values of 100 bytes in BenchmarkErase")
	eraseOrders = flag.Int("erase.orders", 1000, "erasures in BenchmarkAfterErasures")
	eraseIdle   = flag.Duration("erase.idle", 90*time.Second, "for how long BenchmarkAfterErasures lets the agent rest, and then watches it")
)

// thousand returns a batch of values below a prefix.
func thousand(prefix string) map[string]string {
	values := map[string]string{}
	for i := range 1000 {
		values[fmt.Sprintf("%s/%03d", prefix, i)] = strings.Repeat("v", 100)
	}
	return values
}

// BenchmarkErase measures an erasure until all hosts have confirmed it. On the last host it also measures the longest put and the longest
// read meanwhile, and how far the data directory grows.
func BenchmarkErase(b *testing.B) {
	defer func(usual time.Duration) { process.Patience = usual }(process.Patience)
	process.Patience = time.Hour
	var names []string
	for i := range *eraseHosts {
		names = append(names, fmt.Sprint("h", i))
	}
	f := process.StartFleet(b, []string{process.Everything}, names...)
	first, last := f.Hosts[0], f.Hosts[len(names)-1]
	var batches errgroup.Group
	batches.SetLimit(4)
	for n := range *eraseValues / 1000 {
		batches.Go(func() error { return first.Batch(thousand(fmt.Sprintf("/keys/%04d", n))) })
	}
	if err := batches.Wait(); err != nil {
		b.Fatal(err)
	}
	var put, read time.Duration
	var size, extra int64
	for b.Loop() {
		b.StopTimer()
		first.MustBatch(thousand("/batch")) // so that a segment has to be rewritten, too
		first.Must("rm", "/batch/000")
		f.Converge()
		size = diskUsage(last.Data())
		ctx, stop := context.WithCancel(b.Context())
		var probes sync.WaitGroup
		probes.Go(func() { put = max(put, longestCall(ctx, b, func() error { return last.Put("/probe", "v") })) })
		probes.Go(func() { read = max(read, longestCall(ctx, b, func() error { return last.Shows("/absent", "") })) })
		probes.Go(func() {
			for pause.For(ctx, 100*time.Millisecond) {
				extra = max(extra, diskUsage(last.Data())-size)
			}
		})
		b.StartTimer()
		first.Must("erase", "/batch/000", "-y", "--timeout", "1h")
		b.StopTimer()
		stop()
		probes.Wait()
		b.StartTimer()
	}
	b.ReportMetric(put.Seconds(), "longest-put-s")
	b.ReportMetric(read.Seconds(), "longest-read-s")
	b.ReportMetric(float64(size)/(1<<20), "disk-MiB")
	b.ReportMetric(float64(extra)/(1<<20), "extra-disk-MiB")
}

// longestCall repeats a call until ctx ends, and returns the time of the slowest one.
func longestCall(ctx context.Context, b *testing.B, call func() error) (longest time.Duration) {
	for pause.For(ctx, 20*time.Millisecond) {
		began := time.Now()
		if err := call(); err != nil {
			b.Error(err)
		}
		longest = max(longest, time.Since(began))
	}
	return longest
}

// diskUsage returns the bytes of the blocks below a directory.
func diskUsage(dir string) (bytes int64) {
	_ = filepath.WalkDir(dir, func(name string, _ fs.DirEntry, _ error) error { // files come and go
		var st syscall.Stat_t
		if syscall.Lstat(name, &st) == nil {
			bytes += st.Blocks * 512
		}
		return nil
	})
	return bytes
}

// BenchmarkAfterErasures measures a put and an idle agent on a host that has deleted many values, and on one that has also erased each of
// them by an order of its own.
func BenchmarkAfterErasures(b *testing.B) {
	for _, orders := range []int{0, *eraseOrders} {
		b.Run(fmt.Sprint("erasures=", orders), func(b *testing.B) {
			h := process.StartFleet(b, []string{process.Everything}, "a").Hosts[0]
			for i := range *eraseOrders {
				path := fmt.Sprint("/erased/", i)
				h.MustPut(path, "secret")
				h.MustBatch(map[string]string{path: ""})
			}
			for i := range orders {
				publishOrder(b, h, fmt.Sprint("/erased/", i))
			}
			if orders > 0 {
				h.Must("erase", "-r", "/erased", "--dry-run", "--timeout", "80s")
			}
			time.Sleep(*eraseIdle) // a minute after its start, an agent reads its whole chain
			before := processorTime(b, h)
			time.Sleep(*eraseIdle)
			rested := processorTime(b, h)
			var took []time.Duration
			for n := 0; b.Loop(); n++ {
				began := time.Now()
				h.MustPut(fmt.Sprint("/new/", n), "v")
				took = append(took, time.Since(began))
			}
			slices.Sort(took)
			b.ReportMetric(float64(took[len(took)/2].Microseconds()), "put-p50-µs")
			b.ReportMetric(float64((processorTime(b, h)-rested).Microseconds())/float64(len(took)), "put-cpu-µs")
			b.ReportMetric(100*(rested-before).Seconds()/eraseIdle.Seconds(), "idle-%core")
		})
	}
}

// publishOrder erases the history of a path through the API, and does not wait for the rewrite.
func publishOrder(b *testing.B, h *process.Host, path string) {
	b.Helper()
	check := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	admin, err := keys.Load(filepath.Join(h.Dir, "admin.key"))
	check(err)
	clock, err := h.Client.KV.Clock(b.Context(), connect.NewRequest(&apiv1.ClockRequest{Paths: []string{path}}))
	check(err)
	network, err := record.ParseNetworkID(clock.Msg.GetNetwork())
	check(err)
	plan, err := h.Client.Erasures.Plan(b.Context(), connect.NewRequest(&apiv1.ErasurePlanRequest{Path: path}))
	check(err)
	defer plan.Close()
	for plan.Receive() {
		items, err := erasure.ParseItems(plan.Msg().GetPaths()[0].GetNewItems())
		check(err)
		hlc, err := record.ParseHLC(plan.Msg().GetHlc())
		check(err)
		order := erasure.Sign(network, admin, hlc, items)[0]
		_, err = h.Client.Erasures.Publish(b.Context(), connect.NewRequest(&apiv1.PublishOrderRequest{Write: order.Append(nil)}))
		check(err)
	}
	check(plan.Err())
}

// processorTime reads the clock of clock_getcpuclockid(3) for the agent of a host.
func processorTime(b *testing.B, h *process.Host) time.Duration {
	const schedulerClock = 2
	var spent unix.Timespec
	if err := unix.ClockGettime(int32(^h.Agent.Process.Pid<<3|schedulerClock), &spent); err != nil {
		b.Fatal(err)
	}
	return time.Duration(spent.Nano())
}
