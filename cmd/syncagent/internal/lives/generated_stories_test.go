package lives

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// These stories are about waves, rollouts and probes. See withStory.

// lb1 shares one file of the write with the refuser, and its agent restarts when the repair comes. The refuser waits for it only if lb1 comes
// first in the waves, which is so in every second network.
func TestG14_RepairedHostWaitsForTheOneThatItHasStopped(t *testing.T) {
	withStory(t, []role{
		{name: "web", size: 1, programs: []*program{
			programOf("template that differs by host", "1,all", "rollback"),
			programOf("mirror of a single file", "1,all", "rollback service"),
		}},
		{name: "lb", size: 1, reads: topPrefix, programs: []*program{programOf("template", "1,all", "rollback service")}},
	}, "", func(h *history) {
		h.write("certs/cert lb/conf web/conf=crash", 20*time.Second)
		h.befall(agentRestart, "lb1", 0, 3*time.Second)
		h.pass(2*time.Second, nil)
		h.write("web/conf", 0)
	})
}

// A refuser goes first with its repair, while the other host may be the first for the rest of that write.
func TestG14_TwoHostsHaveEachRunAnotherPartOfAWrite(t *testing.T) {
	withStory(t, []role{{name: "web", size: 2, reads: topPrefix, programs: []*program{
		programOf("mirror of the shared certificate", "1,all", "rollback"),
		programOf("mirror of the role's files", "1,all", "rollback"),
	}}}, "", func(h *history) {
		for _, name := range []string{"web1", "web2"} {
			h.befall(hostOff, name, 0, 5*time.Second)
			h.pass(time.Second, nil)
			h.write("web/conf=crash", 12*time.Second)
			h.writeAndWait("certs/cert web/conf")
		}
	})
}

// The mirrors have different waves, so only each host's own refusal of the first part keeps the second one back. Its repair ends that
// on all hosts at once.
func TestG14_HostsThatCouldNotUseTheirTurnAreNotReleasedTogether(t *testing.T) {
	withStory(t, []role{{name: "web", size: 3, reads: topPrefix, programs: []*program{
		programOf("mirror of the role's files", "3", "check"),
		programOf("mirror of the shared certificate", "1,all", "rollback service"),
	}}}, "", func(h *history) {
		h.befall(slowServices, "web1 web2 web3", 0, 8*time.Second)
		h.pass(time.Second, nil)
		h.write("web/conf=typo certs/cert=crash", 50*time.Second)
		h.write("web/conf", 20*time.Second)
		h.write("certs/cert", 0)
	})
}

func TestG14_RepairLeavesTheStoppedTextOfATemplateTheSame(t *testing.T) {
	withStory(t, []role{{name: "web", size: 2, reads: topPrefix, special: []int{1}, programs: []*program{
		programOf("stored template with editions", "1,+2", "check rollback"),
		programOf("template with an override of a shared value", "1,+2", "check rollback"),
		programOf("template with a switch", "1,+2", "probe rollback"),
	}}}, "", func(h *history) {
		change := h.changeOf("web/conf web/old=crash /cfg/templates/web/edition")
		change["/cfg/templates/web/edition"].readsOld = false
		h.perform(&deploy{change: change, way: "batch", waits: true})
		h.pass(32*time.Second, nil)
		h.rollOut("web/conf", appsPrefix, "1,all")
		h.pass(4*time.Second, nil)
		h.writeAndWait("web/old")
	})
}

