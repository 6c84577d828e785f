package e2e

import (
	"fmt"
	"syncagent/internal/sys/pause"
	"syncagent/test/process"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
)

const batchPaths = 100

// generation is a batch that puts the same value at all paths.
func generation(dir string, n int) map[string]string {
	values := map[string]string{}
	for i := range batchPaths {
		values[fmt.Sprintf("%s/%03d", dir, i)] = fmt.Sprint("generation ", n)
	}
	return values
}

// oneGeneration returns an error unless a list shows none of a batch or all of it.
func oneGeneration(values map[string]string) error {
	seen := map[string]int{}
	for _, v := range values {
		seen[v]++
	}
	if len(values) != 0 && (len(values) != batchPaths || len(seen) != 1) {
		return fmt.Errorf("%d of %d paths, by value %v", len(values), batchPaths, seen)
	}
	return nil
}

// One host writes 100 paths at a time, new ones and old ones, and deletes them at a time; two others look at them as fast
// as they can.
func TestG5_BatchIsSeenWhole(t *testing.T) {
	t.Parallel()
	tries := sample(100, 1000)
	f := process.StartFleet(t, []string{process.Everything}, "a", "b", "c")
	a := f.Hosts[0]
	// The readers set the pace. Each batch makes later lists dearer, so a writer that runs ahead on a busy machine multiplies the work.
	const listsPerBatch = 10
	stop, due := make(chan struct{}), make(chan struct{}, 1)
	var writer, readers errgroup.Group
	writer.Go(func() error {
		for n := 0; ; n++ {
			select {
			case <-stop:
				return nil
			case <-due:
			}
			values := generation("/batch", n)
			if n%5 == 4 {
				for path := range values {
					values[path] = ""
				}
			}
			if err := a.Batch(values); err != nil {
				return fmt.Errorf("batch %d: %w", n, err)
			}
		}
	})
	changes, end := make([]int, len(f.Hosts)), time.Now().Add(process.Patience)
	for i, h := range f.Hosts {
		readers.Go(func() error {
			last := ""
			for n := 0; n < tries || changes[i] < 2; n++ {
				if n >= tries && time.Now().After(end) {
					return fmt.Errorf("%s saw %d changes in %d lists", h.Name, changes[i], n)
				}
				if n%listsPerBatch == 0 {
					pause.Wake(due)
				}
				values, err := h.List("/batch")
				if err == nil {
					err = oneGeneration(values)
				}
				if err != nil {
					return fmt.Errorf("list on %s: %w", h.Name, err)
				}
				if v := values["/batch/000"]; v != last {
					changes[i]++
					last = v
				}
			}
			return nil
		})
	}
	err := readers.Wait()
	close(stop)
	if err != nil {
		t.Error(err)
	}
	if err := writer.Wait(); err != nil {
		t.Error(err)
	}
	t.Logf("%d lists on each host, or more, saw %v changes", tries, changes)
	f.Converge()
}
