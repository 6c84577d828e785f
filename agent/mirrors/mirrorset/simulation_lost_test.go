package mirrorset

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"syncagent/internal/test/testkit"
)

// The tests here are about hosts that cannot judge a change: they are off, or their service is down.

func TestG14_UnrelatedWritesTakeABadFileToOneMoreHostAtMost(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.boot(w.hosts[3])
		good := w.stopBadSite()
		w.hosts[0].switchOff()
		w.settle(map[string]string{"extra": "1"})
		w.hosts[1].switchOff()
		w.settle(map[string]string{"extra": "2"})
		w.restartAll()
		w.settle(map[string]string{"extra": "3"})
		w.wantBadOn(2)
		for _, h := range w.started() {
			w.wantStatus(h, good, "write one of its files again")
		}
		w.settle(map[string]string{"site": "better"})
		w.wantCurrent(w.started()...)
	}, hostKind{rollback: true}, hostKind{template: true, probe: true, service: true})
}

// killWhenBad ends a host as soon as it has run something bad: before its probe has a result.
func (w *world) killWhenBad(h *simHost, end func(*simHost)) {
	for limit := time.Now().Add(simSettle); time.Now().Before(limit); time.Sleep(time.Second / 2) {
		if strings.Contains(fmt.Sprint(h.saw("ran")), "bad") {
			end(h)
			break
		}
	}
	time.Sleep(simSettle / 4)
}

// killInTurn follows a change that kills hosts with writes of one unrelated file, and then repairs it.
func (w *world) killInTurn(end func(*simHost)) {
	w.boot(w.hosts[3])
	w.bootAllButLast()
	w.write(map[string]string{"site": "bad"})
	w.killWhenBad(w.hosts[0], end)
	for n, h := range w.hosts[1:] {
		w.write(map[string]string{"extra": fmt.Sprint(n)})
		w.killWhenBad(h, end)
	}
	w.wantBadOn(2)
	w.settle(map[string]string{"site": "better"})
	w.wantCurrent(w.hosts[2:]...)
}

func TestG14_ChangeThatKillsHostsReachesTwo(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) { w.killInTurn((*simHost).switchOff) }, hostKind{probe: true})
}

func TestG14_ChangeThatKillsTheMirrorsProcessReachesTwo(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) { w.killInTurn(func(h *simHost) { h.stopService() }) }, hostKind{probe: true, service: true})
}

func TestG14_VanishedHostCountsAfterAWriteThatAllHostsMissed(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		w.write(map[string]string{"site": "bad"})
		w.killWhenBad(w.hosts[0], (*simHost).switchOff)
		w.hosts[1].switchOff()
		w.hosts[2].switchOff()
		w.write(map[string]string{"extra": "1"})
		w.hosts[1].start()
		w.hosts[2].start()
		w.killWhenBad(w.hosts[1], (*simHost).switchOff)
		w.settle(map[string]string{"other": "1"})
		w.wantBadOn(2)
	}, hostKind{probe: true})
}

// The service is down when the next write is tried, but not for a reason that has nothing to do with the change.
func TestG14_WriteDuringATrialDoesNotExcuseTheChange(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		w.makeFrail(w.hosts[0])
		w.write(map[string]string{"site": "bad"})
		w.killWhenBad(w.hosts[0], func(*simHost) { w.write(map[string]string{"extra": "1"}) })
		time.Sleep(simSettle / 8)
		w.wantBadOn(1)
	}, hostKind{probe: true})
}

// The other hosts are off while the first two fall ill, so only these two can say what happened.
func TestG14_HostsThatAChangeTookDownSaySoAfterAWriteAndARestart(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.boot(w.hosts[3])
		w.bootAllButLast()
		w.hosts[2].switchOff()
		w.hosts[3].switchOff()
		for _, h := range w.hosts[:2] {
			w.makeFrail(h)
		}
		for _, values := range []map[string]string{{"site": "bad"}, {"extra": "1"}, {"extra": "2"}} {
			w.write(values)
			time.Sleep(simSettle * 3 / 4)
		}
		w.restartAll()
		w.hosts[2].start()
		time.Sleep(simSettle)
		w.wantBadOn(2)
		w.settle(map[string]string{"site": "better"})
		w.wantCurrent(w.hosts[2])
	}, hostKind{probe: true})
}

// The repair is a file that the refused change did not have.
func TestG14_AddedFileRepairsWhileTheFirstHostIsOff(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		w.settle(map[string]string{"crt": "1"})
		w.hosts[0].switchOff()
		w.settle(map[string]string{"key": "1"})
		w.wantCurrent(w.started()...)
	}, hostKind{check: true, service: true}, hostKind{rollback: true}, hostKind{template: true, service: true})
}

