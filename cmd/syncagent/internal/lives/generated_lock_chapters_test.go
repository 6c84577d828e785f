package lives

import (
	"slices"
	"time"
)

// These chapters each bring about the situation of some rules of the restart lock. In each, a second host wants the lock at the moment
// at which it must not get it.
var (
	failingHolderChapter  = &chapter{"a holder that keeps failing", (*history).hasLock, (*history).failUnderLock}
	troubledHolderChapter = &chapter{"a holder that is interrupted", (*history).hasLock, (*history).interruptHolder}
	blockedLockChapter    = &chapter{"a member that is silent or marked", (*history).hasLock, (*history).blockLock}
	forcedLockChapter     = &chapter{"a lock that the operator skips", (*history).hasLockWithoutWaves, (*history).forceLock}
	wayBackChapter        = &chapter{"old files that come back under a lock", (*history).takesStepsUnderLock, (*history).goBackUnderLock}
	checkInPlaceChapter   = &chapter{"a check that fails with the files in place", (*history).checksUnderLock, (*history).failCheckInPlace}
	twoMirrorsChapter     = &chapter{"two writes for two mirrors of a lock", (*history).probesBesideAnother, (*history).writeDuringProbe}
	revivalChapter        = &chapter{"a member that needs a new value", (*history).checksUnderLock, (*history).reviveMember}
)

func (h *history) hasLock(a *app) bool { return a.lock && len(h.peersOf(a)) > 0 }

func (h *history) hasLockWithoutWaves(a *app) bool { return h.hasLock(a) && a.waves == "" }

func (h *history) checksUnderLock(a *app) bool { return h.hasLock(a) && a.check }

func (h *history) takesStepsUnderLock(a *app) bool { return h.hasLock(a) && h.takesSteps(a) }

func (h *history) probesBesideAnother(a *app) bool {
	return h.hasLock(a) && a.probe && len(a.lockMates()) > 0
}

// lockMates returns the other applications of the host that have the lock.
func (a *app) lockMates() []*app {
	return those(a.node.apps, func(other *app) bool { return other != a && other.lock })
}

// drawStop returns a way in which the mirror of an application stops for a while.
func (h *history) drawStop(a *app) (kind troubleKind, length time.Duration) {
	if a.service && h.luck.percent(60) {
		return servicesOff, 25 * time.Second
	}
	return oneOf(h.luck, agentRestart, agentRestart, hostReboots), oneOf(h.luck, 0, time.Second, 3*time.Second)
}

// failUnderLock makes a write that takes the holder down until it is repaired. Its mirror often restarts, and another host has an edit to undo.
func (h *history) failUnderLock(aim *app) {
	l := h.luck
	h.perform(&deploy{change: h.drawRuin(aim, oneOf(l, aim.role, aim.node.name)), way: "batch"})
	holder := h.awaitFailure()
	if holder != nil && h.hasLock(holder) {
		h.requireRepairPasses(holder)
		h.editLocally(oneOf(l, h.peersOf(holder)...))
		h.pass(12*time.Second, nil)
		kind, length := h.drawStop(holder)
		h.afflict(kind, length, holder.node)
		h.pass(length+12*time.Second, nil)
	}
	h.endAll()
	h.pass(reaction, nil)
	if h.takesSteps(aim) && l.percent(50) { // the holder must get it first, whatever its name
		change := stock{}
		for _, p := range h.stock.bad() {
			change[p] = h.newWord(p)
		}
		h.perform(&deploy{change: change, way: "rollout", prefix: topPrefix, steps: "1,all", hold: 2 * time.Second, waits: true})
	}
	h.repair(false)
}

// requireRepairPasses requires that a holder that fails lends the lock to its other mirror, whose next write may be the repair.
func (h *history) requireRepairPasses(holder *app) {
	for _, mate := range those(holder.lockMates(), func(a *app) bool { return a.waves == "" && !slices.ContainsFunc(h.stock.bad(), a.uses) }) {
		change := h.drawRewrite(mate, h.overrides())
		w := change[change.paths()[0]]
		if holder.uses(w.path) {
			continue
		}
		d := &deploy{change: change, way: "batch"}
		h.perform(d)
		if !mate.isChangedBy(d) { // an override hides the value
			continue
		}
		h.seen.add("judged", "writes for another mirror of a failing holder")
		if h.awaitRun(func(r appRun) bool { return r.app == mate && r.has(w) }) == nil {
			h.breach("the lock", "%s fails, and keeps %s from %v", holder, mate, w)
		}
	}
}

