package lives

import (
	"path"
	"slices"
	"strings"
	"time"
)

// chapters is the length of a history. Each begins with a fleet at rest, has some deploys and troubles, and ends with their repair.
const chapters = 2

// history is the operator of an estate.
type history struct {
	*troubles
	luck   luck
	driver *node // on which the operator types in this chapter

	// Each seed leans to some events. Their combinations then occur far more often than if all seeds had the same mixture.
	badShare, rolloutShare int // percent of the deploys

	words   []*word // all that were ever written, by number
	stock   stock   // what the store has
	deploys []*deploy
	forced  []forcing
	erased  []string // paths whose mode is forgotten once they have no value

	opened time.Duration // when the chapter began
	atRest stock         // the values at that time

	lockJudged int // so many runs
}

// forcing is a `mirror confirm`.
type forcing struct {
	app *app
	at  time.Duration
}

func newHistory(e *estate) *history { return &history{troubles: &troubles{estate: e}, stock: stock{}} }

// unfold lets the whole history happen.
func (h *history) unfold() {
	h.luck = newLuck(h.seed, 1)
	h.badShare, h.rolloutShare = oneOf(h.luck, 20, 60, 80), oneOf(h.luck, 15, 50, 85)
	for range oneOf(h.luck, 1, 2, 5) {
		h.kinds = append(h.kinds, oneOf(h.luck, troubleKinds...))
	}
	h.found()
	h.driver = h.nodes[0]
	h.stock = h.firstValues()
	h.driver.run("batch", h.batchFile(h.stock))
	h.install(h.members()[1:]...)
	h.requireProgress()
	h.addOverrides()
	for i := range chapters {
		h.luck = newLuck(h.seed, 2+i) // so that a race in one chapter does not change the next
		h.chapter()
	}
	h.requireSecrecyAtTheEnd()
}

func (h *history) chapter() {
	l := h.luck
	h.driver = oneOf(l, those(h.members(), func(n *node) bool { return n.mayRead("/") })...)
	h.opened, h.atRest = h.book.now(), h.stock
	h.book.note("--- the operator works on %s", h.driver.name)
	stormy := l.percent(65)
	var last stock
	for i := range oneOf(l, 1, 1, 2, 2, 3) {
		h.stir(stormy)
		d := h.drawDeploy(h.drawChange(last))
		h.perform(d)
		if i == 0 {
			h.requireWayBack(d)
		}
		last = d.change
		if len(h.stock.bad()) > 0 && l.percent(70) {
			h.pass(25*time.Second, nil) // it may spread
			h.lookAround()
		}
		h.pass(oneOf(l, 0, time.Second, 4*time.Second, 10*time.Second), nil)
	}
	if l.percent(50) {
		h.endAll()
	}
	h.repair(stormy)
	h.pass(oneOf(l, 0, 10*time.Second), nil)
	h.endAll()
	h.requireProgress()
	switch {
	case l.percent(12):
		h.erase()
	case l.percent(8):
		h.removeCertificates()
	}
}

// stir plans the troubles around the next deploy.
func (h *history) stir(stormy bool) {
	const lead = 2 * time.Second
	if !stormy {
		return
	}
	for range oneOf(h.luck, 0, 1, 1, 2) {
		h.plan(h.luck, oneOf(h.luck, 0, lead+time.Duration(h.luck.IntN(28))*tick), h.driver)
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
	h.book.note("first values: %v", first)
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
		h.perform(&deploy{change: change, way: "batch"})
		h.requireProgress()
	}
}

// drawChange returns a change for some applications. It often overlaps the last one, which may still be on its way.
func (h *history) drawChange(last stock) stock {
	l, change := h.luck, stock{}
	aim := oneOf(l, h.apps()...)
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
	case l.percent(75):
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
	if w := change[main]; w != nil && l.percent(h.badShare) {
		w.flaw, w.victim = oneOf(l, typo, crash, crash, sickness), oneOf(l, aim.role, everybody)
	}
	return change
}

// drawDeploy chooses how a change is made.
func (h *history) drawDeploy(change stock) *deploy {
	l, paths := h.luck, change.paths()
	d := &deploy{change: change, way: oneOf(l, "batch", "import"), prefix: path.Dir(paths[0]), waits: l.percent(65)}
	switch {
	case path.Base(paths[0]) == leaseName:
		d.way, d.waits = "put --ttl", false
	case l.percent(h.rolloutShare):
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
		d.waits = true
		d.steps = oneOf(l, "1,all", "1,all", "1,2,all", "1,50%,all", "all")
		able := those(h.apps(), func(a *app) bool { return a.node.mayRead(d.prefix) && slices.ContainsFunc(paths, a.uses) })
		if len(able) > 0 && l.percent(10) {
			d.steps = oneOf(l, able...).node.name + ",all"
		}
	}
	return d
}

// repair replaces or removes the bad values.
func (h *history) repair(stormy bool) {
	for try := 0; len(h.stock.bad()) > 0; try++ {
		change := stock{}
		for _, p := range h.stock.bad() {
			change[p] = h.newWord(p)
			if isOptional(p) && h.luck.percent(50) {
				change[p] = nil
			}
		}
		d := h.drawDeploy(change)
		if try > 0 { // a rollout was taken back
			d = &deploy{change: change, way: "batch"}
		}
		h.seen.add("repair", d.way)
		h.stir(stormy && h.luck.percent(50))
		h.perform(d)
	}
}

// lookAround asks a host what is going on, as an operator would while a change is stopped.
func (h *history) lookAround() {
	n := oneOf(h.luck, h.members()...)
	if n.running() {
		h.requireDiscretion(n, n.try("status", n.socket()))
		h.requireDiscretion(n, n.try("hosts", "-l", n.socket()))
		for _, p := range those(h.deploys[len(h.deploys)-1].change.paths(), n.mayRead) {
			h.requireDiscretion(n, n.try("hosts", p, n.socket())) // this shows shared output
		}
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
		if slices.Contains(a.node.condition().Mirrors, mirrorState{a.target(), "held"}) {
			h.seen.add("event", "a held removal is confirmed")
			h.forced = append(h.forced, forcing{a, h.book.now()})
			h.book.note("%v", a.node.try("mirror", "confirm", a.target(), "-y"))
		}
	}
}