func TestG14_AddedFileRepairsWhileTheSecondHostIsOff(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		w.settle(map[string]string{"crt": "1"})
		w.hosts[0].switchOff()
		w.settle(map[string]string{"extra": "1"})
		w.hosts[1].switchOff()
		if !w.hosts[0].check { // else no service was at risk, and the third host may try
			w.hosts[0].start()
		}
		w.settle(map[string]string{"key": "1"})
		w.wantCurrent(w.started()...)
	}, hostKind{check: true}, hostKind{rollback: true, service: true})
}

func TestG14_FirstHostWhoseServiceHasDied(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		w.makeIll(w.hosts[0])
		w.settle(map[string]string{"site": "better"})
		w.wantCurrent(w.hosts[1:3]...)
		w.settle(map[string]string{"site": "best"})
		w.wantCurrent(w.hosts[1:3]...)
	}, hostKind{probe: true, service: true}, hostKind{probe: true, check: true}, hostKind{rollback: true})
}

// takeTwoServicesDown writes a change that takes services down for good, and then unrelated files.
func (w *world) takeTwoServicesDown() {
	for _, h := range w.hosts {
		w.makeFrail(h)
	}
	w.stopBadSite()
	for n := range 2 {
		w.settle(map[string]string{"extra": fmt.Sprint(n)})
		w.restartAll()
	}
}

func TestG14_ChangeThatTakesAServiceDownForGoodReachesTwoHosts(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.takeTwoServicesDown()
		w.wantBadOn(2)
	}, hostKind{probe: true}, hostKind{rollback: true, service: true})
}

func TestG14_RepairPassesTwoServicesThatStayDown(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.takeTwoServicesDown()
		w.settle(map[string]string{"site": "better"})
		w.wantCurrent(w.hosts[2])
	}, hostKind{rollback: true, service: true}, hostKind{probe: true})
}

func TestG14_RepairDuringTheTrialPassesTheServiceThatWentDown(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		w.makeFrail(w.hosts[0])
		w.write(map[string]string{"site": "bad"})
		w.killWhenBad(w.hosts[0], func(*simHost) { w.settle(map[string]string{"site": "better"}) })
		w.wantCurrent(w.hosts[1:3]...)
	}, hostKind{probe: true}, hostKind{probe: true, template: true, service: true})
}

func TestG14_RestartDuringATrialDoesNotBlameTheChangeForADeadService(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		h := w.hosts[0]
		w.makeIll(h)
		w.write(map[string]string{"site": "better"})
		w.until(func() bool { return h.state() == w.state() })
		h.stop()
		h.start()
		time.Sleep(simSettle)
		w.wantCurrent(w.hosts[1:3]...)
	}, hostKind{probe: true}, hostKind{probe: true, rollback: true, service: true})
}

// The host was off before the repair was written, so it cannot have it.
func TestG14_RepairWaitsForNoHostThatHasJustGoneOff(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		w.makeFrail(w.hosts[0])
		w.write(map[string]string{"site": "bad"})
		w.killWhenBad(w.hosts[0], func(*simHost) {
			w.hosts[1].switchOff()
			w.settle(map[string]string{"site": "better"})
		})
		w.wantCurrent(w.hosts[2])
	}, hostKind{probe: true})
}

// The others run a later version than the one that the first host has refused, but that does not show a fault of the host.
func TestG14_HostThatMissedTheRepairStopsTheNextBadChange(t *testing.T) {
	testkit.Slow(t)
	for name, writes := range map[string][2]map[string]string{
		"replaced": {{"site": "bad"}, {"site": "better"}},
		"added to": {{"crt": "1"}, {"key": "1"}},
		"deleted":  {{"extra": "bad"}, {"extra": "", "site": "better"}},
	} {
		t.Run(name, func(t *testing.T) {
			withHosts(t, func(w *world) {
				w.bootAllButLast()
				w.settle(writes[0])
				w.hosts[0].switchOff()
				w.settle(writes[1])
				w.wantCurrent(w.started()...)
				for _, h := range w.started() {
					h.switchOff()
				}
				w.write(map[string]string{"site": "bad2"})
				for _, h := range w.hosts[:3] {
					h.start()
				}
				time.Sleep(simSettle)
				w.wantBadOn(1)
			}, hostKind{rollback: true})
		})
	}
}

func TestG14_HostThatRefusesWhatTheOthersRunStopsNobody(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.hosts[1].hostKind, w.hosts[2].hostKind = hostKind{lenient: true}, hostKind{lenient: true}
		w.bootAllButLast()
		w.hosts[0].switchOff()
		time.Sleep(simSettle)
		w.settle(map[string]string{"site": "bad1"})
		w.hosts[0].start()
		time.Sleep(simSettle / 4)
		for _, values := range []map[string]string{{"site": "bad2"}, {"extra": "1"}, {"extra": ""}, {"site": "bad3"}} {
			w.settle(values)
			w.wantCurrent(w.hosts[1:3]...)
		}
	}, hostKind{rollback: true})
}
