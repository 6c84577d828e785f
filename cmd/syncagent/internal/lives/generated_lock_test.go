package lives

import (
	"slices"
	"testing"
	"time"
)

// lockedApp is what the logbook says about an application under a restart lock, up to some run.
type lockedApp struct {
	*app
	restart appRun        // its last one
	fresh   []*word       // that this has loaded for the first time
	wellAt  time.Duration // since when its probe has passed; forever: it has not
	upAt    time.Duration // when it was last down
	down    bool          // from a restart until its probe has passed for the hold, or without a probe until a restart succeeds
	onTrial bool          // its last restart may still be rolled back or repeated, and no other host has restarted since
	forced  bool          // its last restart was the first one after a confirmation
	checked bool          // its last check has passed, and no host has restarted since but for its own other applications
	cleared *appRun       // the same for an earlier check, after which only checks of bad files have failed; nil: none
}

// The law of the lock: no host restarts while another one is down from its restart, silent or marked, and each restart follows a check
// that has passed while the host held the lock. No other mirror of the host restarts the application during a probe.
func (h *history) requireLock() {
	var all []*lockedApp
	for _, a := range those(h.apps(), func(a *app) bool { return a.lock }) {
		all = append(all, &lockedApp{app: a})
	}
	runs := h.book.all()
	for i, r := range runs {
		at := slices.IndexFunc(all, func(a *lockedApp) bool { return a.app == r.app })
		if at < 0 {
			continue
		}
		a := all[at]
		switch r.command {
		case checkCommand:
			a.checked = r.passed()
			if r.passed() {
				a.cleared = &r
			} else if len(h.harmIn(r)) == 0 {
				a.cleared = nil
			}
		case probeCommand:
			a.noteProbe(r)
		case restartCommand:
			rivals := those(all, func(other *lockedApp) bool { return other.role == a.role && other.node != a.node })
			own := those(all, func(other *lockedApp) bool { return other.node == a.node })
			fresh := h.freshWords(runs, i)
			if i >= h.lockJudged {
				h.judgeRestart(a, r, fresh, rivals)
				h.judgeAbsence(a, r, fresh, own, rivals)
				h.judgeProbes(r, fresh, own)
			}
			isFirst := a.restart.command == "" // the first files in an empty directory are not probed
			a.forced = h.wasForced(a.app, a.restart.at, r.at)
			a.restart, a.fresh, a.checked, a.onTrial, a.wellAt = r, fresh, false, !r.passed(), forever
			a.down = !r.passed() || (a.probe && !isFirst)
			a.cleared = nil
			for _, other := range rivals {
				other.checked, other.cleared, other.onTrial = false, nil, false
			}
		}
	}
	h.lockJudged = len(runs)
}

// noteProbe ends the time in which an application is down. New files are probed for the hold, and others, or forced ones, until the probe passes.
func (a *lockedApp) noteProbe(r appRun) {
	if a.down {
		a.upAt = r.at
	}
	inHold := a.wellAt < forever && r.at <= a.wellAt+a.hold+jitter // files that it has loaded before may be on trial again
	a.onTrial = a.onTrial || (r.failed() && a.down) || (!r.passed() && inHold)
	if !r.passed() {
		a.wellAt = forever
		return
	}
	a.wellAt = min(a.wellAt, r.at)
	isTested := slices.ContainsFunc(a.fresh, func(w *word) bool { return w.expires == 0 })
	a.down = a.down && isTested && !a.forced && r.at+jitter < a.wellAt+a.hold
}

// freshWords returns the words of deploys that one of some runs has loaded, and no earlier restart of its application.
func (h *history) freshWords(runs []appRun, i int) []*word {
	return those(h.words, func(w *word) bool {
		loads := func(r appRun) bool {
			return r.app == runs[i].app && r.command == restartCommand && slices.Contains(r.words, w.String())
		}
		return w.deploy != nil && loads(runs[i]) && !slices.ContainsFunc(runs[:i], loads)
	})
}

