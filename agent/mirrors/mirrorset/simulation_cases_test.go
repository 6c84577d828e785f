package mirrorset

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/test/testkit"
)

// The tests here put the hosts of the simulation into situations that its seeds do not draw.

// withHosts runs a test with four hosts of each kind. They are sorted by their turn, and have not started yet.
func withHosts(t *testing.T, test func(*world), kinds ...hostKind) {
	t.Parallel()
	for _, kind := range kinds {
		t.Run(fmt.Sprintf("%+v", kind), func(t *testing.T) {
			t.Parallel()
			run := func(v variant) (last map[string]hostOutcome) {
				synctest.Test(t, func(t *testing.T) {
					w := worldOf(t, 0, slices.Repeat([]hostKind{kind}, 4))
					w.sortByTurn()
					if *simLaw {
						w.addBackends(0, v)
					}
					test(w)
					if *simLaw && !w.byChance {
						last = w.outcomes()
					}
				})
				return last
			}
			if quiet := run(variant{}); *simLaw {
				wantSame(t, "in the end", quiet, run(variant{noise: true}))
			}
		})
	}
}

func (w *world) sortByTurn() {
	slices.SortFunc(w.hosts, func(a, b *simHost) int {
		x, y := sha256.Sum256(slices.Concat(w.network[:], a.key[:])), sha256.Sum256(slices.Concat(w.network[:], b.key[:]))
		return bytes.Compare(x[:], y[:])
	})
}

