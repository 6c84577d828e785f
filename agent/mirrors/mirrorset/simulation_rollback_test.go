package mirrorset

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/internal/test/testkit"
)

// loseBackupDuringTrial waits until the first host has the state of the store, and removes what it needs to go back: while it runs, or
// while it is off.
func (w *world) loseBackupDuringTrial(crash bool) {
	h := w.hosts[0]
	for limit := time.Now().Add(simSettle); h.state() != w.state(); time.Sleep(time.Second / 4) {
		if time.Now().After(limit) {
			w.t.Fatal("it does not try the change:", h)
		}
	}
	if crash {
		h.switchOff()
		defer h.start()
	}
	entries, _ := filepath.Glob(filepath.Join(h.top, "data", "mirrors", "*.syncagent-*"))
	if len(entries) == 0 {
		w.t.Fatal("there is no backup")
	}
	for _, entry := range entries {
		w.must(os.RemoveAll(entry))
	}
}

func TestG14_ChangeWhoseBackupIsLostStaysOnTheFirstHost(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	changes := map[string]map[string]string{"write": {"site": "bad"}, "removal": {"key": ""}}
	for name, change := range changes {
		for when, crash := range map[string]bool{"in a crash": true, "while it runs": false} {
			t.Run(name+" "+when, func(t *testing.T) {
				withHosts(t, func(w *world) {
					w.bootAllButLast()
					good := w.state()
					w.write(change)
					w.loseBackupDuringTrial(crash)
					time.Sleep(3 * simSettle)
					w.boot(w.hosts[3])
					time.Sleep(simSettle)
					for n, h := range w.hosts {
						if n > 0 && slices.Contains(h.saw("ran"), w.state()) {
							w.t.Errorf("host %d ran the bad state: %s", n+1, h)
						}
					}
					if h := w.hosts[0]; !slices.Contains(h.saw("ran")[1:], good) || !strings.Contains(h.String(), "probe failed") {
						w.t.Errorf("the first host ran %q: %s", h.saw("ran"), h)
					}
					w.settle(map[string]string{"site": "better", "key": "0"})
					time.Sleep(simSettle)
					w.wantCurrent(w.hosts...)
				}, hostKind{probe: true}, hostKind{probe: true, swap: true}, hostKind{probe: true, both: true}, hostKind{probe: true, template: true})
			})
		}
	}
}
