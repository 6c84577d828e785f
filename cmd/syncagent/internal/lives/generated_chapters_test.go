package lives

import (
	"maps"
	"path"
	"slices"
	"time"
)

// chapter is a kind of story. Each begins with a fleet at rest, and ends with only good values in the store.
type chapter struct {
	name string
	// suits reports whether an application can be the aim of the chapter. nil: the chapter chooses its own, and any host may be the operator's.
	suits func(*history, *app) bool
	tell  func(h *history, aim *app)
}

var (
	calmChapter      = &chapter{"deploys that nothing disturbs", nil, (*history).deployCalmly}
	mixedChapter     = &chapter{"deploys and troubles", nil, (*history).deployThroughTroubles}
	slowChapter      = &chapter{"a slow command", nil, (*history).deploySlowly}
	absenceChapter   = &chapter{"a long absence", nil, (*history).deployWithoutHost}
	twoAdminsChapter = &chapter{"two admins", nil, (*history).deployTogether}
)

// aimsOf returns the applications that suit a chapter.
func (h *history) aimsOf(c *chapter) []*app {
	return those(h.apps(), func(a *app) bool { return c.suits == nil || c.suits(h, a) })
}

// deployCalmly makes a change that has the fleet to itself. The law of pace is strictest there.
func (h *history) deployCalmly(aim *app) {
	d := h.drawDeploy(h.drawChange(aim, nil, 35), 50)
	h.perform(d)
	h.requireWayBack(d)
	if len(h.stock.bad()) == 0 {
		return
	}
	h.pass(10*time.Second, nil)
	h.lookAround(d)
	h.repair(false)
}

// deployThroughTroubles makes up to three changes, which may overlap, while things happen to hosts.
func (h *history) deployThroughTroubles(aim *app) {
	l := h.luck
	stormy := l.percent(80)
	var last stock
	for i := range oneOf(l, 1, 1, 2, 2, 3) {
		h.stir(stormy)
		d := h.drawDeploy(h.drawChange(aim, last, h.badShare), h.rolloutShare)
		h.perform(d)
		if i == 0 {
			h.requireWayBack(d)
		}
		last, aim = d.change, oneOf(l, aim, oneOf(l, aim.node.apps...), oneOf(l, h.apps()...))
		if len(h.stock.bad()) > 0 && l.percent(70) {
			h.pass(25*time.Second, nil) // it may spread
			h.lookAround(d)
		}
		h.pass(oneOf(l, 0, time.Second, 4*time.Second, 10*time.Second), nil)
	}
	if l.percent(50) {
		h.endAll()
		h.pass(oneOf(l, 0, hearing), nil) // a host that is back may try what is stopped
	}
	h.repair(stormy)
	h.pass(oneOf(l, 0, 10*time.Second), nil)
}

// drawApp returns an application, if possible one that meets a condition.
func (h *history) drawApp(prefer func(*app) bool) *app {
	preferred := those(h.apps(), prefer)
	if len(preferred) == 0 {
		return oneOf(h.luck, h.apps()...)
	}
	return oneOf(h.luck, preferred...)
}

// peersOf returns the other applications of a program.
func (h *history) peersOf(a *app) []*app {
	return those(h.apps(), func(other *app) bool { return other.program == a.program && other != a })
}

// takesTurns reports whether an application has to wait for other hosts.
func (h *history) takesTurns(a *app) bool {
	return a.onChange && (a.waves != "" || a.lock) && len(h.peersOf(a)) > 0
}

// shownPaths returns the paths whose words an application has in its files.
func (h *history) shownPaths(a *app) []string {
	return those(h.paths(a), func(p string) bool { return h.stock[p] != nil && a.showsWord(h.stock, h.stock[p]) })
}

// drawRewrite returns a change of one value that an application shows, if possible at a path that another change has left alone.
func (h *history) drawRewrite(a *app, other stock) stock {
	paths := those(h.shownPaths(a), func(p string) bool { return other[p] == nil })
	if len(paths) == 0 {
		paths = h.shownPaths(a)
	}
	if len(paths) == 0 { // an override hides all
		paths = those(h.paths(a), func(p string) bool { return !isOptional(p) })
	}
	p := oneOf(h.luck, paths...)
	return stock{p: h.newWord(p)}
}

