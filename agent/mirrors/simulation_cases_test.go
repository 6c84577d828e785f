package mirrors

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/internal/bubble"
	"syncagent/internal/progress"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// The tests here put the hosts of the simulation into situations that its seeds do not draw.

// withHosts runs a test with four hosts of each kind. They are sorted by their turn, and have not started yet.
func withHosts(t *testing.T, test func(*world), kinds ...hostKind) {
	t.Parallel()
	for _, kind := range kinds {
		t.Run(fmt.Sprintf("%+v", kind), func(t *testing.T) {
			t.Parallel()
			bubble.Test(t, func(t *testing.T) {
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

// wantBadOn requires that the commands of the first n hosts have seen something bad, and no others.
func (w *world) wantBadOn(n int) {
	w.t.Helper()
	for i, h := range w.hosts {
		if saw := strings.Join(append(h.saw("ran"), h.saw("checked")...), "; "); strings.Contains(saw, "bad") != (i < n) {
			w.t.Errorf("host %d saw %q", i+1, saw)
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
		w.wantBadOn(1)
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
			time.Sleep(time.Second) // no periodic look is needed
		}
		confirm(w.hosts[0], nil)
		w.wantCurrent(w.hosts[0])
		w.wantBadOn(1)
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
		w.wantBadOn(1)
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

// stopBadSite has the first of three hosts refuse a site, and returns the good state.
func (w *world) stopBadSite() (good string) {
	w.bootAllButLast()
	good = w.state()
	w.settle(map[string]string{"site": "bad"})
	return good
}

func (h *simHost) switchOff() {
	h.stop()
	h.stop = nil
}

func (w *world) wantStatus(h *simHost, state, part string) {
	w.t.Helper()
	if h.state() != state || !strings.Contains(h.String(), part) {
		w.t.Errorf("want %q and %q: %s", state, part, h)
	}
}

func TestG14_HostThatProvesNothingLetsNoBadFileThrough(t *testing.T) {
	withHosts(t, func(w *world) {
		first := w.hosts[0].hostKind
		for _, h := range w.hosts[1:] {
			h.hostKind = hostKind{check: true}
		}
		w.bootAllButLast()
		good := w.state()
		w.publish("bad")
		time.Sleep(simSettle)
		w.boot(w.hosts[3])
		time.Sleep(simSettle / 4)
		for _, h := range w.hosts[2:] {
			w.wantStatus(h, good, w.hosts[1].name+" stopped it")
		}
		if first.blind {
			w.wantStatus(w.hosts[0], w.state(), "the check saw the old files")
		}
	}, hostKind{push: true}, hostKind{blind: true, service: true})
}

func (w *world) restartAll() {
	for _, h := range w.started() {
		h.stop()
		h.start()
	}
}

func TestG14_UnrelatedWritesTakeABadFileToOneMoreHostAtMost(t *testing.T) {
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
			w.wantStatus(h, good, "put a stopped file again")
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
	withHosts(t, func(w *world) { w.killInTurn((*simHost).switchOff) }, hostKind{probe: true})
}

func TestG14_ChangeThatKillsTheMirrorsProcessReachesTwo(t *testing.T) {
	withHosts(t, func(w *world) { w.killInTurn(func(h *simHost) { h.stopService() }) }, hostKind{probe: true, service: true})
}

func TestG14_VanishedHostCountsAfterAWriteThatAllHostsMissed(t *testing.T) {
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

// Files have real times here, so the backup is decades old when the host returns.
func TestG14_TrialThatWasInterruptedLongAgoIsRolledBack(t *testing.T) {
	withHosts(t, func(w *world) {
		w.boot(w.hosts[0]) // alone, so that its mirror starts well after its agent
		time.Sleep(simSettle / 4)
		w.must(os.WriteFile(filepath.Join(w.hosts[0].top, "frail"), nil, 0o600))
		w.write(map[string]string{"site": "bad"})
		w.killWhenBad(w.hosts[0], (*simHost).switchOff)
		w.hosts[0].start()
		time.Sleep(simSettle)
		if h := w.hosts[0]; !strings.Contains(h.String(), "rolled back") {
			w.t.Error(h)
		}
	}, hostKind{probe: true}, hostKind{template: true, probe: true})
}

// A change that is tried again keeps its turn, so after the start the mirror finds the bad file in place.
func TestG14_BadFileWhoseBackupIsLostDoesNotPass(t *testing.T) {
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		h := w.hosts[0]
		w.must(os.WriteFile(filepath.Join(h.top, "frail"), nil, 0o600))
		w.write(map[string]string{"site": "bad"})
		for limit := time.Now().Add(simSettle); !strings.Contains(h.String(), "rolled back") || h.state() != w.state(); time.Sleep(time.Second / 2) {
			if time.Now().After(limit) {
				w.t.Fatal("it does not try again:", h)
			}
		}
		h.switchOff()
		backups, _ := filepath.Glob(filepath.Join(h.top, "data", "mirrors", "*-prev"))
		if len(backups) != 1 {
			w.t.Fatal(backups)
		}
		w.must(os.RemoveAll(backups[0]))
		h.start()
		time.Sleep(simSettle)
		w.wantBadOn(1)
	}, hostKind{probe: true}, hostKind{template: true, probe: true})
}

// The service is down when the next write is tried, but not for a reason that has nothing to do with the change.
func TestG14_WriteDuringATrialDoesNotExcuseTheChange(t *testing.T) {
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		w.must(os.WriteFile(filepath.Join(w.hosts[0].top, "frail"), nil, 0o600))
		w.write(map[string]string{"site": "bad"})
		w.killWhenBad(w.hosts[0], func(*simHost) { w.write(map[string]string{"extra": "1"}) })
		time.Sleep(simSettle / 8)
		w.wantBadOn(1)
	}, hostKind{probe: true})
}

// The other hosts are off while the first two fall ill, so only these two can say what happened.
func TestG14_HostsThatAChangeTookDownSaySoAfterAWriteAndARestart(t *testing.T) {
	withHosts(t, func(w *world) {
		w.boot(w.hosts[3])
		w.bootAllButLast()
		w.hosts[2].switchOff()
		w.hosts[3].switchOff()
		for _, h := range w.hosts[:2] {
			w.must(os.WriteFile(filepath.Join(h.top, "frail"), nil, 0o600))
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
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		w.settle(map[string]string{"crt": "1"})
		w.hosts[0].switchOff()
		w.settle(map[string]string{"key": "1"})
		w.wantCurrent(w.started()...)
	}, hostKind{check: true, service: true}, hostKind{rollback: true}, hostKind{template: true, service: true})
}

func TestG14_AddedFileRepairsWhileTheSecondHostIsOff(t *testing.T) {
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

func TestG14_NewFirstHostLeavesTheNextTryToTheOldOne(t *testing.T) {
	withHosts(t, func(w *world) {
		w.hosts = append(w.hosts[1:], w.hosts[0])
		w.stopBadSite()
		w.boot(w.hosts[3])
		time.Sleep(simSettle / 4)
		w.settle(map[string]string{"extra": "1"})
		w.settle(map[string]string{"extra": "2"})
		w.wantBadOn(1)
	}, hostKind{check: true}, hostKind{service: true})
}

func TestG14_FirstHostWhoseServiceHasDied(t *testing.T) {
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
		w.must(os.MkdirAll(h.top, 0o700))
		w.must(os.WriteFile(filepath.Join(h.top, "frail"), nil, 0o600))
	}
	w.stopBadSite()
	for n := range 2 {
		w.settle(map[string]string{"extra": fmt.Sprint(n)})
		w.restartAll()
	}
}

func TestG14_ChangeThatTakesAServiceDownForGoodReachesTwoHosts(t *testing.T) {
	withHosts(t, func(w *world) {
		w.takeTwoServicesDown()
		w.wantBadOn(2)
	}, hostKind{probe: true}, hostKind{rollback: true, service: true})
}

var knownFaults = flag.Bool("known-faults", false, "also run the tests of faults that are not fixed")

func TestG14_RepairPassesTwoServicesThatStayDown(t *testing.T) {
	kinds := []hostKind{{rollback: true, service: true}}
	if *knownFaults {
		kinds = append(kinds, hostKind{probe: true}) // the repair can stay held, mostly with -race: see docs/rollouts.md
	}
	withHosts(t, func(w *world) {
		w.takeTwoServicesDown()
		w.settle(map[string]string{"site": "better"})
		w.wantCurrent(w.hosts[2])
	}, kinds...)
}

// Hosts whose service is down keep retrying, so the next write may find either of them in the middle of that.
func TestG14_LostHostThatRetriesStaysLost(t *testing.T) {
	t.Parallel()
	memory, steps := openWaveMemory(filepath.Join(t.TempDir(), "waves.json"), quiet()), wave.Steps{"1", "all"}
	first, second, now := wave.ID{1}, wave.ID{2}, time.Now()
	gate := &waveGate{waves: &waves{memory: memory}, dir: "/d", turn: wave.NewTurn(steps, time.Second, wave.ID{3})}
	look := func(change []mirror.Planned, a, b wave.Answer) wave.Verdict {
		now = now.Add(30 * time.Second)
		if !slices.Equal(gate.before, change) {
			gate.begin(nameOfChange(change), change)
		}
		v := gate.turn.Look(now, nameOfChange(change), []wave.ID{first, second}, func([]wave.ID) map[wave.ID]wave.Answer {
			return map[wave.ID]wave.Answer{first: a, second: b}
		})
		memory.waits("/d", nameOfChange(change), change, v.Obstacle)
		return v
	}
	change := []mirror.Planned{{Path: "/a", Version: record.Version{HLC: 1}}, {Path: "/b", Version: record.Version{HLC: 2}}, {Path: "/c", Version: record.Version{HLC: 3}}}
	down, apart := wave.Answer{Kind: wave.Refused, Fault: "down", Grounds: progress.GroundsUnclear}, wave.Answer{Kind: wave.Apart}
	tries := wave.Answer{Kind: wave.Tries}
	look(change[:1], down, down)
	look(change[:1], down, down)
	look(change[:2], apart, apart)
	look(change[:2], apart, apart)
	look(change[:2], tries, apart)
	if v := look(change, apart, apart); !v.Held {
		t.Errorf("%+v", v)
	}

	// After a repair, the next write interrupts the second host. It then finds that its service was down before that write.
	change = slices.Clone(change)
	change[0].Version.HLC = 4
	look(change[:1], down, wave.Answer{})
	look(change[:1], down, tries)
	look(change[:2], apart, tries)
	if v := look(change[:2], apart, apart); !v.Held {
		t.Errorf("%+v", v)
	}
}

func TestG14_NewHostHoldsWhileNobodySaysWhatItRuns(t *testing.T) {
	withHosts(t, func(w *world) {
		w.hosts[2].hostKind = hostKind{idle: true}
		good, late := w.stopBadSite(), w.hosts[3]
		for _, h := range w.started() {
			h.switchOff()
		}
		w.hosts[2].start()
		w.boot(late)
		time.Sleep(simSettle)
		w.wantStatus(late, "", w.hosts[0].name+" stopped a change")
		switch {
		case late.template:
			w.settle(map[string]string{"site": "better"})
			w.wantCurrent(late)
		case late.check:
			status, _ := late.running().Status()
			_, err := late.running().Confirm(w.t.Context(), status[0].GetName(), nil)
			w.must(err)
			time.Sleep(simSettle / 4)
			w.wantCurrent(late)
		default:
			w.hosts[1].start()
			time.Sleep(simSettle)
			w.wantStatus(late, good, "stopped it")
		}
	}, hostKind{service: true}, hostKind{check: true, service: true}, hostKind{template: true, rollback: true})
}

// The hosts of a group may all be gone, as after scaling to zero.
func TestNewHostFillsAloneIfNoChangeIsStopped(t *testing.T) {
	withHosts(t, func(w *world) {
		w.hosts[2].hostKind = hostKind{idle: true}
		w.bootAllButLast()
		w.settle(map[string]string{"crt": "1"})
		w.settle(map[string]string{"key": "1"})
		w.hosts[0].switchOff()
		w.hosts[1].switchOff()
		w.boot(w.hosts[3])
		time.Sleep(time.Second)
		w.wantCurrent(w.hosts[3])
	}, hostKind{rollback: true})
}