// interruptHolder stops or cuts off the first holder during its restart or its probe.
func (h *history) interruptHolder(aim *app) {
	kind, length := h.drawStop(aim)
	if h.luck.percent(25) {
		kind, length = networkCut, 25*time.Second
	}
	h.ambush(kind, length, aim.program, 0)
	h.perform(&deploy{change: h.drawShared(aim), way: "batch"})
	h.pass(length+8*time.Second, nil)
}

// blockLock makes a write while a member is off or cut off, and another one while a member is marked.
func (h *history) blockLock(aim *app) {
	l := h.luck
	for _, kind := range []troubleKind{oneOf(l, hostOff, networkCut), maintenance} {
		h.afflict(kind, forever, oneOf(l, h.peersOf(aim)...).node)
		h.pass(time.Second, nil)
		h.perform(&deploy{change: h.drawShared(aim), way: "batch"})
		h.pass(oneOf(l, 8*time.Second, 20*time.Second), nil)
		h.endAll()
		h.requireProgress()
		h.open(h.driver, "the fleet is whole again")
	}
}

// forceLock confirms a change that waits for a member that is off. That skips the lock once, so the next write waits again.
func (h *history) forceLock(aim *app) {
	h.afflict(hostOff, forever, oneOf(h.luck, h.peersOf(aim)...).node)
	h.pass(time.Second, nil)
	h.perform(&deploy{change: h.drawShared(aim), way: "batch"})
	h.pass(5*time.Second, nil)
	h.confirm(aim)
	left := h.await(hearing, func() string { return aim.lacks(h.stock, h.book.all()) })
	if left != "" && len(aim.lockMates()) == 0 {
		h.breach("progress", "after the confirmation, %s", left)
	}
	h.pass(aim.hold+2*reaction, nil)
	h.perform(&deploy{change: h.drawShared(aim), way: "batch"})
	h.pass(8*time.Second, nil)
}

// goBackUnderLock has the last host refuse a rollout, or edits a file on all hosts, so that they want the lock at once.
func (h *history) goBackUnderLock(aim *app) {
	if h.luck.percent(30) { // edits that are undone also restart without a trial
		for _, a := range append(h.peersOf(aim), aim) {
			h.editLocally(a)
		}
		return
	}
	last := slices.MaxFunc(append(h.peersOf(aim), aim), func(a, b *app) int { return cmpNames(a.node, b.node) })
	d := h.drawRollout(h.drawFault(last, last.node.name))
	d.steps = oneOf(h.luck, "1,2,all", "2,all", "1,all")
	if h.luck.percent(50) { // then the last host has to go back, too
		h.addProbe(d, 100)
	}
	h.perform(d)
	h.requireWayBack(d)
	h.repair(false)
}

// failCheckInPlace takes a member down, and gives another one a cause to restart that does not wait: an edit, or a rollout that goes back.
func (h *history) failCheckInPlace(aim *app) {
	l, other := h.luck, oneOf(h.luck, h.peersOf(aim)...)
	if !h.takesSteps(aim) || l.percent(40) {
		h.afflict(appsDead, forever, other.node)
		h.editLocally(aim)
		h.pass(16*time.Second, nil)
		return
	}
	d := &deploy{change: h.drawShared(aim), way: "rollout", prefix: topPrefix, steps: aim.node.name + ",all", hold: time.Minute, waits: true}
	h.attend(d, 12*time.Second, h.prepare(d)...)
	h.afflict(appsDead, forever, other.node)
	d.waits = false
	h.attend(d, forever, "rollout", "stop", d.prefix)
	h.requireTruth(d)
	h.requireWayBack(d)
}

// writeDuringProbe writes a file of one mirror while the holder probes another.
func (h *history) writeDuringProbe(aim *app) {
	first := h.drawShared(aim)
	h.perform(&deploy{change: first, way: "batch"})
	h.awaitRun(func(r appRun) bool { return r.app.program == aim.program && r.command == restartCommand })
	h.perform(&deploy{change: h.drawRewrite(oneOf(h.luck, aim.lockMates()...), first), way: "batch"})
}

// reviveMember takes an application down in a way that only a new value repairs, such as an expired certificate.
func (h *history) reviveMember(a *app) {
	if len(h.shownPaths(a)) == 0 {
		return
	}
	h.takeDown(a)
	h.perform(&deploy{change: h.drawRewrite(a, nil), way: "batch"})
}

func (h *history) takeDown(a *app) {
	h.book.note("%s is down until it loads a new value", a)
	h.machinery.with(func() { h.machinery.processes[a].needs = len(h.words) })
}