// String describes all hosts, a line each.
func (w *world) String() (text string) {
	for _, h := range w.hosts {
		text += fmt.Sprintf("%s; ill: %t, ran with bad: %t\n", h, h.ill(), strings.Contains(fmt.Sprint(h.saw("ran")), "bad"))
	}
	return text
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

// makeFrail has the service of a host fall ill of anything bad, and stay so.
func (w *world) makeFrail(h *simHost) {
	w.must(os.MkdirAll(h.top, 0o700))
	w.must(os.WriteFile(filepath.Join(h.top, "frail"), nil, 0o600))
}

func (h *simHost) ill() bool {
	_, err := os.Stat(filepath.Join(h.top, "ill"))
	return err == nil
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
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		w.settle(map[string]string{"site": "bad"})
		confirm := func(h *simHost, forAll func(string) bool) {
			status, _ := h.running().Status()
			_, err := h.running().Confirm(w.t.Context(), &apiv1.ConfirmMirrorRequest{Name: status[0].GetName(), AllHosts: forAll != nil}, forAll)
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
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.boot(w.hosts[0])
		w.boot(w.hosts[1])
		time.Sleep(simSettle / 4)
		values := map[string]string{"site": "bad"}
		for n := range 256 { // 200 KiB of names, which is too much for one answer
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
	bare := strings.NewReplacer("backendA=good ", "", "backendB=good ", "") // see addBackends
	if bare.Replace(h.state()) != bare.Replace(state) || !strings.Contains(h.String(), part) {
		w.t.Errorf("want %q and %q: %s", state, part, h)
	}
}

func TestG14_HostThatProvesNothingLetsNoBadFileThrough(t *testing.T) {
	withHosts(t, func(w *world) {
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
	}, hostKind{push: true}, hostKind{lenient: true, service: true})
}

func TestG14_HostWithoutAViewStopsABadChange(t *testing.T) {
	withHosts(t, func(w *world) {
		for _, h := range w.hosts[1:] {
			h.hostKind = hostKind{check: true}
		}
		w.bootAllButLast()
		good := w.state()
		w.publish("bad")
		time.Sleep(simSettle)
		w.wantStatus(w.hosts[0], good, "the check refused it")
		for _, h := range w.hosts[1:3] {
			w.wantStatus(h, good, w.hosts[0].name+" stopped it")
		}
		w.publish("good")
		time.Sleep(simSettle)
		for _, h := range w.hosts[:3] {
			w.wantStatus(h, w.state(), "")
		}
	}, hostKind{viewless: true, check: true}, hostKind{viewless: true, check: true, swap: true, service: true})
}

func (w *world) restartAll() {
	for _, h := range w.started() {
		h.stop()
		h.start()
	}
}

// The old generation is the backup of a mirror that swaps. The other mirror cleans the same state directory.
func TestG14_OtherMirrorLeavesTheGenerationOfATrial(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		h := w.hosts[0]
		w.boot(h)
		time.Sleep(simSettle / 4)
		w.write(map[string]string{"site": "bad"})
		w.killWhenBad(h, (*simHost).switchOff)
		old, _ := filepath.Glob(filepath.Join(h.top, "data", "mirrors", "*.syncagent-data-*"))
		for _, dir := range old {
			w.must(os.Chtimes(dir, time.Time{}, time.Now().AddDate(0, -2, 0)))
		}
		h.start()
		time.Sleep(simSettle / 2)
		states := slices.Compact(h.saw("ran")) // good, bad, and good again
		if len(old) == 0 || len(states) != 3 {
			w.t.Errorf("with the generations %q its command saw %q: %s", old, states, h)
		}
	}, hostKind{probe: true, rollback: true, swap: true, second: true})
}

// Files have real times here, so the backup is decades old when the host returns.
func TestG14_TrialThatWasInterruptedLongAgoIsRolledBack(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.boot(w.hosts[0]) // alone, so that its mirror starts well after its agent
		time.Sleep(simSettle / 4)
		w.makeFrail(w.hosts[0])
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
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		h := w.hosts[0]
		w.makeFrail(h)
		w.write(map[string]string{"site": "bad"})
		for limit := time.Now().Add(simSettle); !strings.Contains(h.String(), "rolled back") || h.state() != w.state(); time.Sleep(time.Second / 2) {
			if time.Now().After(limit) {
				w.t.Fatal("it does not try again:", h)
			}
			if strings.Contains(h.String(), "it is tried again when the probe passes") {
				w.must(os.RemoveAll(filepath.Join(h.top, "ill")))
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

func TestG14_NewFirstHostLeavesTheNextTryToTheOldOne(t *testing.T) {
	testkit.Slow(t)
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

func TestG14_NewHostHoldsWhileNobodySaysWhatItRuns(t *testing.T) {
	testkit.Slow(t)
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
			_, err := late.running().Confirm(w.t.Context(), &apiv1.ConfirmMirrorRequest{Name: status[0].GetName()}, nil)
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

// until waits for a moment in the middle of a change.
func (w *world) until(reached func() bool) {
	w.t.Helper()
	for limit := time.Now().Add(simSettle); !reached(); time.Sleep(time.Second / 10) {
		if time.Now().After(limit) {
			w.t.Fatal("it does not come to that:\n", w)
		}
	}
}

func TestG14_BadChangeRightAfterARepairStaysOnTheFirstHost(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		for range 3 {
			w.write(map[string]string{"site": w.next("bad")})
			time.Sleep(simSettle / 4)
			w.write(map[string]string{"site": w.next("good")})
			w.until(func() bool { return w.hosts[1].state() == w.state() && w.hosts[2].state() == w.state() })
		}
		w.wantBadOn(1)
	}, hostKind{rollback: true}, hostKind{check: true})
}

func TestG14_BadRemovalStaysOnTheFirstHost(t *testing.T) {
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		good := w.state()
		w.settle(map[string]string{"key": ""})
		for _, h := range w.hosts[1:3] {
			w.wantStatus(h, good, w.hosts[0].name+" stopped it")
		}
	}, hostKind{template: true, check: true}, hostKind{template: true, rollback: true, service: true})
}

func TestG14_HostThatCannotWriteAFileStopsNobody(t *testing.T) {
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		w.must(os.MkdirAll(filepath.Join(w.hosts[0].out(), "extra"), 0o700))
		w.must(os.WriteFile(filepath.Join(w.hosts[0].out(), "extra", "in the way"), nil, 0o600))
		w.settle(map[string]string{"extra": "1"})
		w.wantCurrent(w.hosts[1:3]...)
		good := w.state()
		w.settle(map[string]string{"extra": "bad"})
		w.wantStatus(w.hosts[2], good, w.hosts[1].name+" stopped it")
	}, hostKind{check: true}, hostKind{rollback: true, service: true})
}

// A host that missed a good value asks about both. The template must not conclude that it has been failing since that one.
func TestG14_TemplateBlamesNoValueThatItsFileHas(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		second, late := w.hosts[1], w.hosts[2]
		late.switchOff()
		w.settle(map[string]string{"extra": "1"})
		second.switchOff()
		w.settle(map[string]string{"site": "bad"})
		late.start()
		time.Sleep(simSettle / 2)
		late.switchOff()
		second.start()
		time.Sleep(simSettle)
		w.wantBadOn(1)
	}, hostKind{template: true, check: true}, hostKind{template: true, rollback: true, service: true})
}