func (h *history) judgeRestart(a *lockedApp, r appRun, fresh []*word, rivals []*lockedApp) {
	h.seen.add("judged", "restarts under a lock")
	down := those(rivals, func(other *lockedApp) bool { return other.down || other.restart.ended > r.at })
	isCleared := a.cleared != nil && slices.Equal(a.cleared.words, r.words) // the refusal of a staged change says nothing about these files
	checked := !a.check || a.checked || isCleared || a.onTrial || a.down
	switch {
	case len(down) == 0 && checked:
	case h.wasForced(a.app, a.restart.at, r.at):
		h.excuse(lockConfirmed)
	case len(down) > 0 && down[0].forced:
		h.excuse(lockConfirmed)
	case len(down) > 0:
		h.breach("the lock", "%v came while %s was down from its restart at %v", r, down[0].app, down[0].restart.at)
	case len(fresh) == 0 && a.wellAt == forever && h.wasStoppedInHold(a, rivals, troubleKind.stopsAgent): // its probe has failed since
		h.excuse(resumedProbe)
	case slices.Equal(r.words, a.restart.words) && h.wasStoppedInHold(a, rivals, func(k troubleKind) bool { return k == servicesOff || k.stopsAgent() }):
		h.excuse(resumedProbe)
	case h.lostLease(a.app, a.restart, r.at):
		h.excuse(expirySkipsCheck)
	default:
		h.breach("the lock", "%v follows no check that has passed under the lock", r)
	}
}

// wasStoppedInHold reports whether a kind of trouble has stopped the mirror of an application during its hold. The lock outlasts such a
// stop, so no other host may have restarted meanwhile.
func (h *history) wasStoppedInHold(a *lockedApp, rivals []*lockedApp, stops func(troubleKind) bool) bool {
	gaveLock := slices.ContainsFunc(rivals, func(other *lockedApp) bool { return other.restart.at > a.restart.at })
	stopped := a.upAt >= a.restart.at && h.troubled(a.node, a.upAt, a.upAt+a.hold+jitter, stops)
	return a.probe && stopped && !gaveLock
}

// judgeAbsence requires that a host does not take the lock for a write that came after another host fell silent or was marked.
func (h *history) judgeAbsence(a *lockedApp, r appRun, fresh []*word, own, rivals []*lockedApp) {
	if h.wasForced(a.app, a.restart.at, r.at) {
		h.excuse(lockConfirmed)
		return
	}
	blocks := func(k troubleKind) bool { return k.silences() || k == maintenance }
	for _, t := range h.troublesWithin(r.at, r.at, blocks) {
		isHit := func(a *lockedApp) bool { return slices.Contains(t.nodes, a.node) }
		isApart := func(a *lockedApp) bool {
			if t.kind == networkCut {
				return a.restart.command != "" && isHit(a) != isHit(own[0])
			}
			return a.restart.command != "" && isHit(a)
		}
		cameLater := slices.ContainsFunc(fresh, func(w *word) bool { return w.deploy.began > t.from+tick })
		mayHold := slices.ContainsFunc(own, func(a *lockedApp) bool {
			return a.down || a.restart.command == "" || a.restart.ended+hearing > t.from || h.wasStoppedInCheck(a.app, t.from)
		})
		lockedBefore := slices.ContainsFunc(h.deploys, func(d *deploy) bool { return d.began >= h.opened && d.began <= t.from+tick })
		if slices.ContainsFunc(rivals, isApart) && cameLater && !(mayHold && lockedBefore) && r.at < t.until {
			h.breach("the lock", "%v came although %s since %v", r, t.kind, t.from)
		}
	}
}

