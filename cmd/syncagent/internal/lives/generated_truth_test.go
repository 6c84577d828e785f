package lives

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
)

// The law of truth: exit code 0 is true, and a good change among healthy hosts gets it.
func (h *history) requireTruth(d *deploy) {
	after, code := h.stock.with(d.change), d.result.code
	h.requireDiscretion(h.driver, d.result)
	shown := h.driver.tree()
	d.stored = isShown(after, shown)
	switch {
	case d.stored && d.isRollout() && !d.interrupted && code != cli.ExitOK && (code != cli.ExitReplicas || !h.hasLeftOut(d)):
		h.breach("truth", "the rollout has failed, but its change is stored")
	case d.stored:
	case !d.isRollout() || (d.waits && code == cli.ExitOK) || !isShown(h.stock, shown):
		h.breach("truth", "after exit code %d the store has %v, want %v", code, shown, after)
	}
	if d.stored && d.probe != nil && len(d.probe.runs) > 0 && d.probe.runs[len(d.probe.runs)-1].failed() {
		h.breach("truth", "the probe of the rollout has failed, but its change is stored")
	}
	if d.stored && d.isRollout() {
		h.requireAllInSteps(d)
	}
	if d.isRollout() && !d.stored && !d.interrupted && len(d.moves) > 0 && code != cli.ExitPrecondition {
		h.breach("truth", "the rollout has gone back, but its exit code is %d", code)
	}
	h.seen.add("exit code", fmt.Sprint(code, " of ", d.way))
	failedAtTheEnd := d.isRollout() && strings.Contains(d.result.stderr, "has written the same paths meanwhile")
	switch {
	case !d.waits:
	case code == cli.ExitOK:
		h.requireDelivered(d, after)
	case code == cli.ExitInterrupted, d.interrupted && d.stored: // there was nothing left to continue
		h.seen.add("no law applies", "the exit code of a command that was interrupted")
	case h.isHarmful(after), d.probe != nil && slices.ContainsFunc(d.probe.runs, appRun.failed):
		h.seen.add("judged", "failures of bad changes")
	case h.isHarmful(d.before) && d.isRollout() && !d.stored && len(those(d.before.bad(), func(p string) bool { return d.change[p] == nil })) > 0:
		h.seen.add("no law applies", "the exit code of a rollout that leaves a stopped value in the store")
	case len(h.troublesWithin(d.began, d.ended, func(k troubleKind) bool { return k == hostOff || k == networkCut })) > 0 && h.mayWaitForAbsent(d):
		h.excuse(absentHost)
	case len(h.troublesWithin(d.began, d.ended, maintenance.is)) > 0:
		h.excuse(markedHost)
	case h.wasDisturbed(h.opened, d.ended):
		h.excuse(sharedRestart)
	case len(h.blamelessFailures(h.opened, d.ended)) > 0:
		h.excuse(failingApplication)
	case d.isRollout() && h.namesAbsentHost(d):
		h.excuse(noCanary)
	case !h.concernsSomebody(d) && d.isRollout():
		h.excuse(noCanary)
	case !h.concernsSomebody(d):
		h.excuse(noMirror)
	case failedAtTheEnd && slices.ContainsFunc(d.change.paths(), func(p string) bool { return h.stock[p].hasExpired(d.ended) }):
		h.excuse(expiredMeanwhile)
	case d.isRollout() && h.repairsOnlyStoppedText(d):
		h.excuse(onlyStoppedText)
	case d.isRollout() && h.repairsPartOfFirstFiles(d):
		h.excuse(partOfFirstFiles)
	case d.isRollout() && h.namesAnotherThanTheFailingHolder(d):
		h.excuse(namedBeforeHolder)
	default:
		h.breach("truth", "a good change among healthy hosts has exit code %d: %s", code, errorLine.FindString(d.result.stderr))
	}
}

