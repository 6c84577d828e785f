package lives

import (
	"slices"
	"time"
)

// These chapters each bring about the situation of some rules of the waves.
var (
	laterHostChapter    = &chapter{"a good write, and one that only a later host refuses", (*history).hasWaves, (*history).refuseLate}
	stoppedChapter      = &chapter{"a change that must stay stopped", (*history).hasWaves, (*history).stayStopped}
	overrideChapter     = &chapter{"a canary with an override", (*history).hasDefaults, (*history).overrideOnCanary}
	silentCanaryChapter = &chapter{"a canary that falls silent", (*history).hasWaves, (*history).silenceCanary}
	ruinChapter         = &chapter{"a change that no rollback undoes", (*history).rollsBackInWaves, (*history).ruinCanaries}
	deadCanaryChapter   = &chapter{"a canary that was dead before", (*history).rollsBackInWaves, (*history).deployPastDeadCanary}
)

func (h *history) hasWaves(a *app) bool { return h.takesTurns(a) && a.waves != "" }

func (h *history) hasDefaults(a *app) bool { return h.hasWaves(a) && a.layout == defaultsLayout }

func (h *history) rollsBackInWaves(a *app) bool {
	return h.hasWaves(a) && (a.rollback || a.probe) && !slices.ContainsFunc(a.node.apps, func(a *app) bool { return a.lock })
}

// orderOf returns the applications of a program in the order in which they have taken the last calm write.
func (h *history) orderOf(a *app) (order []*app) {
	for _, d := range slices.Backward(h.deploys) {
		if d.isRollout() || !d.fromRest {
			continue
		}
		order = nil
		for _, t := range those(h.turnsOf(d, forever), func(t turn) bool { return t.program == a.program }) {
			order = append(order, t.app)
		}
		if len(order) > 1 {
			return order
		}
	}
	return append(h.peersOf(a), a)
}

// refuseLate makes a write that passes all waves, and then one that harms a single host after the first.
func (h *history) refuseLate(aim *app) {
	h.perform(h.drawDeploy(h.widen(h.drawShared(aim)), 0))
	h.requireProgress()
	if h.luck.percent(30) {
		return
	}
	h.open(h.driver, "a later host refuses")
	victim := h.orderOf(aim)[1]
	d := h.drawDeploy(h.drawFault(victim, victim.node.name), 0)
	h.perform(d)
	h.awaitFailure()
	h.pass(2*aim.hold+reaction, nil)
	h.repair(false)
}

// stayStopped has the canary refuse a write. Then the canary goes off, agents restart, and hosts come that have not heard of the refusal.
func (h *history) stayStopped(aim *app) {
	l := h.luck
	var sleeper *trouble
	if order := h.orderOf(aim); len(order) > 2 && l.percent(40) {
		sleeper = h.afflict(hostOff, forever, oneOf(l, order...).node)
	}
	d := h.drawDeploy(h.widen(h.drawFault(aim, oneOf(l, aim.role, everybody))), 0)
	d.waits = d.waits && sleeper == nil
	h.perform(d)
	canary := h.awaitFailure()
	h.pass(2*aim.hold+2*reaction, nil)
	h.lookAround(d)
	h.requireAlarms(d)
	if canary != nil && l.percent(75) {
		h.afflict(hostOff, forever, canary.node)
	}
	if l.percent(60) {
		h.afflict(agentRestart, time.Second, those(h.members()[1:], (*node).running)...)
		h.pass(2*time.Second, nil)
	}
	if sleeper != nil {
		h.advance(sleeper)
	}
	if late := those(h.nodes, func(n *node) bool { return n.late }); len(late) > 0 {
		h.afflict(hostJoins, 0, late...)
	}
	h.pass(8*time.Second, nil)
	if other := h.drawRewrite(aim, d.change); d.change[other.paths()[0]] == nil && l.percent(50) {
		h.perform(&deploy{change: other, way: "batch"})
	}
	h.pass(10*time.Second, nil)
	h.endAll()
	h.repair(false)
}

// overrideOnCanary gives the first host of the waves an override, and then changes the default, which that host does not run.
func (h *history) overrideOnCanary(aim *app) {
	own, shared := h.orderOf(aim)[0].expand(selfPrefix+"/"+overrideName), aim.expand(aim.stored)
	h.perform(&deploy{change: stock{own: h.newWord(own)}, way: "put"})
	h.requireProgress()
	h.open(h.driver, "a new default")
	h.perform(&deploy{change: stock{shared: h.newWord(shared)}, way: "put"})
}

// silenceCanary switches off or cuts off the first host while it tries a write. The change may have done that, so the others must wait.
func (h *history) silenceCanary(aim *app) {
	l, change := h.luck, h.drawShared(aim)
	if l.percent(40) {
		change = h.drawFault(aim, aim.role)
	}
	h.ambush(oneOf(l, hostOff, networkCut), forever, aim.program, oneOf(l, 0, time.Second))
	h.perform(&deploy{change: change, way: "batch"})
	h.pass(oneOf(l, 45*time.Second, 45*time.Second, 80*time.Second), nil)
	h.endAll()
	h.pass(reaction, nil)
	h.repair(false)
}

// ruinCanaries makes a write after which an application fails with its old files too. One more host may try it, and no third.
func (h *history) ruinCanaries(aim *app) {
	h.perform(&deploy{change: h.drawRuin(aim, aim.role), way: "batch"})
	h.pass(2*(unclearFor+2*aim.hold)+hearing, nil)
	h.repair(false)
}

// deployPastDeadCanary makes a good write while the first host of the waves fails with any files.
func (h *history) deployPastDeadCanary(aim *app) {
	dead := h.afflict(appsDead, forever, h.orderOf(aim)[0].node)
	d := &deploy{change: h.drawShared(aim), way: "batch"}
	h.perform(d)
	h.requireOthersGoOn(d, dead)
}
