package lives

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// load is the first restart of an application with a bad word.
type load struct {
	*app
	at    time.Duration
	index int // among all runs
}

// hearing is how long a host may take to connect again, or to learn what another one has done.
const hearing = 15 * time.Second

// The law of spread: where waves or a first step of one host promise one canary, no second host of a role loads a bad change.
func (h *history) requireSpread() {
	for _, w := range h.words {
		if w.flaw == flawless || w.deploy.began < h.opened || w.judged {
			continue
		}
		for _, one := range append([]*word{w}, w.batch...) {
			one.judged = true
		}
		h.seen.add("bad change", "written")
		if slices.ContainsFunc(h.book.all(), func(r appRun) bool { return r.has(w) && r.failed() }) {
			h.seen.add("bad change", "tried, and failed a command")
		}
		h.requireOneHost(w)
		h.requireTestedStart(w)
		loads := h.loadsOf(w)
		for i, l := range loads {
			if l.notices(w) {
				h.judgeLoad(w, l, loads[:i])
			}
		}
	}
}

// requireOneHost requires that a word which harms all roles stops at one host, if a rollout begins with one. A failed check counts, too.
func (h *history) requireOneHost(w *word) {
	d := w.deploy
	users := those(h.apps(), func(a *app) bool { return (a.check || a.onChange) && a.uses(w.path) && a.node.mayRead(d.prefix) })
	harmless := slices.ContainsFunc(users, func(a *app) bool { return !a.notices(w) })
	if !d.beginsWithOne() || harmless || w.batch != nil {
		return
	}
	var tries []load
	for _, a := range users {
		i := slices.IndexFunc(d.runs, func(r appRun) bool { return r.app == a && r.has(w) })
		if i >= 0 && d.reachesBySteps(a.node) {
			tries = append(tries, load{a, d.runs[i].at, i})
		}
	}
	slices.SortFunc(tries, func(a, b load) int { return a.index - b.index })
	if slices.ContainsFunc(users, func(a *app) bool { return a.role != users[0].role }) && len(tries) > 0 {
		h.seen.add("judged", "rollouts of a file that is bad for several roles")
	}
	for _, second := range those(tries, func(l load) bool { return l.node != tries[0].node }) {
		excuse := h.passedOtherText(w, second)
		if excuse == nil {
			h.breach("spread", "%v harms all roles, but %s has tried it at %v, and %s had at %v", w, second.app, second.at, tries[0].app, tries[0].at)
		}
		h.excuse(excuse)
	}
}

// requireTestedStart requires that a new host with waves does not start with a bad word that the other hosts of its program notice too.
// It would have no files to go back to.
func (h *history) requireTestedStart(w *word) {
	for _, a := range those(h.apps(), func(a *app) bool { return a.node.joined >= h.opened && a.waves != "" && a.notices(w) }) {
		runs := those(h.book.all(), func(r appRun) bool { return r.app == a && (r.command == restartCommand || r.failed()) })
		if len(runs) == 0 {
			continue
		}
		couldTell := func(peer *app) bool {
			isThere := !h.troubled(peer.node, a.node.joined, runs[0].at, troubleKind.silences) && !h.troubled(peer.node, a.node.joined, runs[0].at, servicesOff.is)
			return isThere && peer.suffersFrom(w.deploy.after()) && peer.uses(w.path)
		}
		if !slices.ContainsFunc(h.peersOf(a), couldTell) || h.troubled(a.node, a.node.joined, runs[0].at, networkCut.is) {
			continue
		}
		if w.batch != nil && a.node.joined >= w.deploy.began { // no other host runs its files
			h.excuse(firstOwnFiles)
			continue
		}
		h.seen.add("judged", "first files of a host that joins during a bad change")
		if runs[0].has(w) && !runs[0].blameless && !(w.deploy.isRollout() && w.deploy.hasStepped(a.node)) {
			h.breach("spread", "%s is new, and has started with %v, which no host had passed", a, w)
		}
	}
}

