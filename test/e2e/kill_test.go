package e2e

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"syncagent/internal/test/testkit"
	"syncagent/test/process"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
)

// stream puts without pause until the host fails. Acked says what was acknowledged.
func stream(h *process.Host, round, writer int, acked func(path, value string)) {
	for n := 0; ; n++ {
		path, value := fmt.Sprintf("/stream/%d/%d/%d", round, writer, n), fmt.Sprintf("%d.%d.%d", round, writer, n)
		if err := h.Put(path, value); err != nil {
			return // it was killed
		}
		acked(path, value)
	}
}

func TestG1_Kill9DuringPuts(t *testing.T) {
	t.Parallel()
	rounds := sample(8, 20)
	const writers = 4
	f := process.StartFleet(t, []string{process.Everything}, "a", "b", "c")
	a := f.Hosts[0]
	seed := testkit.Seed(t)
	r := rand.New(rand.NewPCG(seed, 0))
	var mu sync.Mutex
	acked := map[string]string{}
	for round := range rounds {
		var g errgroup.Group
		enough := make(chan struct{}) // closed when the round has acknowledged some puts: then the kill may come
		puts, killAfter := 0, 1+r.IntN(200)
		for w := range writers {
			g.Go(func() error {
				stream(a, round, w, func(path, value string) {
					mu.Lock()
					defer mu.Unlock()
					acked[path] = value
					puts++
					if puts == killAfter {
						close(enough)
					}
				})
				return nil
			})
		}
		select {
		case <-enough:
		case <-time.After(process.Patience):
			t.Fatal("no puts are acknowledged")
		}
		a.Kill()
		if err := g.Wait(); err != nil {
			t.Fatal(err)
		}
		a.Start()
		missing(t, round, a, acked)
		f.Converge()
		for _, h := range f.Hosts {
			missing(t, round, h, acked)
		}
		if t.Failed() {
			return
		}
	}
	t.Logf("%d acknowledged puts survived %d kills", len(acked), rounds)
}

// missing reports acknowledged puts that a host does not show. Puts that nobody acknowledged may be there or not.
func missing(t *testing.T, round int, h *process.Host, acked map[string]string) {
	t.Helper()
	shown := h.MustList("/stream")
	lost := 0
	for path, value := range maps.All(acked) {
		if shown[path] != value {
			lost++
		}
	}
	if lost > 0 {
		t.Errorf("round %d: %s lost %d of %d acknowledged puts", round, h.Name, lost, len(acked))
	}
}
