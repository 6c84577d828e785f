package mirrorset

import (
	"testing"
	"time"

	"syncagent/internal/test/testkit"
)

// holdLogo has the first host refuse the site of a write. The second one takes only the logo of that write, and comes late.
func (w *world) holdLogo() (refuser, late *simHost) {
	w.t.Helper()
	w.hosts = w.hosts[:2]
	refuser, late = w.hosts[0], w.hosts[1]
	refuser.only, late.only = "site", "logo"
	w.boot(refuser)
	w.boot(late)
	time.Sleep(simSettle / 2)
	late.switchOff()
	w.settle(map[string]string{"site": "bad", "logo": "1"})
	late.start()
	time.Sleep(simSettle / 2)
	w.wantStatus(late, "logo=0", refuser.name+" stopped it")
	return refuser, late
}

func TestG14_RepairOfAnotherPartReleasesTheWrite(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	repair := func(w *world) { w.settle(map[string]string{"site": "better"}) }
	for name, between := range map[string]func(w *world, refuser, late *simHost){
		"put": func(w *world, _, _ *simHost) { repair(w) },
		"second typo": func(w *world, _, late *simHost) {
			w.settle(map[string]string{"site": "bad2"})
			w.wantStatus(late, "logo=0", "stopped it")
			repair(w)
		},
		"restarts before": func(w *world, _, late *simHost) {
			w.restartAll()
			time.Sleep(simSettle)
			w.wantStatus(late, "logo=0", "stopped it")
			repair(w)
		},
		"restarts after": func(w *world, _, late *simHost) {
			late.switchOff()
			repair(w)
			w.settle(map[string]string{"site": "best"})
			w.restartAll()
			late.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withHosts(t, func(w *world) {
				refuser, late := w.holdLogo()
				between(w, refuser, late)
				time.Sleep(simSettle)
				w.wantStatus(late, "logo=1", ": ok")
			}, hostKind{rollback: true, service: true}, hostKind{})
		})
	}
}

func TestG14_RefusalOfAnotherPartOutlastsItsMirror(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		refuser, late := w.holdLogo()
		refuser.stopService()
		time.Sleep(simSettle)
		w.wantStatus(late, "logo=0", "stopped it")
		refuser.service, refuser.idle = false, true // no mirror with waves is left
		w.restartAll()
		time.Sleep(simSettle)
		w.wantStatus(late, "logo=0", "stopped it")
	}, hostKind{rollback: true, service: true})
}
