package lives

import (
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

// The law of spread: where waves or a numbered first step promise one canary, no second host of a role loads a bad change.
func (h *history) requireSpread() {
	for _, w := range h.words {
		if w.flaw == flawless || w.deploy.began < h.opened || w.judged {
			continue
		}
		w.judged = true
		h.seen.add("bad change", "written")
		if slices.ContainsFunc(h.book.all(), func(r appRun) bool { return r.has(w) && r.result == "failed" }) {
			h.seen.add("bad change", "tried, and failed a command")
		}
		loads := h.loadsOf(w)
		for i, l := range loads {
			if l.notices(w) {
				h.judgeLoad(w, l, loads[:i])
			}
		}
	}
}

func (h *history) loadsOf(w *word) (loads []load) {
	for _, a := range h.apps() {
		runs := h.book.all()
		i := slices.IndexFunc(runs, func(r appRun) bool { return r.command == "restart" && r.app == a.String() && r.has(w) })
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
	canaries := those(earlier, func(e load) bool { return e.program == l.program })
	switch {
	case !h.promisesCanary(w.deploy, l):
		h.seen.add("bad change", "loaded where no canary is promised")
		return
	case len(canaries) == 0:
		h.seen.add("bad change", "loaded by the canary of a role")
		return
	case slices.ContainsFunc(earlier, func(e load) bool { return h.standsIn(e.app, l.app, w) }):
		h.excuse(otherProgram)
		return
	case h.passedOtherText(w, l):
		h.excuse(otherText)
		return
	}
	for _, canary := range canaries {
		switch {
		case h.wasUnreachable(w, canary, l):
			h.excuse(canaryUnreachable)
		case h.wasUnhealthy(w, canary, l):
			h.excuse(canaryUnhealthy)
		default:
			h.breach("spread", "%s has loaded %v at %v, and %s had at %v", l.app, w, l.at, canary.app, canary.at)
		}
	}
}

// promisesCanary reports whether the way by which a deploy has reached an application begins with one host.
func (h *history) promisesCanary(d *deploy, l load) bool {
	bySteps := d.isRollout() && l.node.mayRead(d.prefix)
	if bySteps && d.stored && strings.Contains(lastLine(d.result), l.node.name) { // it has missed the steps
		return l.waves != "" && strings.HasPrefix(d.steps, "1,")
	}
	if bySteps {
		return strings.HasPrefix(d.steps, "1,")
	}
	return l.waves != ""
}

// standsIn reports whether a word does not harm one application, and its success counts for another one.
func (h *history) standsIn(one, other *app, w *word) bool {
	sameCommands := (one.check || !other.check) && (one.probe || !other.probe)
	sameText := one.expand(one.text+one.stored) == other.expand(other.text+other.stored)
	loners := w.deploy.isRollout() && h.isLikeNoOther(one) && h.isLikeNoOther(other)
	sameWaves := one.waves == other.waves || w.deploy.isRollout()
	return !one.notices(w) && ((sameCommands && sameText && sameWaves) || loners)
}

func (h *history) isLikeNoOther(a *app) bool {
	return strings.Contains(a.text, "{self}") || len(those(h.apps(), func(other *app) bool { return other.program == a.program })) == 1
}

// passedOtherText reports whether another host of the same template ignores a word, and has passed a new text while the store had that word.
func (h *history) passedOtherText(w *word, l load) bool {
	after, replaced := w.deploy.before.with(w.deploy.change), h.replacedAt(w)
	return l.isTemplate() && slices.ContainsFunc(h.apps(), func(a *app) bool {
		if a.program != l.program || slices.Contains(a.wants(after).words(), w.String()) {
			return false
		}
		return slices.ContainsFunc(h.book.all()[:l.index], func(r appRun) bool {
			return r.app == a.String() && r.command == "restart" && r.passed() && w.deploy.began <= r.at && r.at < replaced
		})
	})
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

// wasUnreachable reports whether two hosts could not ask each other, and the second one had a reason to stop waiting.
func (h *history) wasUnreachable(w *word, canary, second load) bool {
	lately := second.at - 15*time.Second // hosts take some time to connect again
	separates := func(t *trouble) bool {
		return t.kind == networkCut && t.touches(canary.node, lately, second.at) != t.touches(second.node, lately, second.at)
	}
	if slices.ContainsFunc(h.begun, separates) {
		return true
	}
	absent := h.troubled(canary.node, lately, second.at, troubleKind.isAbsence) || h.troubled(second.node, canary.at, canary.at, troubleKind.isAbsence)
	rewritten := slices.ContainsFunc(h.deploys, func(d *deploy) bool { return w.deploy.began < d.began && d.began <= second.at })
	return absent && second.at < h.replacedAt(w) && (rewritten || second.at-w.deploy.began >= 5*time.Minute)
}

// wasUnhealthy reports whether a canary was failing when it got a bad word, or has failed without it before the second host got it.
func (h *history) wasUnhealthy(w *word, canary, second load) bool {
	runs := h.book.all()
	failsWithout := func(r appRun) bool {
		return r.app == canary.String() && r.command != "check" && r.result == "failed" && !r.has(w)
	}
	before := runs[:canary.index]
	return failsWithout(lastRun(before, canary.app, "restart")) || failsWithout(lastRun(before, canary.app, "probe")) ||
		slices.ContainsFunc(runs[canary.index:second.index], failsWithout)
}