// drawShared returns a good change of one value, which the other hosts of the application often get too.
func (h *history) drawShared(a *app) stock {
	change := h.drawRewrite(a, h.overrides())
	h.addBatches(change, a, change.paths()[0])
	return change
}

// overrides returns the values that only some hosts of a role have.
func (h *history) overrides() stock {
	own := maps.Clone(h.stock)
	maps.DeleteFunc(own, func(p string, _ *word) bool {
		return path.Base(p) != overrideName && path.Base(p) != path.Base(pinPath)
	})
	return own
}

// drawFault is drawShared with a flaw that the application notices.
func (h *history) drawFault(a *app, victim string) stock {
	change, flaws := h.drawShared(a), []flaw{typo, crash, crash}
	if a.probe {
		flaws = append(flaws, sickness, lateSickness)
	}
	f := oneOf(h.luck, flaws...)
	for _, w := range change {
		w.flaw, w.victim = f, victim
	}
	return change
}

// drawRuin is drawFault for a restart after which the old files fail too.
func (h *history) drawRuin(a *app, victim string) stock {
	change := h.drawFault(a, victim)
	for _, w := range change {
		w.flaw, w.ruins = crash, len(h.words)
	}
	return change
}

// widen often adds good values and removals for all applications to a change.
func (h *history) widen(change stock) stock {
	share := oneOf(h.luck, 0, 50, 90)
	for _, p := range those(h.paths(h.apps()...), func(p string) bool { return change[p] == nil && path.Base(p) != overrideName }) {
		switch {
		case !h.luck.percent(share):
		case isOptional(p) && h.stock[p] != nil:
			change[p] = nil
		default:
			change[p] = h.newWord(p)
		}
	}
	return change
}

// awaitRun waits for a run of this chapter, and returns its application; nil if none comes soon.
func (h *history) awaitRun(is func(appRun) bool) *app {
	for end := h.book.now() + 30*time.Second; h.book.now() < end; h.pass(tick, nil) {
		if runs := those(h.book.since(h.opened), is); len(runs) > 0 {
			return runs[0].app
		}
	}
	return nil
}

// awaitFailure is awaitRun for a command that fails. It does not wait unless a value in the store does harm. A probe has failed
// only when its timeout is over.
func (h *history) awaitFailure() *app {
	if !h.isHarmful(h.stock) {
		return nil
	}
	a := h.awaitRun(appRun.failed)
	if a != nil && lastRun(h.book.since(h.opened), a, probeCommand).failed() {
		h.pass(a.timeout, nil)
	}
	return a
}

// deploySlowly makes a change that keeps a command of the first host busy for longer than the timers of the waves. Meanwhile another file
// of that application is often written.
func (h *history) deploySlowly(*app) {
	l := h.luck
	aim := h.drawApp(func(a *app) bool { return h.takesTurns(a) && (len(h.shownPaths(a)) > 1 || l.percent(30)) })
	change := h.drawRewrite(aim, nil)
	main := change.paths()[0]
	if l.percent(75) {
		change[main].flaw, change[main].victim = crash, aim.role
	}
	h.addBatches(change, aim, main)
	w := change[main]
	w.slows, w.delay = restartCommand, oneOf(l, 25*time.Second, 75*time.Second, 75*time.Second, 75*time.Second)
	if aim.check && l.percent(25) {
		w.slows = checkCommand
	}
	if len(h.members()) < 5 && l.percent(15) {
		w.delay = 330 * time.Second
	}
	h.seen.add("event", "a "+w.slows+" takes "+w.delay.String())
	d := h.drawDeploy(change, 20)
	d.waits = d.isRollout() || l.percent(20)
	if l.percent(20) {
		h.stir(true)
	}
	h.perform(d)
	if !d.waits && l.percent(85) {
		h.pass(oneOf(l, 4*time.Second, 8*time.Second), nil)
		h.perform(&deploy{change: h.drawRewrite(aim, change), way: "batch"})
	}
	h.pass(max(0, d.began+w.delay+10*time.Second-h.book.now()), nil)
	h.repair(false)
}

