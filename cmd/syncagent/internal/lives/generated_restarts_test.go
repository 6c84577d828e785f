package lives

import "slices"

// The law of restarts: good changes restart an application a bounded number of times, and a file that a host has refused is never loaded
// there again unasked. Unlike the law of pace, it also holds while deploys overlap and hosts have troubles.

// restartsPerCause is the bound where commands fail: two attempts, each with its way back. Otherwise the bound is one.
const restartsPerCause = 4

// requireFewRestarts bounds the restarts of this chapter that have succeeded with files that do no harm.
func (h *history) requireFewRestarts() {
	runs := h.book.since(h.opened)
	for _, a := range h.apps() {
		restarts := len(those(runs, func(r appRun) bool {
			return r.app == a && r.command == restartCommand && r.passed() && len(h.harmIn(r)) == 0
		}))
		allowed := h.causesOfRestarts(a)
		if h.mayGoBack(a, runs) {
			allowed *= restartsPerCause
		}
		h.seen.add("judged", "counts of restarts")
		if restarts > allowed {
			h.breach("restarts", "good files have restarted %s %d times since %v, want at most %d", a, restarts, h.opened, allowed)
		}
	}
}

// causesOfRestarts counts the events of this chapter that may restart an application.
func (h *history) causesOfRestarts(a *app) (count int) {
	for _, d := range those(h.deploys, func(d *deploy) bool { return d.began >= h.opened && d.concerns(a) }) {
		count++
		if d.way == "put --ttl" {
			count++
		}
	}
	if a.node.joined >= h.opened {
		count++
	}
	interrupts := func(t *trouble) bool {
		return t.kind != servicesTrial && t.kind != slowStart && t.kind != hostJoins && slices.Contains(t.nodes, a.node)
	}
	count += len(those(h.troublesWithin(h.opened, forever, anyTrouble), interrupts))
	count += len(those(h.forced, func(f forcing) bool { return f.app == a && f.at >= h.opened }))
	return count + len(those(h.applied, func(s application) bool { return s.app == a && s.began >= h.opened && s.restarts }))
}

// mayGoBack reports whether anything in this chapter can have brought the old files of an application back.
func (h *history) mayGoBack(a *app, runs []appRun) bool {
	hasFailed := func(r appRun) bool {
		return r.app.node == a.node && (r.failed() || (r.result == tooEarly && r.command != probeCommand))
	}
	wentBack := func(d *deploy) bool { return d.began >= h.opened && d.isRollout() && !d.stored }
	return slices.ContainsFunc(runs, hasFailed) || slices.ContainsFunc(h.deploys, wentBack)
}

// harmIn returns the words of a run with which a command of its application fails.
func (h *history) harmIn(r appRun) []*word {
	return those(h.words, func(w *word) bool { return r.app.notices(w) && slices.Contains(r.words, w.String()) })
}

// requireRefusalsLast requires a cause for each restart of this chapter that brings a bad word back after a rollback.
func (h *history) requireRefusalsLast() {
	for _, a := range h.apps() {
		restarts := those(h.book.since(h.opened), func(r appRun) bool { return r.app == a && r.command == restartCommand })
		for i, again := range restarts {
			for _, w := range h.harmIn(again) {
				last := lastIndex(restarts[:i], func(r appRun) bool { return r.has(w) })
				if last < 0 || last == i-1 {
					continue
				}
				h.seen.add("judged", "returns of a refused file")
				if !h.mayTryAgain(w, restarts[last], restarts[last+1], again) {
					h.breach("restarts", "%s has refused %v at %v, and has loaded it again unasked at %v", a, w, restarts[last+1].at, again.at)
				}
			}
		}
	}
}

// mayTryAgain reports whether an application that has tried a word and gone back was asked to try again, or had reached no verdict.
func (h *history) mayTryAgain(w *word, tried, back, again appRun) bool {
	a := tried.app
	between := those(h.book.since(tried.at), func(r appRun) bool { return r.at <= again.at })
	isNews := func(d *deploy) bool {
		wasUntried := d.ended+reaction >= tried.at || (d.began >= w.deploy.began && !slices.Equal(tried.words, again.words))
		began := d != w.deploy && d.began <= again.at && wasUntried
		ended := d.isRollout() && tried.at <= d.ended && d.ended <= again.at+reaction
		expired := d.way == "put --ttl" && d.began >= h.opened
		return d.concerns(a) && (began || ended || expired)
	}
	isOtherPart := func(r appRun) bool { return r.app != a && r.app.node == a.node && r.app.isChangedBy(w.deploy) }
	mayRepairOtherPart := func(r appRun) bool { // that asks for one retry, which follows the refusal even if the last try has seen the repair
		isLater := func(o *word) bool { return o.deploy != nil && o.deploy.began > w.deploy.began && r.has(o) }
		return isOtherPart(r) && r.at <= tried.at && tried.at <= r.at+reaction && slices.ContainsFunc(h.words, isLater)
	}
	verdict := back.ended + a.startsIn + a.hold + reaction
	stopsMirror := func(k troubleKind) bool { return k.stopsAgent() || k == servicesOff }
	return slices.ContainsFunc(h.deploys, isNews) || h.wasForced(a, tried.at, again.at) || h.joinsStoppedChange(w, tried, again) ||
		slices.ContainsFunc(between, failsWithout(w, a)) || slices.ContainsFunc(between, isOtherPart) ||
		slices.ContainsFunc(h.book.all(), mayRepairOtherPart) || h.troubled(a.node, tried.at, verdict, stopsMirror)
}

// joinsStoppedChange reports whether a restart is the first with both the word of a rollout and an earlier bad word. The rollout asks for
// that try of the stopped change, because each of the two may need the other.
func (h *history) joinsStoppedChange(w *word, tried, again appRun) bool {
	isStopped := func(o *word) bool { return o.deploy.began < w.deploy.began && !tried.has(o) }
	isSame := func(r appRun) bool {
		return r.app == again.app && r.command == restartCommand && r.at < again.at && slices.Equal(r.words, again.words)
	}
	return w.deploy.isRollout() && slices.ContainsFunc(h.harmIn(again), isStopped) && !slices.ContainsFunc(h.book.all(), isSame)
}