// wasStoppedInCheck reports whether the agent of an application has stopped during its check, and so still has the lock at a time.
func (h *history) wasStoppedInCheck(a *app, at time.Duration) bool {
	check := lastRun(those(h.book.all(), func(r appRun) bool { return r.at <= at }), a, checkCommand)
	return check.result == cutShort && h.troubled(a.node, at, at, troubleKind.stopsAgent)
}

// judgeProbes requires that a restart waits for the probes of the host's other mirrors with the lock, unless it is for the same write or
// the host is failing.
func (h *history) judgeProbes(r appRun, fresh []*word, own []*lockedApp) {
	isFailing := slices.ContainsFunc(own, func(a *lockedApp) bool { return a.onTrial })
	last := own[slices.IndexFunc(own, func(a *lockedApp) bool { return a.app == r.app })].restart
	changed := those(h.words, func(w *word) bool { return w.deploy != nil && r.has(w) && !last.has(w) }) // also those that it tries again
	isOfRollout := func(w *word) bool { return w.deploy != nil && w.deploy.isRollout() }
	isAwaited := func(w *word) bool { return r.app.uses(w.path) && !r.has(w) }
	for _, other := range those(own, func(a *lockedApp) bool { return a.app != r.app && a.probe && a.down && a.restart.ended <= r.at }) {
		isOfSameWrite := func(w *word) bool { // its probe tests that write, or had got to know of it
			return slices.ContainsFunc(other.fresh, func(o *word) bool { return o.deploy == w.deploy }) || w.deploy.removes(other.app)
		}
		switch {
		case len(fresh) == 0 || len(other.fresh) == 0:
			h.seen.add("no law applies", "a restart during a probe, where no new word shows the write")
		case slices.ContainsFunc(slices.Concat(fresh, changed), isOfSameWrite):
			h.seen.add("judged", "restarts during a probe, for the same write")
		case isFailing:
			h.excuse(repairDuringProbe)
		case h.replacesPartOf(other.app, other.fresh, slices.Concat(fresh, changed), other.restart.at) || h.replacesPartOf(r.app, fresh, other.fresh, r.at):
			h.excuse(repairOfSameWrite)
		case shareAWrite(h.repairedBy(other.app, other.fresh, other.restart.at), those(h.repairedBy(r.app, fresh, r.at), isOfBadWrite)):
			h.excuse(repairOfSameWrite) // both parts are repaired
		case shareAWrite(h.withOvertaken(r.app, fresh, r.at), h.withOvertaken(other.app, other.fresh, other.restart.at)):
			h.excuse(keepsTurn)
		case r.app.waves != "" && slices.ContainsFunc(fresh, isOfRollout) && slices.ContainsFunc(other.fresh, isAwaited):
			h.excuse(rolloutBeforePart)
		case h.troubled(r.app.node, other.restart.at, r.at, troubleKind.stopsAgent):
			h.seen.add("no law applies", "a restart during a probe that a stop has ended")
		default:
			h.breach("the lock", "%v came during the probe of %s, which tests another write", r, other.app)
		}
	}
}

// withOvertaken returns the new words that an application gets at a time, and those whose failing probe their write has ended.
func (h *history) withOvertaken(a *app, fresh []*word, at time.Duration) []*word {
	runs := those(h.book.all(), func(r appRun) bool { return r.app == a && r.at < at })
	isOvertaken := false
	for i, r := range slices.Backward(runs) {
		switch {
		case r.command == restartCommand && isOvertaken:
			return slices.Concat(fresh, h.withOvertaken(a, h.freshWords(runs, i), r.at))
		case r.command == restartCommand:
			return fresh
		case r.command == probeCommand && !r.passed():
			isOvertaken = isOvertaken || slices.ContainsFunc(fresh, func(w *word) bool { return w.deploy.began <= r.ended })
		}
	}
	return fresh
}