// deployWithoutHost makes a change while a host is off or cut off: from before the write, or from the moment at which it tries the change.
// Under a lock, the host may also be marked, or its application dead. The operator waits for as long as the waves may.
func (h *history) deployWithoutHost(*app) {
	l := h.luck
	aim := h.drawApp(func(a *app) bool { return h.takesTurns(a) && a.node != h.driver })
	t := &trouble{kind: hostOff, nodes: []*node{aim.node}, from: h.book.now(), until: forever}
	midway := l.percent(55)
	if midway {
		t.kind, t.aims = oneOf(l, hostOff, networkCut), true
		t.from += time.Second + time.Duration(3+l.IntN(10))*tick
	}
	if aim.lock && l.percent(60) {
		midway, t.aims, t.from = false, false, h.book.now()
		t.kind = oneOf(l, maintenance, appsDead, appsDead)
	}
	if aim.node != h.driver {
		h.agenda = append(h.agenda, t)
	}
	h.pass(time.Second, nil)
	d := h.drawDeploy(h.drawChange(aim, nil, 45), 35)
	d.waits, d.patience = d.isRollout(), 0
	h.perform(d)
	h.requireOthersGoOn(d, t)
	if h.isHarmful(h.stock) && midway && l.percent(50) { // the others must remember why they wait
		others := those(h.members()[1:], func(n *node) bool { return !slices.Contains(t.nodes, n) })
		h.agenda = append(h.agenda, &trouble{kind: agentRestart, nodes: others, from: h.book.now(), until: h.book.now() + time.Second})
	}
	if h.isHarmful(h.stock) && midway && len(h.members()) < 5 && l.percent(25) {
		h.pass(lostAfter+20*time.Second, nil) // what a host has refused stays stopped without it
	}
	if h.isHarmful(h.stock) {
		h.pass(hearing, nil)
		h.endAll()
		h.pass(hearing, nil)
	}
	h.repair(false)
}

// deployTogether makes two good changes that overlap: a rollout or a write that waits, and another one beside it.
func (h *history) deployTogether(*app) {
	aim := h.drawApp(func(a *app) bool { return h.takesTurns(a) && a.node.mayRead(topPrefix) })
	h.overlap(aim, oneOf(h.luck, "rollout", "rollout", "put"), oneOf(h.luck, "rollout", "put"), 20)
}

// overlap starts one deploy during another. In so many percent of the cases, both surely write the same path.
func (h *history) overlap(aim *app, firstWay, secondWay string, sameShare int) {
	l := h.luck
	draw := func(change stock, way string) *deploy {
		d := &deploy{change: change, way: "put", waits: true}
		if way == "rollout" && aim.node.mayRead(topPrefix) {
			d.way, d.prefix, d.steps, d.hold = way, topPrefix, oneOf(l, "1,all", "1,2,all"), 2*time.Second
		}
		return d
	}
	first := draw(h.drawRewrite(aim, nil), firstWay)
	other := h.drawApp(func(a *app) bool {
		return a.node == aim.node && (a != aim || len(aim.node.apps) == 1 || (!aim.lock && l.percent(50)))
	})
	second := draw(h.drawRewrite(other, oneOf(l, first.change, first.change, nil)), secondWay)
	if p := first.change.paths()[0]; l.percent(sameShare) {
		second.change = stock{p: h.newWord(p)}
	}
	for _, w := range slices.Concat(slices.Collect(maps.Values(first.change)), slices.Collect(maps.Values(second.change))) {
		if path.Base(w.path) == editionName { // so each change shows its word, whatever becomes of the other
			w.readsOld = h.stock[w.path].readsOld
		}
	}
	colleague := oneOf(l, those(h.members(), func(n *node) bool { return n.mayRead("/") })...)
	h.rests = false // neither has the fleet to itself
	firstDone := h.launch(h.t.Context(), h.driver, first, h.prepare(first))
	gap := time.Duration(1+l.IntN(24)) * tick
	if first.isRollout() && second.isRollout() {
		gap = oneOf(l, 0, 0, gap)
	}
	time.Sleep(gap)
	<-h.launch(h.t.Context(), colleague, second, h.prepare(second))
	<-firstDone
	h.pass(time.Second, nil)
	h.requireFairness(first, second)
}