// hasLeftOut reports whether a host that uses a rollout was in none of its steps.
func (h *history) hasLeftOut(d *deploy) bool {
	return slices.ContainsFunc(h.apps(), func(a *app) bool { return !d.hasStepped(a.node) && slices.ContainsFunc(d.change.paths(), a.uses) })
}

// mayWaitForAbsent reports whether a deploy may fail because a host is off or cut off. A rollout goes on without one that was off before,
// unless a lock needs its answer.
func (h *history) mayWaitForAbsent(d *deploy) bool {
	needed := func(t *trouble) bool {
		hasLock := slices.ContainsFunc(t.nodes[0].apps, func(a *app) bool { return a.lock })
		return t.kind == networkCut || t.from >= d.began || hasLock || !d.fromRest
	}
	absences := h.troublesWithin(d.began, d.ended, func(k troubleKind) bool { return k == hostOff || k == networkCut })
	return !d.isRollout() || slices.ContainsFunc(absences, needed)
}

// namesAbsentHost reports whether a rollout has failed before its first step, because the hosts that could take it were not there.
func (h *history) namesAbsentHost(d *deploy) bool {
	first, _, _ := strings.Cut(d.steps, ",")
	couldBegin := func(a *app) bool {
		isMeant := !isName(first) || strings.HasPrefix(a.node.name, strings.TrimSuffix(first, "*"))
		wasThere := a.node.joined < d.began && !h.troubled(a.node, d.began-time.Second, d.ended, troubleKind.silences)
		isAble := a.node.mayRead(d.prefix) && slices.ContainsFunc(d.change.paths(), func(p string) bool { return a.follows(d.before, p) })
		return isMeant && wasThere && isAble
	}
	return len(d.moves) == 0 && !slices.ContainsFunc(h.apps(), couldBegin)
}

// requireFairness judges two good deploys that overlap. Each succeeds, unless the other has taken its path or its prefix.
func (h *history) requireFairness(first, second *deploy) {
	shown := h.driver.tree()
	samePath := first.change.paths()[0] == second.change.paths()[0]
	rivals := first.isRollout() && second.isRollout()
	h.seen.add("event", fmt.Sprintf("a %s during a %s, of the same path: %t", second.way, first.way, samePath))
	for _, d := range []*deploy{first, second} {
		w := d.change[d.change.paths()[0]]
		d.stored = shown[w.path] == w.value()
		if d.stored {
			h.stock = h.stock.with(d.change)
		}
	}
	for d, other := range map[*deploy]*deploy{first: second, second: first} {
		w, ok := d.change[d.change.paths()[0]], d.result.code == cli.ExitOK
		replaced := samePath && other.stored
		lacking := those(h.apps(), func(a *app) bool {
			hasLoaded := slices.ContainsFunc(d.runs, func(r appRun) bool { return r.app == a && r.command == restartCommand && r.passed() && r.has(w) })
			return a.onChange && a.showsWord(d.after(), w) && !hasLoaded
		})
		isUnnamed := func(a *app) bool { return !strings.Contains(lastLine(d.result), a.node.name+" (a later write") }
		switch {
		case !d.stored && !replaced && (ok || !d.isRollout()):
			h.breach("truth", "after exit code %d, the store lacks %v", d.result.code, w)
		case d.stored && samePath && d == first && !second.isRollout():
			h.breach("truth", "%v has replaced a later write", w)
		case ok && len(lacking) > 0 && replaced && !slices.ContainsFunc(lacking, isUnnamed):
			h.excuse(namedByRollout)
		case ok && len(lacking) > 0 && (!replaced || d.isRollout() || strings.Contains(lastLine(d.result), "reloaded") && !strings.Contains(lastLine(d.result), "later")):
			h.breach("truth", "exit code 0, but %s has never loaded %v: %s", lacking[0], w, lastLine(d.result))
		case ok:
			h.seen.add("judged", "deploys beside another")
		case rivals && !d.stored && other.result.code == cli.ExitOK && len(d.moves) == 0:
			h.excuse(secondRollout)
		case replaced && !rivals:
			h.excuse(writtenMeanwhile)
		case h.wasDisturbed(h.opened, d.ended):
			h.excuse(sharedRestart)
		default:
			h.breach("truth", "a good %s beside a good %s has exit code %d: %s", d.way, other.way, d.result.code, errorLine.FindString(d.result.stderr))
		}
	}
	if !isShown(h.stock, shown) {
		h.breach("truth", "the store has %v, want %v", shown, h.stock)
	}
}

