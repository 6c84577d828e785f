package mirror

import (
	"context"
	"runtime"
	"sync"
	"testing"
)

// The other mirrors of a host would take their parts of a write if this one seemed to have compared its files and to lack nothing.
func TestG14_SnapshotOfTheFirstPassHasItsChange(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/a", "1"))
	must(t, b.mirror().Once(t.Context()))
	b.opt.Waves = []string{"1", "all"}
	b.src.write(put("/p/a", "2"))
	for range 20 {
		m := b.mirror()
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = m.Run(ctx) })
		now := m.Snapshot()
		for now.Status.State == StateStarting {
			runtime.Gosched()
			now = m.Snapshot()
		}
		stop()
		running.Wait()
		if len(now.Waiting()) != 1 || now.Identity.Journal == "" {
			t.Fatalf("in the state %s, with the journal %q, this waits: %v", now.Status.State, now.Identity.Journal, now.Waiting())
		}
	}
}
