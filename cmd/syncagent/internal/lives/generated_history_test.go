package lives

import (
	"path"
	"slices"
	"strings"
	"time"
)

// history is the operator of an estate.
type history struct {
	*troubles
	luck luck
	plot []*chapter

	// Each seed leans to some events. Their combinations then occur far more often than if all seeds had the same mixture.
	badShare, rolloutShare int // percent of the deploys

	words   []*word // all that were ever written, by number
	stock   stock   // what the store has
	deploys []*deploy
	forced  []forcing
	applied []application
	erased  []string // paths whose mode is forgotten once they have no value

	opened time.Duration // when the chapter began
	atRest stock         // the values at that time

	rewritten time.Duration // when values that were wrongly blamed were last written again
	rests     bool          // nothing has been deployed since the fleet came to rest

	lockJudged int // so many runs
	paceJudged int // so many deploys
}

// forcing is a `mirror confirm`.
type forcing struct {
	app *app
	at  time.Duration
}

func newHistory(e *estate) *history {
	return &history{troubles: &troubles{estate: e}, stock: stock{}, luck: newLuck(e.seed, 1)}
}

// draw chooses what the seed leans to, and its chapters.
func (h *history) draw() {
	l := h.luck
	h.badShare, h.rolloutShare = oneOf(l, 30, 60, 80), oneOf(l, 15, 40, 75)
	for range oneOf(l, 1, 2, 5) {
		h.kinds = append(h.kinds, oneOf(l, troubleKinds...))
	}
	h.plot = subjectOf(h.seed).plot(h)
	for _, c := range h.plot {
		h.features = append(h.features, "chapter with "+c.name)
	}
}

// begin founds the fleet, and returns when it is at rest with its first values.
func (h *history) begin(first stock) {
	h.found()
	h.driver, h.stock = h.nodes[0], first
	h.book.note("first values: %v", first)
	for _, w := range first {
		h.machinery.with(func() { h.machinery.words[w.String()] = w })
	}
	h.driver.run("batch", h.batchFile(h.stock))
	h.install(h.members()[1:]...)
	if fromFile := those(h.apps(), (*app).isFromFile); len(fromFile) > 0 {
		h.pass(2*time.Second, nil) // a wait counts only a host whose follower has reported
		h.applyServices(fromFile[0], noEdit)
	}
	h.requireProgress()
	h.addOverrides()
}

// unfold lets the whole history happen.
func (h *history) unfold() {
	h.begin(h.firstValues())
	for i, c := range h.plot {
		h.luck = newLuck(h.seed, 2+i) // so that a race in one chapter does not change the next
		driver, aims := h.nodes[0], h.aimsOf(c)
		if len(aims) == 0 { // the host that it needs has joined in an earlier chapter
			continue
		}
		if c.suits == nil {
			driver = oneOf(h.luck, those(h.members(), func(n *node) bool { return n.mayRead("/") })...)
		}
		h.open(driver, c.name)
		c.tell(h, oneOf(h.luck, aims...))
		h.endAll()
		h.requireProgress()
	}
	switch {
	case h.luck.percent(12):
		h.erase()
	case h.luck.percent(8):
		h.open(h.driver, "the removal of all certificates")
		h.removeCertificates()
	}
	h.requireSecrecyAtTheEnd()
}

// open begins a chapter. The fleet is at rest.
func (h *history) open(driver *node, name string) {
	h.driver, h.opened, h.atRest = driver, h.book.now(), h.stock
	h.machinery.forgetMetNeeds()
	h.book.note("--- %s; the operator works on %s", name, driver.name)
}

// slowness returns by how much slow starts, and the words of this chapter, can delay a change.
func (h *history) slowness() (sum time.Duration) {
	sum = h.slowStarts()
	for _, d := range h.deploys {
		if d.began >= h.opened || d.before == nil {
			sum += d.delay()
		}
	}
	return sum
}

// slowStarts returns how long the applications that are slow to come up need for a change, one after the other.
func (h *history) slowStarts() (sum time.Duration) {
	for _, a := range those(h.apps(), func(a *app) bool { return a.startsIn > warmUp }) {
		sum += a.startsIn + a.hold
	}
	return sum
}

// stir plans the troubles around the next deploy.
func (h *history) stir(stormy bool) {
	const lead = 2 * time.Second
	if !stormy {
		return
	}
	for range oneOf(h.luck, 0, 1, 1, 2) {
		h.plan(h.luck, oneOf(h.luck, 0, lead+time.Duration(h.luck.IntN(28))*tick))
	}
	h.pass(lead, nil)
}

func (h *history) newWord(p string) *word {
	w := &word{number: len(h.words), path: p, flaw: flawless, readsOld: h.luck.percent(70)}
	if h.stock[p] != nil && h.stock[p].readsOld {
		w.readsOld = !w.readsOld
	}
	h.words = append(h.words, w)
	return w
}