func TestG14_RolloutGoesBackOverThePartThatARefuserHadPassed(t *testing.T) {
	withStory(t, []role{{name: "web", size: 3, reads: "/", programs: []*program{
		programOf("mirror of {self}", "1,all", "check lock rollback"),
		programOf("template that differs by host", "1,all", "probe rollback"),
	}}}, "", func(h *history) {
		h.write("web/conf /cfg/hosts/web1/conf=crash", 30*time.Second)
		h.writeAndWait("/cfg/hosts/web1/conf=crash")
		h.befall(hostOff, "web2", 4*time.Second, forever)
		h.pass(20*time.Second, nil)
		h.rollOut("web/conf /cfg/hosts/web1/conf=crash /cfg/hosts/web2/conf /cfg/hosts/web3/conf", topPrefix, "1,all")
		h.endAll()
		h.rollOut("/cfg/hosts/web1/conf", "/cfg/hosts/web1", "1,all")
	})
}

func TestG14_HostWithAnOverrideOpensNoWave(t *testing.T) {
	withStory(t, []role{{name: "web", size: 4, reads: topPrefix, special: []int{0, 1}, programs: []*program{
		programOf("template with an override of a shared value", "1,+2", "rollback"),
	}}}, "", func(h *history) {
		h.write("web/conf=crash", 20*time.Second)
		h.writeAndWait("web/conf")
	})
}

func TestG14_RolloutReleasesTheRestOfTheWriteThatItRepairs(t *testing.T) {
	withStory(t, []role{
		{name: "web", size: 3, reads: topPrefix, programs: []*program{
			programOf("stored template with editions", "1,+2", "check"),
			programOf("mirror of a single file", "1,+2", "probe rollback service"),
		}},
		{name: "lb", size: 2, reads: topPrefix, programs: []*program{programOf("template with a switch", "1,+2", "probe rollback")}},
	}, "", func(h *history) {
		h.write("certs/cert=sick lb/conf lb/sub/extra web/conf /cfg/templates/web/edition", 30*time.Second)
		h.rollOut("certs/cert", certsPrefix, "1,2,all")
	})
}

func TestG14_HostWithAPartOfAWriteDoesNotStopItsRepair(t *testing.T) {
	withStory(t, []role{
		{name: "web", size: 4, reads: topPrefix, programs: []*program{programOf("mirror of all roles' files", "1,+2", "")}},
		{name: "lb", size: 2, programs: []*program{programOf("template", "1,+2", "check")}},
	}, "", func(h *history) {
		h.writeAndWait("certs/cert lb/conf web/conf=typo")
		h.pass(10*time.Second, nil)
		h.writeAndWait("web/conf")
	})
}

func TestG13_RolloutFlipsASwitchAwayFromAValueThatItChanges(t *testing.T) {
	withStory(t, []role{{name: "web", size: 3, reads: topPrefix, programs: []*program{programOf("template with a switch", "1,all", "")}}},
		"", func(h *history) { h.rollOut("web/conf web/old web/sub/extra", appsPrefix, "1,all") })
}

func TestG13_ServiceOfARestartingAgentIsNotGone(t *testing.T) {
	withStory(t, []role{{name: "web", size: 3, reads: topPrefix, programs: []*program{
		programOf("mirror of the shared certificate", "1,all", "rollback service"),
	}}}, "", func(h *history) {
		h.befall(agentRestart, "web1", 5*tick, 5*tick)
		h.rollOut("certs/key", topPrefix, "1,all")
	})
}

func TestG17_ReloadAfterARolloutWentBackFollowsACheck(t *testing.T) {
	withStory(t, []role{{name: "web", size: 3, reads: topPrefix, programs: []*program{
		programOf("mirror of the role's files", "", "check lock rollback"),
		programOf("mirror of the shared certificate", "", "check probe lock rollback"),
	}}}, "", func(h *history) { h.rollOut("web/conf certs/cert=sick", topPrefix, "all") })
}

func TestG14_TemplateWithASlowCheckIsTryingTheNextWriteToo(t *testing.T) {
	withStory(t, []role{{name: "web", size: 2, reads: topPrefix, programs: []*program{
		programOf("stored template with editions", "1,all", "check rollback"),
	}}}, "", func(h *history) {
		change := h.changeOf("/cfg/templates/web/edition=crash")
		w := change["/cfg/templates/web/edition"]
		w.slows, w.delay = checkCommand, 75*time.Second
		h.perform(&deploy{change: change, way: "batch"})
		h.pass(8*time.Second, nil)
		h.write("web/conf", 80*time.Second)
		h.write("/cfg/templates/web/edition", 0)
	})
}

