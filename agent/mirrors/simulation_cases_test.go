package mirrors

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// The tests here put the hosts of the simulation into situations that its seeds do not draw.

// withHosts runs a test with four hosts of each kind. They are sorted by their turn, and have not started yet.
func withHosts(t *testing.T, test func(*world), kinds ...hostKind) {
	t.Parallel()
	for _, kind := range kinds {
		t.Run(fmt.Sprintf("%+v", kind), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w := worldOf(t, 0, slices.Repeat([]hostKind{kind}, 4))
				slices.SortFunc(w.hosts, func(a, b *simHost) int {
					x, y := (&waves{}).place(a.key), (&waves{}).place(b.key)
					return bytes.Compare(x[:], y[:])
				})
				test(w)
			})
		})
	}
}

// settle makes a write, and waits for what follows.
func (w *world) settle(values map[string]string) {
	w.write(values)
	time.Sleep(simSettle)
}

func (w *world) wantCurrent(hosts ...*simHost) {
	w.t.Helper()
	for _, h := range hosts {
		if h.state() != w.state() {
			w.t.Errorf("the store has %q, and %s", w.state(), h)
		}
	}
}

// wantBadOnFirstOnly requires that the commands of no other host have seen anything bad.
func (w *world) wantBadOnFirstOnly() {
	w.t.Helper()
	for n, h := range w.started() {
		if saw := strings.Join(append(h.saw("ran"), h.saw("checked")...), "; "); strings.Contains(saw, "bad") != (n == 0) {
			w.t.Errorf("host %d saw %q", n+1, saw)
		}
	}
}

func (w *world) makeIll(h *simHost) {
	w.must(os.MkdirAll(h.top, 0o700))
	w.must(os.WriteFile(filepath.Join(h.top, "ill"), nil, 0o600))
}

func TestG14_BadFileUnderAnotherNameStaysOnTheFirstHost(t *testing.T) {
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		w.settle(map[string]string{"extra": "bad"})
		w.settle(map[string]string{"extra": "", "other": "bad"})
		w.wantBadOnFirstOnly()
	}, hostKind{check: true}, hostKind{service: true})
}

func TestG14_HostThatHasNeverWorkedStopsNobody(t *testing.T) {
	withHosts(t, func(w *world) {
		w.makeIll(w.hosts[0])
		w.bootAllButLast()
		w.settle(map[string]string{"site": "better"})
		w.wantCurrent(w.hosts[1:3]...)
	}, hostKind{}, hostKind{check: true, service: true})
}

func TestG14_RepairWaitsForNoStoppedService(t *testing.T) {
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		w.settle(map[string]string{"crt": "1", "key": "wrong"})
		w.hosts[0].stopService()
		w.settle(map[string]string{"key": "1"})
		w.wantCurrent(w.hosts[1:3]...)
	}, hostKind{rollback: true, service: true})
}

func TestConfirmationTakesAChangePastCheckAndRollback(t *testing.T) {
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		w.settle(map[string]string{"site": "bad"})
		confirm := func(h *simHost, forAll func(string) bool) {
			status, _ := h.running().Status()
			_, err := h.running().Confirm(w.t.Context(), status[0].GetName(), forAll)
			w.must(err)
			time.Sleep(simSettle / 4)
		}
		confirm(w.hosts[0], nil)
		w.wantCurrent(w.hosts[0])
		w.wantBadOnFirstOnly()
		confirm(w.hosts[1], func(string) bool { return true })
		w.wantCurrent(w.started()...)
		w.settle(map[string]string{"site": "better"})
		w.wantCurrent(w.started()...)
	}, hostKind{rollback: true, service: true}, hostKind{template: true, check: true, rollback: true})
}

func TestG14_FirstHostOfAnEarlierRelease(t *testing.T) {
	withHosts(t, func(w *world) {
		w.hosts[0].earlier = true
		w.bootAllButLast()
		w.settle(map[string]string{"site": "bad"})
		w.wantBadOnFirstOnly()
		w.settle(map[string]string{"site": "better"})
		w.wantCurrent(w.started()...)
	}, hostKind{rollback: true})
}

// The directory of the ill host is empty, so it is further behind than any other.
func TestNewHostFillsWithWhatMostHostsRun(t *testing.T) {
	withHosts(t, func(w *world) {
		w.makeIll(w.hosts[2])
		w.bootAllButLast()
		good := w.state()
		w.settle(map[string]string{"site": "bad"})
		w.boot(w.hosts[3])
		time.Sleep(simSettle)
		if h := w.hosts[3]; h.state() != good {
			w.t.Error(h)
		}
	}, hostKind{check: true})
}

func TestNewHostHoldsIfTheStoppedChangeIsTooLargeToName(t *testing.T) {
	withHosts(t, func(w *world) {
		w.boot(w.hosts[0])
		w.boot(w.hosts[1])
		time.Sleep(simSettle / 4)
		values := map[string]string{"site": "bad"}
		for n := range maxFillBytes / 800 {
			values[fmt.Sprint(strings.Repeat(strings.Repeat("d", 200)+"/", 4), n)] = "1"
		}
		w.write(values)
		time.Sleep(simSettle / 8)
		w.boot(w.hosts[3])
		time.Sleep(simSettle / 8)
		if h := w.hosts[3]; h.state() != "" || !strings.Contains(h.String(), "too many") {
			w.t.Error(h)
		}
	}, hostKind{service: true})
}
