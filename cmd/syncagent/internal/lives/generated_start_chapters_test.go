package lives

import (
	"slices"
	"time"
)

// These chapters each bring about the situation of some rules for starts: of an application, of a changed service, and of a new host.
var (
	lateStartChapter    = &chapter{"an application that comes up only after its timeout", (*history).hasProbe, (*history).startTooLate}
	servicesFileChapter = &chapter{"a services file", (*history).isFromFile, (*history).editServices}
	trialInProbeChapter = &chapter{"a services file during a probe", (*history).probesFromFile, (*history).editServicesDuringProbe}
	joinInLockChapter   = &chapter{"a host that joins while the lock is held", (*history).expectsMember, (*history).joinDuringLock}
	partsChapter        = &chapter{"a write whose parts need each other", (*history).hasPartner, (*history).writeDependentParts}
)

func (h *history) hasProbe(a *app) bool { return a.probe }

func (h *history) isFromFile(a *app) bool { return a.isFromFile() }

func (h *history) probesFromFile(a *app) bool { return a.isFromFile() && a.probe }

func (h *history) expectsMember(a *app) bool {
	return h.hasLock(a) && slices.ContainsFunc(h.nodes, func(n *node) bool { return n.late && n.role == a.role })
}

func (h *history) hasPartner(a *app) bool { return len(a.partners()) > 0 }

// partners returns the mirrors of the host whose certificate the commands of an application can need. They get a write at the same time.
func (a *app) partners() []*app {
	return those(a.node.apps, func(other *app) bool {
		isInStep := other.waves == a.waves && other.lock == a.lock
		return other.layout == certsLayout && isInStep && a.hasCommands() && !a.uses(keyPath) && !a.hasOwnFiles()
	})
}

// startTooLate makes a good write while an application needs longer than its timeout to come up, with any files. When the cause is gone,
// the operator writes again.
func (h *history) startTooLate(aim *app) {
	nodes := []*node{aim.node}
	if h.luck.percent(50) {
		nodes = those(h.members(), func(n *node) bool { return n.role == aim.role })
	}
	h.afflict(slowStart, forever, nodes...)
	change := h.drawShared(aim)
	h.perform(&deploy{change: change, way: "batch"})
	h.pass(2*time.Minute+4*aim.timeout, nil)
	h.requireFewRestarts()
	h.endAll()
	h.pass(hearing, nil)
	for p := range change {
		change = change.with(stock{p: h.newWord(p)})
	}
	h.perform(&deploy{change: change, way: "batch"})
}

// editServices applies a harmless edit of a service, a wrong command, or a new command that works. The new command would give the host
// a role of its own in waves, so the operator goes back to the old one.
func (h *history) editServices(aim *app) {
	edits := []serviceEdit{longerTimeout, newCommand, newCommand}
	if aim.check {
		edits = append(edits, wrongCheck)
	}
	if aim.probe {
		edits = append(edits, wrongProbe)
	}
	edit := oneOf(h.luck, edits...)
	h.applyServices(aim, edit)
	if edit != longerTimeout {
		h.applyServices(aim, noEdit)
	}
}

// editServicesDuringProbe applies a harmless edit of a service while that service probes a value, which often is bad.
func (h *history) editServicesDuringProbe(aim *app) {
	l, change := h.luck, h.drawShared(aim)
	if l.percent(70) {
		for _, w := range change {
			w.flaw, w.victim = oneOf(l, sickness, lateSickness), aim.node.name
		}
	}
	h.perform(&deploy{change: change, way: "batch"})
	h.awaitRun(func(r appRun) bool { return r.app == aim && r.command == restartCommand })
	h.pass(time.Duration(l.IntN(6))*tick, nil)
	h.applyServices(aim, longerTimeout)
	h.pass(oneOf(l, reaction, hearing), nil)
	h.repair(false)
}

// joinDuringLock adds a host while the lock is held or blocked. Before its first command can run, a bad value is often written, and
// then a value is removed or expires, or the policy changes.
func (h *history) joinDuringLock(aim *app) {
	l, extra := h.luck, aim.expand(rolePrefix+"/"+extraName)
	if aim.uses(extra) && h.stock[extra] == nil {
		h.perform(&deploy{change: stock{extra: h.newWord(extra)}, way: "put"})
		h.requireProgress()
		h.open(h.driver, "there is a value to remove")
	}
	if l.percent(60) {
		h.afflict(maintenance, forever, aim.node)
	} else {
		change := h.drawShared(aim)
		for _, w := range change {
			w.slows, w.delay = restartCommand, 25*time.Second
		}
		h.perform(&deploy{change: change, way: "batch"})
	}
	h.pass(time.Second, nil)
	h.afflict(hostJoins, 0, those(h.nodes, func(n *node) bool { return n.late })...)
	h.pass(oneOf(l, time.Second, 5*time.Second), nil)
	if l.percent(80) {
		h.perform(&deploy{change: h.drawFault(aim, aim.role), way: "batch"})
		h.pass(2*time.Second, nil)
	}
	if aim.uses(extra) && h.stock[extra].flaw == flawless && l.percent(60) {
		h.perform(&deploy{change: stock{extra: nil}, way: "rm"})
	} else {
		h.seen.add("event", "a new policy")
		h.nodes[0].run("acl", "apply", h.newFile("policy", h.policy()+"ci /unused read\n"))
	}
	h.pass(4*time.Second, nil)
	h.endAll()
	h.pass(2*hearing, nil)
	h.repair(false)
}

// writeDependentParts writes a value together with a key in another mirror, without which the commands refuse that value.
func (h *history) writeDependentParts(aim *app) {
	change, key := h.drawRewrite(aim, h.overrides()), h.newWord(keyPath)
	site := change[change.paths()[0]]
	site.needs, change[keyPath] = key, key
	d := h.drawDeploy(change, 25)
	d.patience = 0
	h.perform(d)
	h.requireProgress()
	h.machinery.with(func() { site.needs = nil }) // later chapters replace the key
}