// paths returns all that some apps use, whether or not they have a value.
func (h *history) paths(apps ...*app) []string {
	all := []string{certPath, keyPath}
	for _, a := range h.everyApp() {
		own := []string{rolePrefix + "/conf", rolePrefix + "/old", rolePrefix + "/" + extraName, selfPrefix + "/conf", selfPrefix + "/" + overrideName, a.stored}
		all = append(all, strings.Fields(a.expand(strings.Join(own, " ")))...)
	}
	slices.Sort(all)
	return those(slices.Compact(all), func(p string) bool { return slices.ContainsFunc(apps, func(a *app) bool { return a.uses(p) }) })
}

// everyApp also returns those of a host that has yet to join.
func (h *history) everyApp() (all []*app) {
	for _, n := range h.nodes {
		all = append(all, n.apps...)
	}
	return all
}

func (h *history) firstValues() stock {
	first := stock{}
	for _, p := range h.paths(h.everyApp()...) {
		if !isOptional(p) || (path.Base(p) != overrideName && h.luck.percent(50)) {
			first[p] = h.newWord(p)
		}
	}
	return first
}

// addOverrides gives the special hosts their overrides. As in a real fleet, these come later than the first files, and so by the waves.
func (h *history) addOverrides() {
	change := stock{}
	for _, a := range those(h.everyApp(), func(a *app) bool { return a.node.special && a.isTemplate() }) {
		for _, p := range those([]string{a.expand(pinPath), a.expand(selfPrefix + "/" + overrideName)}, a.uses) {
			change[p] = h.newWord(p)
		}
	}
	if len(change) > 0 {
		h.rests = false // the hosts have different parts of this write, so its pace is not judged
		h.perform(&deploy{change: change, way: "batch"})
		h.requireProgress()
	}
}

// drawChange returns a change for one application, and often for more. It often overlaps the last one, which may still be on its way.
// So many percent of the changes are bad.
func (h *history) drawChange(aim *app, last stock, badShare int) stock {
	l, change := h.luck, stock{}
	if lease := aim.expand(rolePrefix + "/" + leaseName); aim.uses(lease) && l.percent(20) {
		return stock{lease: h.newWord(lease)}
	}
	main := oneOf(l, those(h.paths(aim), func(p string) bool { return !isOptional(p) })...) // only this one may be bad
	paths := []string{main}
	again := those(last.paths(), func(p string) bool { return path.Base(p) != leaseName })
	switch {
	case len(again) > 0 && l.percent(50):
		main = oneOf(l, again...)
		paths = []string{main}
	case l.percent(60):
		pool, share := oneOf(l, h.paths(aim.node.apps...), h.paths(h.apps()...), h.paths(h.apps()...)), oneOf(l, 40, 90)
		paths = append(paths, those(pool, func(p string) bool { return l.percent(share) && (path.Base(p) != overrideName || l.percent(20)) })...)
	case l.percent(50):
		main = oneOf(l, h.paths(aim)...)
		paths = []string{main}
	}
	for _, p := range slices.Compact(slices.Sorted(slices.Values(paths))) {
		change[p] = h.newWord(p)
		if isOptional(p) && h.stock[p] != nil && l.percent(60) {
			change[p] = nil
		}
	}
	if w := change[main]; w != nil && l.percent(badShare) {
		w.flaw, w.victim = oneOf(l, typo, crash, crash), oneOf(l, aim.role, everybody)
		if l.percent(10) || (aim.probe && l.percent(50)) {
			w.flaw = oneOf(l, sickness, lateSickness)
		}
	}
	h.addBatches(change, aim, main)
	return change
}

// addBatches often gives all hosts of a role their own version of the main value of a change, if that is below the name of a host.
// A bad batch is only ever replaced as a whole.
func (h *history) addBatches(change stock, aim *app, main string) {
	for _, p := range change.paths() {
		if old := h.stock[p]; old != nil && old.flaw != flawless {
			for _, w := range those(old.batch, func(w *word) bool { return change[w.path] == nil }) {
				change[w.path] = h.newWord(w.path)
			}
		}
	}
	if aim.isTemplate() || main != aim.expand(selfPrefix+"/conf") || h.luck.percent(25) {
		return
	}
	var batch []*word
	for _, a := range those(h.everyApp(), func(a *app) bool { return a.program == aim.program }) {
		w := change[main]
		if a != aim {
			w = h.newWord(a.expand(selfPrefix + "/conf"))
		}
		w.flaw, w.victim = change[main].flaw, change[main].victim
		batch = append(batch, w)
	}
	for _, w := range batch {
		change[w.path], w.batch = w, batch
	}
}