// repairsOnlyStoppedText reports whether a rollout has failed on a template whose new text reads a bad value that the rollout replaces,
// while its last good text has no word of that path.
func (h *history) repairsOnlyStoppedText(d *deploy) bool {
	why := errorLine.FindString(d.result.stderr)
	replaced := those(d.before.bad(), func(p string) bool { return slices.Contains(d.change.paths(), p) })
	return slices.ContainsFunc(h.apps(), func(a *app) bool {
		heldBack := strings.Contains(why, a.node.name+": ") && strings.Contains(why, "held back")
		if !a.branches || !heldBack && !strings.Contains(why, a.node.name+" is not done") {
			return false
		}
		lastGood := h.wordsIn([]byte(d.files[a]["conf"]))
		return slices.ContainsFunc(replaced, func(p string) bool {
			return a.follows(d.before, p) && a.follows(d.after(), p) && len(lastGood) > 0 && !slices.ContainsFunc(lastGood, func(w *word) bool { return w.path == p })
		})
	})
}

// repairsPartOfFirstFiles reports whether a rollout was held back by an empty directory that has refused a value which the rollout replaces.
func (h *history) repairsPartOfFirstFiles(d *deploy) bool {
	why := errorLine.FindString(d.result.stderr)
	replaced := those(d.before.bad(), func(p string) bool { return slices.Contains(d.change.paths(), p) })
	return slices.ContainsFunc(h.apps(), func(a *app) bool {
		heldBack := strings.Contains(why, a.node.name+": ") && strings.Contains(why, "a rollout has replaced a part of the change")
		return heldBack && len(d.files[a]) == 0 && slices.ContainsFunc(replaced, a.uses)
	})
}

// namesAnotherThanTheFailingHolder reports whether the named first host of a rollout has waited for the lock of a host that runs a bad value.
func (h *history) namesAnotherThanTheFailingHolder(d *deploy) bool {
	first, _, _ := strings.Cut(d.steps, ",")
	return slices.ContainsFunc(h.apps(), func(a *app) bool {
		last := lastRun(those(d.runs, func(r appRun) bool { return r.result != stillRuns }), a, restartCommand)
		runsBad := last.failed() || slices.ContainsFunc(d.before.bad(), func(p string) bool { return last.has(d.before[p]) })
		return runsBad && strings.Contains(errorLine.FindString(d.result.stderr), ": "+first+" is not done: "+a.node.name+" blocks the restart lock")
	})
}

// isShown reports whether the values of a host are the expected ones. Those with a TTL may have expired.
func isShown(want stock, shown map[string]string) bool {
	for _, p := range slices.Concat(want.paths(), slices.Collect(maps.Keys(shown))) {
		if isBelow(p, topPrefix) && path.Base(p) != leaseName && (want[p] == nil || want[p].value() != shown[p]) {
			return false
		}
	}
	return true
}

// concernsSomebody reports whether an application that can take part in a deploy reads one of its paths.
func (h *history) concernsSomebody(d *deploy) bool {
	return slices.ContainsFunc(h.apps(), func(a *app) bool {
		reads := slices.ContainsFunc(d.change.paths(), func(p string) bool { return a.follows(d.before, p) })
		return reads && (!d.isRollout() || a.node.mayRead(d.prefix))
	})
}

