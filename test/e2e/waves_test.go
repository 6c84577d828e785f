package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syncagent/internal/test/testkit"
	"syncagent/test/process"
	"testing"
	"time"
)

// TestG14_KilledAndCutOffDuringWaves puts values, good ones and others that the check of every host refuses, while hosts are killed and
// cut off. A refused one is tried by one host, and by one more if that was cut off; a good one gets everywhere.
func TestG14_KilledAndCutOffDuringWaves(t *testing.T) {
	t.Parallel()
	rounds := sample(4, 30)
	seed := testkit.Seed(t)
	r := rand.New(rand.NewPCG(seed, 0))
	f := process.NewFleet(t, "a", "b", "c", "d")
	for _, h := range f.Hosts {
		h.Configure(fmt.Sprintf("mirrors:\n  - {prefix: /conf, dir: %s, waves: [1, all], hold: 1s, check: 'cat $SYNCAGENT_STAGED/a >>%s; ! grep -r refused $SYNCAGENT_STAGED'}\n",
			filepath.Join(h.Dir, "files"), filepath.Join(h.Dir, "tried")))
	}
	f.StartWith(process.Everything)
	for _, h := range f.Hosts { // a first fill does not go in waves
		process.Eventually(t, func() error {
			if m := h.Status().GetMirrors()[0]; m.GetState() != "ok" {
				return fmt.Errorf("the mirror of %s: %v", h.Name, m)
			}
			return nil
		})
	}
	for round := range rounds {
		kind := []string{"refused", "value"}[round%2]
		text := fmt.Sprintf("%s %d\n", kind, round)
		victim, cut, after := f.Hosts[r.IntN(len(f.Hosts))], r.IntN(2) == 0, time.Duration(r.IntN(2500))*time.Millisecond
		f.Hosts[r.IntN(len(f.Hosts))].MustPut("/conf/a", text)
		time.Sleep(after) // the moment of the fault is what varies
		if cut {
			_, _, paused := victim.Run("peers", "pause")
			time.Sleep(after / 2)
			if _, _, resumed := victim.Run("peers", "resume"); paused+resumed != 0 {
				t.Errorf("cut off %s: exit codes %d and %d", victim.Name, paused, resumed)
			}
		} else {
			victim.Kill()
			if err := victim.TryStart(); err != nil {
				t.Error(err)
			}
		}
		if kind == "value" {
			for _, h := range f.Hosts {
				process.Eventually(t, func() error { return process.FileIs(filepath.Join(h.Dir, "files/a"), text) })
			}
			continue
		}
		tried := func() (hosts []string) {
			for _, h := range f.Hosts {
				if b, _ := os.ReadFile(filepath.Join(h.Dir, "tried")); strings.Contains(string(b), text) {
					hosts = append(hosts, h.Name)
				}
			}
			return hosts
		}
		process.Eventually(t, func() error {
			for _, h := range f.Hosts {
				if out, _, _ := h.Run("status"); !strings.Contains(out, "held back: ") && !strings.Contains(out, "the check refused it") {
					return fmt.Errorf("%s does not say that the change stopped:\n%s", h.Name, out)
				}
			}
			return nil
		})
		if hosts := tried(); len(hosts) > 2 {
			t.Errorf("round %d: %v tried %q", round, hosts, text)
		}
	}
}