// drawDeploy chooses how a change is made.
func (h *history) drawDeploy(change stock, rolloutShare int) *deploy {
	l, paths := h.luck, change.paths()
	d := &deploy{change: change, way: oneOf(l, "batch", "import"), prefix: path.Dir(paths[0]), waits: l.percent(65)}
	switch {
	case path.Base(paths[0]) == leaseName:
		d.way, d.waits = "put --ttl", false
	case l.percent(rolloutShare):
		d.way = "rollout"
	case d.way == "batch" && len(paths) == 1 && change[paths[0]] == nil:
		d.way = "rm"
	case d.way == "batch" && len(paths) == 1:
		d.way = "put"
	}
	isOutside := func(p string) bool { return !isBelow(p, d.prefix) }
	for slices.ContainsFunc(paths, isOutside) || path.Base(d.prefix) == path.Dir(extraName) || (d.prefix != topPrefix && l.percent(30)) {
		d.prefix = path.Dir(d.prefix)
	}
	if len(those(h.stock.with(change).paths(), isOutside)) == len(h.stock.with(change)) { // an empty directory would be refused
		d.prefix = topPrefix
	}
	if d.isRollout() {
		h.drawSteps(d)
	}
	if d.waits && (l.percent(8) || (d.probe != nil && l.percent(45))) {
		d.patience = time.Duration(2+l.IntN(30)) * tick
	}
	return d
}

// drawSteps chooses the options of a rollout. If it has a probe, a bad value often harms in a way that only this probe sees.
func (h *history) drawSteps(d *deploy) {
	l := h.luck
	d.waits, d.hold = true, oneOf(l, 2*time.Second, 2*time.Second, 4*time.Second)
	d.steps = oneOf(l, "1,all", "1,all", "1,all", "1,2,all", "1,50%,all", "1,50%,all", "all", "2,all", "30%,3")
	able := those(h.apps(), func(a *app) bool {
		return a.node.mayRead(d.prefix) && slices.ContainsFunc(d.change.paths(), func(p string) bool { return a.follows(h.stock, p) })
	})
	if len(able) > 0 && l.percent(20) {
		first := oneOf(l, able...)
		d.steps = oneOf(l, first.node.name, first.node.name, first.node.name, first.role+"*") + oneOf(l, ",all", ",all", ",2,all")
	}
	if l.percent(40) {
		h.addProbe(d, 70)
	}
}

// addProbe gives a rollout a probe. In so many percent of the cases, only that probe sees the harm of its bad values.
func (h *history) addProbe(d *deploy, afarShare int) {
	d.probe = &outsideProbe{deploy: d, apps: h.everyApp(), book: h.book}
	h.seen.add("event", "a rollout has a probe")
	if h.luck.percent(afarShare) {
		for _, p := range d.change.bad() {
			d.change[p].flaw = fromAfar
		}
	}
}

// repair replaces or removes the bad values.
func (h *history) repair(stormy bool) {
	for try := 0; len(h.stock.bad()) > 0; try++ {
		change := stock{}
		for _, p := range h.stock.bad() {
			change[p] = h.newWord(p)
			if isOptional(p) && h.stock[p].ruins == 0 && h.luck.percent(50) {
				change[p] = nil
			}
		}
		d := h.drawDeploy(change, h.rolloutShare)
		if try > 0 { // a rollout was taken back
			d = &deploy{change: change, way: "batch"}
		}
		h.seen.add("repair", d.way)
		h.stir(stormy && h.luck.percent(50))
		h.perform(d)
	}
}

// erase erases the old versions of a path that has had some.
func (h *history) erase() {
	p := oneOf(h.luck, oneOf(h.luck, h.deploys...).change.paths()...)
	h.seen.add("event", "erase")
	r := h.nodes[0].try("erase", p, "-y")
	h.book.note("%v", r)
	h.requireErased(p, r)
	h.erased = append(h.erased, p)
}

// removeCertificates removes all files of some mirrors, which hold that until the operator confirms it. Then it brings new ones.
func (h *history) removeCertificates() {
	if h.stock[certPath] == nil {
		return
	}
	h.seen.add("event", "all certificates are removed")
	for _, change := range []stock{{certPath: nil, keyPath: nil}, {certPath: h.newWord(certPath), keyPath: h.newWord(keyPath)}} {
		h.rests = h.rests && change[certPath] != nil // a removal goes at the pace of the confirmations
		h.perform(&deploy{change: change, way: "batch"})
		h.requireProgress()
	}
}

// confirmRemovals confirms it where a mirror says that it holds the removal of all its files.
func (h *history) confirmRemovals() {
	for _, a := range h.apps() {
		if len(a.wants(h.stock)) > 0 || len(a.files()) == 0 {
			continue
		}
		isHeld := func(m mirrorState) bool { return m.Dir == a.target() && m.State == "held" }
		if slices.ContainsFunc(a.node.condition().Mirrors, isHeld) {
			h.seen.add("event", "a held removal is confirmed")
			h.confirm(a)
		}
	}
}

func (h *history) confirm(a *app) {
	h.forced = append(h.forced, forcing{a, h.book.now()})
	h.book.note("%v", a.node.try("mirror", "confirm", a.target(), "-y"))
}