// The check of the first host fails, because a member is down. Each host is that member once, so one of them does not come first.
func TestG17_MirrorWithoutACheckKeepsNoRepairFromAMemberThatIsDown(t *testing.T) {
	withStory(t, []role{{name: "web", size: 3, reads: topPrefix, programs: []*program{
		programOf("template", "1,all", "lock rollback"),
		programOf("mirror of the role's files", "1,all", "check lock"),
	}}}, "", func(h *history) {
		for _, a := range those(h.apps(), func(a *app) bool { return a.check }) {
			h.takeDown(a)
			h.write("web/conf", 0)
			h.requireProgress()
		}
	})
}

func TestG14_HostsWithTheirNameInThePrefixOfATemplateShareAStep(t *testing.T) {
	withStory(t, []role{{name: "web", size: 3, reads: topPrefix, programs: []*program{
		programOf("stored template with an override", "1,all", "rollback"),
	}}}, "", func(h *history) {
		h.writeAndWait("/cfg/templates/web/defaults")
		turns := h.turnsOf(h.deploys[len(h.deploys)-1], h.book.now())
		if len(turns) != 3 || turns[2].began >= turns[1].healthy() {
			h.breach("pace", "the hosts of the last step have not begun together: %v", turns)
		}
	})
}

// The step waits for the lock with its files in place, and goes back. The command that still follows must not end without its probe.
func TestG17_CommandAfterAStepThatNeverGotTheLockIsProbed(t *testing.T) {
	withStory(t, []role{{name: "web", size: 2, reads: topPrefix, programs: []*program{
		programOf("mirror of the shared certificate", "", "probe lock"),
	}}}, "", func(h *history) {
		h.afflict(hostOff, forever, h.nodes[2])
		h.pass(2*time.Second, nil)
		h.rests = false // so the step times out soon
		h.rollOut("certs/key", certsPrefix, "all")
		h.pass(10*time.Second, nil)
		h.endAll()
		h.pass(hearing, nil)
		runs, a := h.book.since(h.opened), h.nodes[1].apps[0]
		if restart := lastRun(runs, a, restartCommand); lastRun(runs, a, probeCommand).at < restart.at {
			h.breach("the lock", "no probe has followed %v", restart)
		}
	})
}

// Nobody hears of the refusal before the next write. Each host is the canary twice, so one of them does not come first in the order:
// the other one is off, or still leaves the first turn to it because of a refusal that a rollout has repaired.
func TestG14_CanaryThatRefusesAfterTheNextWriteGoesFirstAgain(t *testing.T) {
	refuseSlowly := func(h *history) {
		change := h.changeOf("web/conf=crash")
		w := change[appsPrefix+"/web/conf"]
		w.slows, w.delay = restartCommand, 30*time.Second
		h.perform(&deploy{change: change, way: "batch"})
		h.pass(20*time.Second, nil)
		h.write("web/sub/extra", 40*time.Second)
		h.write("web/conf", 0)
		h.requireProgress()
	}
	for _, features := range []string{"on_change", "rollback"} {
		t.Run(features, func(t *testing.T) {
			withStory(t, []role{{name: "web", size: 2, reads: topPrefix, programs: []*program{
				programOf("mirror of the role's files", "1,all", features),
			}}}, "", func(h *history) {
				for _, other := range []string{"web1", "web2"} {
					h.befall(hostOff, other, 0, 30*time.Second)
					h.pass(20*time.Second, nil)
					refuseSlowly(h)

					h.befall(hostOff, other, 0, 30*time.Second)
					h.pass(20*time.Second, nil)
					h.write("web/conf=crash", 20*time.Second)
					h.rollOut("web/conf", appsPrefix+"/web", "1,all")
					h.requireProgress()
					refuseSlowly(h)
				}
			})
		})
	}
}