func (h *history) loadsOf(w *word) (loads []load) {
	for _, a := range h.apps() {
		runs := h.book.all()
		i := slices.IndexFunc(runs, func(r appRun) bool { return r.command == restartCommand && r.app == a && r.has(w) })
		if i >= 0 {
			loads = append(loads, load{a, runs[i].at, i})
		}
	}
	slices.SortFunc(loads, func(a, b load) int { return a.index - b.index })
	return loads
}

// judgeLoad judges that an application has loaded a word that harms it, given all that have loaded it before.
func (h *history) judgeLoad(w *word, l load, earlier []load) {
	if w.flaw == typo && l.check {
		h.breach("spread", "%s has loaded %v, which its check refuses", l.app, w)
	}
	canaries := those(earlier, func(e load) bool { return e.program == l.program && e.notices(w) })
	hasPassedForIt := func(e load) bool { return h.standsIn(e.app, l.app, w) && h.ranWith(e.app, w, succeeded, l.at) }
	hasLongFailed := func(e load) bool { return h.ranWith(e.app, w, refused, l.at-hearing) }
	by := h.broughtBy(w, l)
	switch {
	case !h.promisesCanary(by, l), w.batch != nil && by.isRollout(): // per-host files get no canary there
		h.seen.add("bad change", "loaded where no canary is promised")
		return
	case len(canaries) == 0:
		h.seen.add("bad change", "loaded by the canary of a role")
		return
	case w.batch != nil && l.node.joined >= w.deploy.began: // no other host runs its files
		h.excuse(firstOwnFiles)
		return
	case slices.ContainsFunc(earlier, hasPassedForIt) && !slices.ContainsFunc(canaries, hasLongFailed):
		h.excuse(otherProgram)
		return
	}
	if excuse := h.passedOtherText(w, l); excuse != nil {
		h.excuse(excuse)
		return
	}
	lost := 0 // hosts whose place the next one may take
	for _, canary := range canaries {
		switch {
		case by != w.deploy && canary.at < by.began:
			h.excuse(uncovered)
		case by != w.deploy && by.reachesBySteps(l.node) && h.hadYetToTake(canary, w.deploy): // it has not had the word from the rollout
			h.excuse(uncovered)
		case h.wasRepairedAlone(w, canary, l):
			h.excuse(releasedRest)
		case h.wasFailingBefore(w, canary) && !by.reachesBySteps(l.node):
			h.excuse(canaryUnhealthy)
		case h.cameBackAlone(w, canary, l):
			h.excuse(neverHeard)
		case lost == 0 && h.wasUnreachable(w, canary, l):
			lost++
			h.excuse(canaryUnreachable)
		case lost == 0 && h.failedWithOldFiles(w, canary, l) && !by.reachesBySteps(l.node):
			lost++
			h.excuse(canaryUnclear)
		default:
			h.breach("spread", "%s has loaded %v at %v, and %s had at %v", l.app, w, l.at, canary.app, canary.at)
		}
	}
}

// broughtBy returns the deploy that has put a word into the files of a load. That is the one that wrote it, unless a later one has
// uncovered it.
func (h *history) broughtBy(w *word, l load) *deploy {
	for _, d := range h.deploys[slices.Index(h.deploys, w.deploy)+1:] {
		uncovers := !l.showsWord(d.before, w) && l.showsWord(d.after(), w)
		inItsStep := d.reachesBySteps(l.node) && l.at <= d.ended
		if uncovers && d.began <= l.at && (d.stored || inItsStep) {
			return d
		}
	}
	return w.deploy
}

// hadYetToTake reports whether an application had not run the values of a deploy before a load.
func (h *history) hadYetToTake(l load, d *deploy) bool {
	text := l.wants(d.after()).words()
	changesText := !slices.Equal(text, l.wants(d.before).words())
	return changesText && !slices.ContainsFunc(h.book.all()[:l.index], func(r appRun) bool {
		return r.app == l.app && slices.Equal(r.words, text)
	})
}