// replacesPartOf reports whether an application gets some words in place of its part of the write of other words, which it did not run
// well before a time.
func (h *history) replacesPartOf(a *app, words, others []*word, until time.Duration) bool {
	repairsBadPart := func(o *word) bool {
		return slices.ContainsFunc(o.deploy.change.bad(), func(p string) bool { return h.mayRepair(a, words, o.deploy.change[p], until) })
	}
	return slices.ContainsFunc(others, repairsBadPart) || shareAWrite(h.repairedBy(a, words, until), others)
}

// mayRepair reports whether the words that an application gets at a time belong to the change that takes it past a bad word. The repair
// itself may be a removal, which no word shows. Values with a TTL pass a stopped write, and so are no part of it.
func (h *history) mayRepair(a *app, words []*word, bad *word, until time.Duration) bool {
	isOfChange := func(w *word) bool { return w.deploy != nil && w.deploy.began >= bad.deploy.began && w.expires == 0 }
	last := lastRun(those(h.book.all(), func(r appRun) bool { return r.at < until }), a, restartCommand)
	wasRepaired := last.passed() && !last.has(bad) && slices.ContainsFunc(those(h.words, isOfChange), last.has)
	movesOn := h.replacedAt(bad) <= until || slices.ContainsFunc(words, isOfChange)
	return a.uses(bad.path) && a.notices(bad) && !wasRepaired && movesOn
}

// repairedBy returns the words in whose place an application gets some others, and which it did not run well before a time.
func (h *history) repairedBy(a *app, words []*word, until time.Duration) (repaired []*word) {
	last := lastRun(those(h.book.all(), func(r appRun) bool { return r.at < until }), a, restartCommand)
	for _, w := range words {
		for old := w.deploy.before[w.path]; old != nil && old.deploy != nil; old = old.deploy.before[w.path] {
			if last.passed() && last.has(old) && !a.notices(old) {
				break
			}
			repaired = append(repaired, old)
		}
	}
	return repaired
}

func isOfBadWrite(w *word) bool { return len(w.deploy.change.bad()) > 0 }

func shareAWrite(words, others []*word) bool {
	return slices.ContainsFunc(words, func(w *word) bool {
		return slices.ContainsFunc(others, func(o *word) bool { return o.deploy == w.deploy })
	})
}

// removes reports whether a deploy removes a value of an application.
func (d *deploy) removes(a *app) bool {
	return slices.ContainsFunc(d.change.paths(), func(p string) bool { return d.change[p] == nil && a.uses(p) })
}

func (h *history) wasForced(a *app, from, until time.Duration) bool {
	return slices.ContainsFunc(h.forced, func(f forcing) bool { return f.app == a && from <= f.at && f.at <= until+tick })
}

// lostLease reports whether a value of a mirror has expired up to a time: after its last restart, or during the check before it.
func (h *history) lostLease(a *app, last appRun, until time.Duration) bool {
	return !a.isTemplate() && slices.ContainsFunc(h.words, func(w *word) bool {
		return w.expires > 0 && a.uses(w.path) && (last.at <= w.expires+tick || last.has(w)) && w.expires <= until+tick
	})
}

func TestG17_JudgeCountsOnlyTheRepairAsPartOfABadWrite(t *testing.T) {
	p := programOf("mirror of the role's files", "", "lock rollback")
	withStory(t, []role{{name: "web", size: 2, reads: topPrefix, programs: []*program{p}}}, "", func(h *history) {
		a := h.apps()[0]
		write := func(change string) (words []*word) {
			h.write(change, 30*time.Second)
			d := h.deploys[len(h.deploys)-1]
			return those(h.words, func(w *word) bool { return w.deploy == d })
		}
		rest := those(write("certs/cert web/conf=crash"), func(w *word) bool { return !a.uses(w.path) })
		for i, isRepair := range []bool{true, false} {
			words := write("web/conf")
			if h.replacesPartOf(a, words, rest, lastRun(h.book.all(), a, restartCommand).at) != isRepair {
				h.breach("the lock", "write %d after the bad one counts as its repair: %t", i+1, !isRepair)
			}
		}
	})
}