// The rollout gives the refuser a text with the rest of the write, without a turn. The other host has no part in that rollout.
func TestG14_RolloutRepairsTheOverrideThatHasStoppedADefault(t *testing.T) {
	withStory(t, []role{{name: "web", size: 2, reads: topPrefix, programs: []*program{
		programOf("stored template with an override", "1,all", "rollback"),
	}}}, "", func(h *history) {
		h.befall(hostOff, "web2", 0, 30*time.Second) // so web1 is the canary
		h.pass(20*time.Second, nil)
		h.write("/cfg/hosts/web1/override=crash /cfg/templates/web/defaults", 30*time.Second)
		h.rollOut("/cfg/hosts/web1/override", "/cfg/hosts/web1", "1,all")
	})
}

// The override hides the write from the other host, which answers that it has run that text for some seconds.
func TestG17_LockWithoutWavesWaitsForNoHold(t *testing.T) {
	withStory(t, []role{{name: "web", size: 2, reads: topPrefix, special: []int{1}, programs: []*program{
		programOf("template with an override of a shared value", "", "lock"),
	}}}, "", func(h *history) {
		h.write("/pins/web/pin", 2*time.Second)
		h.requireProgress()
		h.open(h.nodes[0], "a write soon after the override")
		h.write("web/conf", 15*time.Second)
	})
}

// A failed check lets the next host run its own. The other mirror has loaded the certificate, whose hold must end first.
func TestG17_FailedCheckCutsTheHoldOfNoOtherMirrorShort(t *testing.T) {
	withStory(t, []role{{name: "web", size: 2, reads: topPrefix, programs: []*program{
		programOf("mirror of the shared certificate", "1,all", "check lock rollback"),
		programOf("mirror of all roles' files", "1,all", "check lock rollback service"),
	}}}, "", func(h *history) {
		h.write("certs/cert web/conf=typo", 30*time.Second)
		for _, a := range those(h.apps(), func(a *app) bool { return a.uses(path.Join(appsPrefix, "web/conf")) }) {
			if !lastRun(h.book.all(), a, checkCommand).failed() {
				h.breach("the lock", "%s has not run its own check after the hold", a)
			}
		}
		h.write("web/conf", 0)
	})
}

// The value lies outside the prefix of the template, and its repair comes while the holder tries it once more.
func TestG17_FailingHolderGetsARolloutFirstAlsoDuringARetry(t *testing.T) {
	const defaults = "/cfg/templates/web/defaults"
	p := programOf("stored template with an override", "", "lock rollback")
	p.restartTakes = 2 * time.Second
	withStory(t, []role{{name: "web", size: 2, reads: topPrefix, programs: []*program{p}}}, "", func(h *history) {
		change := h.changeOf(defaults + "=crash")
		bad := change[defaults]
		bad.victim, bad.ruins = "web2", bad.number+1
		h.perform(&deploy{change: change, way: "batch"})
		holder := h.awaitFailure()
		failed := h.book.now()
		if h.awaitRun(func(r appRun) bool { return r.app == holder && r.at > failed && r.has(bad) }) == nil {
			h.breach("progress", "%s does not try %v again", holder, bad)
		}
		h.rollOut(defaults, "/cfg/templates/web", "1,all")
	})
}

