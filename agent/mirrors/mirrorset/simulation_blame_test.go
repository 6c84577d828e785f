package mirrorset

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/internal/test/testkit"
)

// wantRunOn requires that so many hosts have run their command with a word.
func (w *world) wantRunOn(want int, word string) {
	w.t.Helper()
	got := 0
	for _, h := range w.hosts {
		if strings.Contains(fmt.Sprint(h.saw("ran")), word) {
			got++
		}
	}
	if got != want {
		w.t.Errorf("%d hosts ran with %s, want %d\n%s", got, word, want, w)
	}
}

// block keeps a host from writing a file, until unblock is called.
func (w *world) block(h *simHost, name string) (unblock func()) {
	dir := filepath.Join(h.out(), name)
	w.must(os.MkdirAll(dir, 0o700))
	w.must(os.WriteFile(filepath.Join(dir, "in the way"), nil, 0o600))
	return func() { w.must(os.RemoveAll(dir)) }
}

func TestG14_FailedRolloutDoesNotExcuseTheNextChange(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		w.beginRollout("bad")
		time.Sleep(simSettle)
		w.endRollout(false, mirrortest.PutOp("site", "bad-too"))
		time.Sleep(simSettle)
		w.wantRunOn(1, "bad-too")
	}, hostKind{rollback: true}, hostKind{rollback: true, service: true}, hostKind{slow: true}, hostKind{slow: true, service: true})
}

func TestG14_HostsThatCouldNotWriteAChangeWaitForAnotherTurn(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.byChance = true
		w.bootAllButLast()
		for _, value := range []string{"good", "bad"} {
			var blocks []func()
			for _, h := range w.started() {
				blocks = append(blocks, w.block(h, "extra-"+value))
			}
			w.settle(map[string]string{"extra-" + value: value})
			for range 20 { // also while they wait
				time.Sleep(time.Second / 2)
				if h := w.hosts[0]; !strings.Contains(h.String(), "incomplete") {
					w.t.Fatal("it does not show its fault:", h)
				}
			}
			for _, unblock := range blocks {
				unblock()
			}
			time.Sleep(3 * simSettle)
		}
		w.wantRunOn(3, "extra-good")
		w.wantRunOn(1, "extra-bad")
	}, hostKind{}, hostKind{rollback: true}, hostKind{rollback: true, service: true})
}

func TestG14_HostThatCanWriteOnlyHalfOfAChangeStopsNobody(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		w.block(w.hosts[0], "a-crt") // the commands compare the key with the first crt
		w.write(map[string]string{"a-crt": "7"})
		w.settle(map[string]string{"key": "7"})
		w.wantCurrent(w.hosts[1:3]...)
	}, hostKind{}, hostKind{service: true}, hostKind{check: true}, hostKind{rollback: true})
}