// ranWith reports whether a command of an application has had a result with a word, up to a time.
func (h *history) ranWith(a *app, w *word, result outcome, until time.Duration) bool {
	return slices.ContainsFunc(h.book.all(), func(r appRun) bool {
		return r.app == a && r.command != checkCommand && r.result == result && r.has(w) && r.ended <= until
	})
}

// promisesCanary reports whether the way by which a deploy has reached an application begins with one host.
func (h *history) promisesCanary(d *deploy, l load) bool {
	oneFirst := l.waves != "" && roomIn(l.waves, 0, 1+len(h.peersOf(l.app))) == 1
	switch {
	case d.reachesBySteps(l.node):
		return d.beginsWithOne()
	case d.isRollout() && l.node.mayRead(d.prefix): // it has missed the steps
		return oneFirst && d.beginsWithOne()
	}
	return oneFirst
}

// standsIn reports whether a word does not harm one application, and its success counts for another one. That happens only among hosts
// that are like no other. In waves, they also have the same template, and so no peer that could load the word after them.
func (h *history) standsIn(one, other *app, w *word) bool {
	return !one.notices(w) && w.deploy.isRollout() && h.isLikeNoOther(one) && h.isLikeNoOther(other)
}

func (h *history) isLikeNoOther(a *app) bool {
	return strings.Contains(a.text, "{place}") || len(those(h.apps(), func(other *app) bool { return other.program == a.program })) == 1
}

// passedOtherText returns the limit that applies if a canary of a template has passed a new text without a word, although the same values
// put that word into the text of a later host. It returns nil if none has.
func (h *history) passedOtherText(w *word, l load) *limit {
	canaries := those(h.apps(), func(a *app) bool {
		loners := w.deploy.isRollout() && h.isLikeNoOther(a) && h.isLikeNoOther(l.app)
		return a.isTemplate() && a.node != l.node && a.uses(w.path) && (a.program == l.program || loners)
	})
	for _, d := range h.deploys[slices.Index(h.deploys, w.deploy):] {
		for _, a := range canaries {
			if !l.showsWord(d.after(), w) || a.showsWord(d.after(), w) || !h.passedNewText(a, d.after(), w.deploy.began, l) {
				continue
			}
			if !maps.Equal(a.wants(w.deploy.before), a.wants(w.deploy.after())) {
				return otherText
			}
			if h.mayTakeTogether(a, w.deploy, d) {
				return severalWrites
			}
		}
	}
	return nil
}

// mayTakeTogether reports whether a template may have got two deploys at once: they were close, its host had a trouble between them, or it
// was behind when the second one came.
func (h *history) mayTakeTogether(a *app, first, second *deploy) bool {
	runs := those(h.book.all(), func(r appRun) bool { return r.app == a && r.at < second.began })
	upToDate := len(runs) > 0 && slices.Equal(runs[len(runs)-1].words, a.wants(second.before).words())
	return second.began-first.ended < hearing || h.troubled(a.node, first.began, second.began, anyTrouble) || !upToDate
}

// passedNewText reports whether all commands of a template have passed the text of some values for the first time, between a time and a load.
func (h *history) passedNewText(a *app, values stock, from time.Duration, until load) bool {
	text, last := a.wants(values).words(), a.lastCommand()
	runs := h.book.all()[:until.index]
	first := slices.IndexFunc(runs, func(r appRun) bool {
		return r.app == a && r.command == last && r.passed() && slices.Equal(r.words, text)
	})
	return first >= 0 && runs[first].at >= from
}

// replacedAt returns when the deploy began that has replaced a word in the store.
func (h *history) replacedAt(w *word) time.Duration {
	for _, d := range h.deploys[slices.Index(h.deploys, w.deploy)+1:] {
		if _, changes := d.change[w.path]; changes && d.stored {
			return d.began
		}
	}
	return forever
}