// requireDelivered requires that all applications had a change when its command succeeded.
func (h *history) requireDelivered(d *deploy, after stock) {
	for _, a := range h.apps() {
		lack := h.lackOf(a, d, after)
		switch {
		case lack == "":
			h.seen.add("judged", "applications at exit code 0")
		case d.names(a.node) && h.troubled(a.node, d.began-time.Second, d.ended, troubleKind.silences):
			h.excuse(namedByRollout)
		case a.node.joined >= d.began: // exit code 0 is about the hosts that were members when the command began
			h.seen.add("no law applies", "exit code 0 on a host that joined after the command began")
		case h.wasEdited(a, d.began, d.ended): // the files show the operator's edit, whatever the deploy has done
			h.seen.add("no law applies", "exit code 0 for files that were just edited")
		default:
			h.breach("truth", "exit code 0, but %s", lack)
		}
	}
}

// requireAllInSteps requires that a rollout leaves a host out of its steps only if it may not read the whole prefix, or was not there and
// well during that rollout.
func (h *history) requireAllInSteps(d *deploy) {
	for _, a := range those(h.apps(), func(a *app) bool { return a.node.mayRead(d.prefix) && !d.hasStepped(a.node) }) {
		switch n := a.node; {
		case !slices.ContainsFunc(d.change.paths(), func(p string) bool { return a.follows(d.before, p) && a.follows(h.atRest, p) }):
		case n.joined >= d.began-time.Second, h.troubled(n, d.began-time.Second, d.ended, troubleKind.silences):
			h.excuse(leftOut)
		case slices.Contains(d.unwell, n), slices.ContainsFunc(h.blamelessFailures(d.began, d.ended), func(r appRun) bool { return r.app.node == n }):
			h.excuse(leftOut)
		default:
			h.breach("pace", "%s was well and uses the change, but was in no step of the rollout", a)
		}
	}
}

// lackOf says what an application lacked of a change when its command returned; empty: nothing.
func (h *history) lackOf(a *app, d *deploy, after stock) string {
	// Earlier changes of this chapter may still be held, and decide whether a template shows a value.
	surely := h.atRest.with(d.change)
	ended := those(d.runs, func(r appRun) bool { return r.result != stillRuns }) // the rest of an earlier write may follow at once
	files, loaded := d.files[a].words(), lastRun(ended, a, restartCommand)
	for p, w := range d.change {
		switch old := h.stock[p]; {
		case w == nil && old != nil && old.expires == 0:
			if slices.Contains(files, old.String()) || loaded.has(old) {
				return fmt.Sprintf("%s still has %v", a, old)
			}
		case w == nil || !a.showsWord(after, w) || !a.showsWord(surely, w):
		case a.notices(w), w.flaw == fromAfar && d.probe != nil && w.harms(a) && d.hasStepped(a.node) && !h.troubled(a.node, d.began, d.ended, anyTrouble):
			return fmt.Sprintf("%s fails with %v", a, w)
		case !slices.Contains(files, w.String()):
			return fmt.Sprintf("the files of %s lack %v", a, w)
		case a.onChange && (!loaded.has(w) || !loaded.passed()):
			return fmt.Sprintf("%s has not loaded %v", a, w)
		}
	}
	return ""
}

// requireAlarms requires that a write which is stopped in a calm fleet raises an alarm on the host that has refused it, and on those that wait.
func (h *history) requireAlarms(d *deploy) {
	if len(h.troublesWithin(h.opened, h.book.now(), anyTrouble)) > 0 {
		return
	}
	turns := h.turnsOf(d, forever)
	for _, refuser := range those(turns, func(t turn) bool { return t.waves != "" && !t.lock && h.refusedAt(d, t, forever) < forever }) {
		for _, a := range those(append(h.peersOf(refuser.app), refuser.app), func(a *app) bool { return a.suffersFrom(d.after()) }) {
			h.seen.add("judged", "alarms of stopped changes")
			left := h.await(2*hearing, func() string {
				if len(a.node.condition().Alarms) == 0 {
					return a.node.name + " has no alarm"
				}
				return ""
			})
			if left != "" {
				h.breach("truth", "%s has refused the change, but %s", refuser.app, left)
			}
		}
	}
}