// The host outside the steps gets the stored rollout together with a later write of the same path, and so never loads it.
func TestG13_RolloutNamesAHostThatGotALaterWriteInstead(t *testing.T) {
	slow := programOf("mirror of all roles' files", "", "")
	slow.restartTakes = 2 * time.Second
	withStory(t, []role{
		{name: "web", size: 1, reads: topPrefix, programs: []*program{programOf("mirror of the role's files", "", "")}},
		{name: "db", size: 1, programs: []*program{slow}},
	}, "", func(h *history) {
		const conf = appsPrefix + "/web/conf"
		h.rests = false
		first := &deploy{change: h.changeOf(conf), way: "rollout", prefix: topPrefix, steps: "all", hold: 2 * time.Second, waits: true}
		busy := h.changeOf("db/conf")
		busy[appsPrefix+"/db/conf"].slows, busy[appsPrefix+"/db/conf"].delay = restartCommand, 10*time.Second
		h.perform(&deploy{change: busy, way: "put"})
		done := h.launch(h.t.Context(), h.driver, first, h.prepare(first))
		h.await(hearing, func() string {
			if h.driver.tree()[conf] != first.change[conf].value() {
				return "the rollout has not ended its steps"
			}
			return ""
		})
		second := &deploy{change: h.changeOf(conf), way: "put", waits: true}
		<-h.launch(h.t.Context(), h.driver, second, h.prepare(second))
		<-done
		h.requireFairness(first, second)
	})
}

// The template lies outside the prefix of its service, which has not read it yet when the other mirror of the host is done.
func TestG13_WaitCountsAServiceThatHasNotRenderedItsStoredTemplate(t *testing.T) {
	withStory(t, []role{{name: "web", size: 2, reads: topPrefix, programs: []*program{
		programOf("stored template with an override", "", ""),
		programOf("stored template with an override", "", "service"),
	}}}, "", func(h *history) {
		h.befall(slowServices, "web2", 0, 20*time.Second)
		h.befall(hostReboots, "web2", 0, 5*time.Second)
		h.pass(2*time.Second, nil)
		h.writeAndWait("/cfg/templates/web/defaults")
	})
}

// A file is edited while its host waits for the lock. The rollout must not test its change with that edit, and end while it is undone.
func TestG17_StepThatHasWaitedForTheLockSeesALocalEdit(t *testing.T) {
	withStory(t, []role{{name: "web", size: 2, reads: topPrefix, programs: []*program{
		programOf("mirror of the role's files", "", "check probe lock"),
	}}}, "", func(h *history) {
		d := &deploy{change: h.changeOf("web/conf"), way: "rollout", prefix: topPrefix, steps: "all", hold: 2 * time.Second, waits: true}
		done := h.launch(h.t.Context(), h.driver, d, h.prepare(d))
		waiter := h.peersOf(h.awaitRun(func(r appRun) bool { return r.command == restartCommand }))[0]
		must(h.t, os.WriteFile(filepath.Join(waiter.dir, "old"), []byte("edited"), 0o644))
		<-done
		h.requireTruth(d)
		h.stock = d.after()
		for _, r := range those(d.runs, func(r appRun) bool { return slices.Contains(r.words, "edited") }) {
			h.breach("pace", "%v has tested the rollout with the edit", r)
		}
	})
}

// The rollout applies on top of the last good state, once its host has the lock. Until then, only the rest of the write is held back.
func TestG17_RolloutThatRepairsAPartOfAWriteWaitsForTheLock(t *testing.T) {
	withStory(t, []role{{name: "web", size: 2, reads: topPrefix, programs: []*program{
		programOf("mirror of the shared certificate", "1,all", "check lock rollback"),
	}}}, "", func(h *history) {
		h.write("certs/cert=typo certs/key", 20*time.Second)
		h.rollOut("certs/cert", certsPrefix, "all")
	})
}

