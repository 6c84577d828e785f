package e2e

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"syncagent/agent/rollout"
	"syncagent/internal/test/testkit"
	"syncagent/test/process"
)

// seen collects the contents that a file ever has.
type seen struct {
	mu    sync.Mutex
	texts map[string]bool
}

func (s *seen) watch(ctx context.Context, file string) {
	for ctx.Err() == nil {
		if b, err := os.ReadFile(file); err == nil {
			s.mu.Lock()
			s.texts[string(b)] = true
			s.mu.Unlock()
		}
		time.Sleep(time.Millisecond)
	}
}

func (s *seen) has(text string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.texts[text]
}

// TestG13_KilledAndCutOffDuringRollouts rolls out changes that are good, refused by a check, or do harm, while hosts are killed and cut
// off. A host never shows a change that was taken back before its step, and in the end all files are those of the store.
func TestG13_KilledAndCutOffDuringRollouts(t *testing.T) {
	t.Parallel()
	rounds := sample(4, 30)
	seed := testkit.Seed(t)
	r := rand.New(rand.NewPCG(seed, 0))
	f := process.NewFleet(t, "a", "b", "c", "d")
	driver, others := f.Hosts[0], f.Hosts[1:]
	ctx, cancel := context.WithCancel(t.Context())
	files := map[string]*seen{}
	var watching sync.WaitGroup
	for _, h := range others {
		h.Configure(fmt.Sprintf("mirrors:\n  - {prefix: /conf, dir: %s, check: '! grep -r refused $SYNCAGENT_STAGED'}\n", filepath.Join(h.Dir, "files")))
		one := &seen{texts: map[string]bool{}}
		files[h.Name] = one
		watching.Go(func() { one.watch(ctx, filepath.Join(h.Dir, "files/a")) })
	}
	defer watching.Wait()
	defer cancel()
	f.StartWith(process.Everything)

	value := "value 0"
	driver.MustPut("/conf/a", value)
	same := func() {
		for _, h := range others {
			process.Eventually(t, func() error { return process.FileIs(filepath.Join(h.Dir, "files/a"), value) })
		}
	}
	same()
	for round := 1; round <= rounds && !t.Failed(); round++ {
		kind := []string{"value", "harm", "refused"}[round%3]
		text := fmt.Sprintf("%s %d", kind, round)
		victim, cut, after := others[r.IntN(len(others))], r.IntN(2) == 0, time.Duration(r.IntN(1500))*time.Millisecond
		fault := make(chan struct{})
		go func() {
			defer close(fault)
			time.Sleep(after)
			if cut {
				_, _, paused := victim.Run("peers", "pause")
				time.Sleep(after / 2)
				if _, _, resumed := victim.Run("peers", "resume"); paused+resumed != 0 {
					t.Errorf("cut off %s: exit codes %d and %d", victim.Name, paused, resumed)
				}
				return
			}
			victim.Kill()
			if err := victim.TryStart(); err != nil {
				t.Error(err)
			}
		}()
		plan := rollout.Plan{Steps: []string{"1", "2", "all"}, Hold: 300 * time.Millisecond, Timeout: process.Patience}
		client := driver.Client
		s, err := (&rollout.Steps{Client: client, Who: "a"}).Begin(ctx, "/conf", plan, []rollout.Change{{Path: "/conf/a", Value: []byte(text)}})
		if err != nil {
			t.Fatal(err)
		}
		steps := rollout.Steps{Client: client, Who: "a", Say: t.Logf, Probe: func(context.Context, []string) error {
			if kind == "harm" && len(s.Hosts) == 2 {
				return errors.New("harm")
			}
			return nil
		}}
		err = steps.Take(ctx, s)
		switch {
		case err == nil:
			value = text
		case !errors.Is(err, rollout.ErrTakenBack):
			t.Fatal(err)
		}
		<-fault
		same()
		for _, h := range others {
			id := strings.Fields(h.Identity)[2]
			if text != value && files[h.Name].has(text) && !slices.Contains(s.Hosts, id) {
				t.Errorf("%s showed %q, which no step brought to it", h.Name, text)
			}
			if kind == "refused" && files[h.Name].has(text) {
				t.Errorf("%s showed what its check refuses", h.Name)
			}
		}
		if kind != "value" && text == value {
			t.Errorf("%q went out to all", text)
		}
	}
}