// wasRepairedAlone reports whether a canary has passed a repair of its own word of a batch before a load, by a write that left out the
// file of that load.
func (h *history) wasRepairedAlone(w *word, canary, second load) bool {
	return w.batch != nil && slices.ContainsFunc(h.deploys[slices.Index(h.deploys, w.deploy)+1:], func(d *deploy) bool {
		isRepaired := func(own *word) bool {
			return canary.uses(own.path) && d.change[own.path] != nil && h.ranWith(canary.app, d.change[own.path], succeeded, second.at)
		}
		return slices.ContainsFunc(w.batch, isRepaired) && !slices.ContainsFunc(d.change.paths(), second.uses)
	})
}

// wasUnreachable reports whether a host in waves could not ask its canary, and has waited for five minutes or for the next write.
func (h *history) wasUnreachable(w *word, canary, second load) bool {
	lately := second.at - hearing
	separates := func(t *trouble) bool {
		one, other := t.touches(canary.node, lately, second.at), t.touches(second.node, lately, second.at)
		return (t.kind == networkCut && one != other) || (t.kind.stopsAgent() && one)
	}
	at := slices.IndexFunc(h.begun, separates)
	knowsRepair := h.replacedAt(w) <= second.at && !h.troubled(second.node, h.replacedAt(w), h.replacedAt(w), networkCut.is)
	if at < 0 || knowsRepair || w.deploy.reachesBySteps(second.node) {
		return false
	}
	rewritten := slices.ContainsFunc(h.deploys[slices.Index(h.deploys, w.deploy)+1:], func(d *deploy) bool {
		return d.began <= second.at && slices.ContainsFunc(d.change.paths(), second.uses)
	})
	from := h.begun[at].from
	knowsRefusal := h.ranWith(canary.app, w, refused, from-hearing) && !h.troubled(second.node, canary.at, from-tick, anyTrouble)
	return rewritten || (second.at-from >= lostAfter && !knowsRefusal)
}

// cameBackAlone reports whether a host in waves was off when its canary refused a word, and all other hosts with such waves for that
// path were off from its return until its own load.
func (h *history) cameBackAlone(w *word, canary, second load) bool {
	at := slices.IndexFunc(h.begun, func(t *trouble) bool { return t.kind.stopsAgent() && t.touches(second.node, canary.at, canary.at) })
	if at < 0 || w.deploy.reachesBySteps(second.node) || !h.ranWith(canary.app, w, refused, second.at) {
		return false
	}
	back := h.begun[at].until
	couldTell := func(a *app) bool {
		off := h.troubled(a.node, back, back+tick, troubleKind.stopsAgent) && h.troubled(a.node, second.at, second.at, troubleKind.stopsAgent)
		return a.node != second.node && a.waves == second.waves && a.uses(w.path) && !off
	}
	return !slices.ContainsFunc(h.apps(), couldTell)
}

// failsWithout returns a test for the restarts and probes of an application that have failed without a word.
func failsWithout(w *word, a *app) func(appRun) bool {
	return func(r appRun) bool { return r.app == a && r.command != checkCommand && r.failed() && !r.has(w) }
}

// wasFailingBefore reports whether a canary was failing when it got a bad word.
func (h *history) wasFailingBefore(w *word, canary load) bool {
	before, fails := h.book.all()[:canary.index], failsWithout(w, canary.app)
	return fails(lastRun(before, canary.app, restartCommand)) || fails(lastRun(before, canary.app, probeCommand))
}

// failedWithOldFiles reports whether a canary has also failed without a bad word, before the second host got it.
func (h *history) failedWithOldFiles(w *word, canary, second load) bool {
	return slices.ContainsFunc(h.book.all()[canary.index:second.index], failsWithout(w, canary.app))
}