// The second write comes while the application of the canary is coming up, or that of a later host. There it has to wait for its turn.
func TestWriteDuringAStartRestartsNoApplicationWithOldFiles(t *testing.T) {
	for _, c := range []struct {
		name, layout, waves, features string
		earlier                       int // hosts that have passed the first write
	}{
		{"canary", "mirror of the role's files", "1,all", "probe rollback", 0},
		{"later host", "mirror of the role's files", "1,all", "probe", 1},
		{"holder of a lock", "template", "", "probe rollback lock check", 0},
		{"later holder of a lock", "template", "1,all", "probe lock", 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := programOf(c.layout, c.waves, c.features)
			p.startsIn = 3 * time.Second
			withStory(t, []role{{name: "web", size: 2, reads: topPrefix, programs: []*program{p}}}, "", func(h *history) {
				h.write("web/conf", 0)
				restarts := func() []appRun {
					return those(h.book.since(h.opened), func(r appRun) bool { return r.command == restartCommand })
				}
				h.awaitRun(func(appRun) bool { return len(restarts()) > c.earlier })
				h.write("web/conf", 0)
				h.requireProgress()
				h.requireFewRestarts()
			})
		})
	}
}

// A repair ends the probe of an expiry, so the expired value returns to the file for a moment. The application must not load it.
func TestG14_RepairOvertakesTheProbeOfAnExpiry(t *testing.T) {
	withStory(t, []role{{name: "web", size: 2, reads: topPrefix, programs: []*program{programOf("template", "1,all", "probe rollback")}}},
		"", func(h *history) {
			h.write("certs/cert=sick", 30*time.Second)
			h.perform(&deploy{change: h.changeOf("web/" + leaseName), way: "put --ttl"})
			h.pass(20*time.Second+2*tick, nil) // the application is starting without the value
			h.writeAndWait("certs/cert")
		})
}

// The repair comes while the template runs a slow check for another value. The earlier refusal must not count against the repair.
func TestG14_BusyTemplateDoesNotBlameItsRepair(t *testing.T) {
	slow := programOf("template", "1,all", "check probe rollback")
	slow.checkTakes = 4 * time.Second
	withStory(t, []role{{name: "web", size: 2, reads: topPrefix, programs: []*program{programOf("mirror of all roles' files", "1,all", "rollback"), slow}}},
		"", func(h *history) {
			h.write("certs/cert=sick web/conf", time.Minute)
			h.perform(&deploy{change: h.changeOf("web/" + leaseName), way: "put --ttl"})
			h.pass(2*time.Second, nil)
			h.writeAndWait("certs/cert")
		})
}

// The time to come up begins when the slow restart ends, so the application keeps its files while the second write waits.
func TestG14_WriteOvertakesTheProbeAfterASlowRestart(t *testing.T) {
	p := programOf("mirror of the shared certificate", "1,all", "probe")
	p.startsIn = 3 * time.Second
	withStory(t, []role{{name: "web", size: 2, reads: topPrefix, programs: []*program{p}}}, "", func(h *history) {
		change := h.changeOf("certs/key")
		w := change[certsPrefix+"/key"]
		w.slows, w.delay = restartCommand, 4*time.Second
		h.perform(&deploy{change: change, way: "batch"})
		h.pass(4*time.Second, nil)
		h.write("certs/cert", 0)
	})
}

// The host that is off may come before the one whose probe is overtaken. Each host is off once, so in one round it does.
func TestG14_EarlierHostReturnsWhileAnOvertakenProbeWaits(t *testing.T) {
	p := programOf("mirror of the shared certificate", "1,all", "probe rollback")
	p.startsIn, p.timeout = 3*time.Second, 20*time.Second
	withStory(t, []role{{name: "web", size: 2, reads: topPrefix, programs: []*program{p}}}, "", func(h *history) {
		for _, name := range []string{"web1", "web2"} {
			h.befall(hostOff, name, 0, 25*time.Second)
			h.pass(20*time.Second, nil)
			change := h.changeOf("certs/key")
			w := change[certsPrefix+"/key"]
			w.slows, w.delay = restartCommand, 15*time.Second
			h.perform(&deploy{change: change, way: "batch"})
			h.pass(12*time.Second, nil)
			h.writeAndWait("certs/cert")
		}
	})
}
