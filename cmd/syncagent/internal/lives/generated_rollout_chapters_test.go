package lives

import (
	"slices"
	"strings"
	"time"
)

// These chapters each bring about the situation of some rules of rollouts.
var (
	goodRolloutChapter = &chapter{"a good rollout", (*history).takesSteps, (*history).rollOutWell}
	badRolloutChapter  = &chapter{"a bad rollout", (*history).takesSteps, (*history).rollOutBadly}
	bystanderChapter   = &chapter{"a host outside the steps that refuses", (*history).standsBy, (*history).rollOutPastBystander}
	resumeChapter      = &chapter{"an interrupted rollout", (*history).takesSteps, (*history).interruptRollout}
	silentStepChapter  = &chapter{"a host that falls silent in its step", (*history).takesSteps, (*history).silenceStep}
	overwriteChapter   = &chapter{"a write during a rollout", (*history).takesSteps, func(h *history, a *app) { h.overlap(a, "rollout", "put", 75) }}
	rivalChapter       = &chapter{"two rollouts", (*history).takesSteps, func(h *history, a *app) { h.overlap(a, "rollout", "rollout", 30) }}
	leftOutChapter     = &chapter{"a rollout without a host", (*history).takesSteps, (*history).rollOutWithoutHost}
)

func (h *history) takesSteps(a *app) bool { return a.onChange && a.node.mayRead(topPrefix) }

func (h *history) standsBy(a *app) bool { return a.onChange && !a.node.mayRead(topPrefix) }

// drawRollout returns a rollout that the operator does not interrupt. It often also changes a file of the first host by name, which then
// takes a step that proves nothing about the rest.
func (h *history) drawRollout(change stock) *deploy {
	first := slices.MinFunc(those(h.apps(), h.takesSteps), func(a, b *app) int { return cmpNames(a.node, b.node) })
	if !slices.ContainsFunc(change.paths(), func(p string) bool { return first.follows(h.stock, p) }) && h.luck.percent(80) {
		change = h.drawRewrite(first, nil).with(change)
	}
	d := h.drawDeploy(change, 100)
	d.patience = 0
	return d
}

// rollOutWell rolls out a good change, which also removes the optional files.
func (h *history) rollOutWell(aim *app) {
	change := h.widen(h.drawShared(aim))
	for _, p := range those(h.stock.paths(), func(p string) bool { return strings.HasSuffix(p, extraName) && change[p] == nil }) {
		change[p] = nil
	}
	h.perform(h.drawRollout(change))
}

func (h *history) rollOutBadly(aim *app) {
	d := h.drawRollout(h.widen(h.drawFault(aim, oneOf(h.luck, everybody, aim.role, aim.node.name))))
	h.perform(d)
	h.requireWayBack(d)
	h.repair(false)
}

// rollOutPastBystander rolls out a change that passes all steps, and harms a host that may not read the whole prefix.
func (h *history) rollOutPastBystander(aim *app) {
	d := h.drawRollout(h.drawFault(aim, aim.role))
	d.prefix = topPrefix
	h.perform(d)
	h.repair(false)
}

// interruptRollout presses Ctrl-C during a rollout, whose harm often shows only to its probe.
func (h *history) interruptRollout(aim *app) {
	l, change := h.luck, h.drawShared(aim)
	if l.percent(60) {
		change = h.drawFault(aim, aim.role)
	}
	d := h.drawRollout(change)
	h.addProbe(d, 100)
	d.steps, d.patience = oneOf(l, "1,all", "1,2,all"), time.Duration(3+l.IntN(8))*tick
	if l.percent(40) {
		h.ambush(oneOf(l, agentRestart, hostReboots), time.Second, aim.program, 3*time.Second)
	}
	h.perform(d)
	h.requireWayBack(d)
	h.repair(false)
}

// silenceStep switches off or cuts off the first host of a program that gets a rollout.
func (h *history) silenceStep(aim *app) {
	l := h.luck
	d := h.drawRollout(h.drawShared(aim))
	d.steps = oneOf(l, "1,all", "1,2,all")
	h.ambush(oneOf(l, hostOff, networkCut), oneOf(l, 15*time.Second, forever), aim.program, 0)
	h.perform(d)
	h.requireWayBack(d)
}

// rollOutWithoutHost rolls a change out while a host is off from the start.
func (h *history) rollOutWithoutHost(aim *app) {
	h.afflict(hostOff, forever, aim.node)
	h.pass(time.Second, nil)
	h.perform(h.drawRollout(h.drawShared(aim)))
}
