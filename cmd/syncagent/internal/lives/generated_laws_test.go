package lives

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
)

// The judge knows what an operator can know: what was typed and what happened to hosts, exit codes and outputs, the files, and the
// logbook of the applications. It calls nothing of the product but its commands.

// healthyRecovery is how long a fleet may take to come to rest. A command that has failed for a while is retried up to retryLimit later.
const (
	healthyRecovery = 2 * time.Minute
	retryLimit      = 5 * time.Minute
)

// aboutMirrors matches the lines of `status` that help to understand a breach.
var aboutMirrors = regexp.MustCompile(`(?m)^(mirror|template|ALARM|\s).*`)

var errorLine = regexp.MustCompile(`error: .*`)

// breach ends the seed.
func (h *history) breach(law, format string, args ...any) {
	h.t.Helper()
	why := fmt.Sprintf(format, args...)
	h.book.note("BREACH of %s: %s", law, why)
	for _, n := range those(h.members(), func(n *node) bool { return n.running() }) {
		h.book.note("status of %s:\n%s", n.name, strings.Join(aboutMirrors.FindAllString(n.try("status").stdout, -1), "\n"))
	}
	h.t.Fatalf("{seed:%d} breaks the law of %s: %s", h.seed, law, why)
}

func (h *history) excuse(l *limit) {
	h.book.note("excused: %s", l.name)
	h.seen.add("exception", l.name)
}

// troubled reports whether a host had a trouble of some kinds within a span of time.
func (h *history) troubled(n *node, from, until time.Duration, is func(troubleKind) bool) bool {
	return slices.ContainsFunc(h.begun, func(t *trouble) bool { return is(t.kind) && t.touches(n, from, until) })
}

// wasEdited reports whether the files of an application may have had a local edit within a span of time.
func (h *history) wasEdited(a *app, from, until time.Duration) bool {
	return slices.ContainsFunc(h.begun, func(t *trouble) bool { return t.edited == a && t.touches(a.node, from, until) })
}

func (k troubleKind) is(other troubleKind) bool { return k == other }

func anyTrouble(troubleKind) bool { return true }

// troublesWithin returns the troubles of some kinds that were in force within a span of time.
func (h *history) troublesWithin(from, until time.Duration, is func(troubleKind) bool) []*trouble {
	return those(h.begun, func(t *trouble) bool { return is(t.kind) && t.from <= until && from <= t.until })
}

// isHarmful reports whether a command of some application fails with some values.
func (h *history) isHarmful(values stock) bool {
	return slices.ContainsFunc(h.apps(), func(a *app) bool { return a.suffersFrom(values) })
}

func (a *app) suffersFrom(values stock) bool {
	return slices.ContainsFunc(values.bad(), func(p string) bool { return a.notices(values[p]) && a.showsWord(values, values[p]) })
}

// blamelessFailures returns the commands that have failed within a span of time for another cause than their files. It leaves out
// the probe by which a mirror finds out, just before a change, whether its application is well.
func (h *history) blamelessFailures(from, until time.Duration) (failures []appRun) {
	runs := h.book.all()
	for i, r := range runs {
		if !r.blameless || r.ended < from || r.ended > until {
			continue
		}
		next := i + 1 + slices.IndexFunc(runs[i+1:], func(later appRun) bool { return later.app == r.app && later.command != checkCommand })
		if r.command != probeCommand || len(h.freshWords(runs, next)) == 0 {
			failures = append(failures, r)
		}
	}
	return failures
}

// wasDisturbed reports whether the probe of a change has failed within a span of time because another mirror restarted its application.
// The law of the lock judges whether it was allowed to.
func (h *history) wasDisturbed(from, until time.Duration) bool {
	return slices.ContainsFunc(h.blamelessFailures(from, until), h.isDisturbed)
}

// isDisturbed is wasDisturbed for one blameless failure.
func (h *history) isDisturbed(r appRun) bool {
	return r.command == probeCommand && r.app.sharesProcess && !h.troubled(r.app.node, r.at, r.ended, appsDead.is)
}

// await waits until there is no objection, and returns the last one if that takes too long.
func (h *history) await(limit time.Duration, objection func() string) string {
	for began := h.book.now(); ; {
		left, waited := objection(), h.book.now()-began
		if left == "" || waited > limit {
			return left
		}
		h.pass(time.Second+(waited/8).Truncate(tick), nil)
	}
}

// The law of progress: once all hosts are back and the store has only good values, every application loads them, and no alarm stays.
func (h *history) requireProgress() {
	for p, w := range h.stock {
		if w.expires > 0 {
			h.pass(max(0, w.expires+tick-h.book.now()), nil)
			h.stock = h.stock.with(stock{p: nil})
		}
	}
	limit := healthyRecovery + h.slowness()
	if len(h.blamelessFailures(h.opened, forever)) > 0 {
		limit += retryLimit
	}
	objection := func() string {
		h.confirmRemovals()
		h.rewriteIfBlamed()
		return h.unfinished()
	}
	confirmed := len(h.forced)
	left := h.await(limit, objection)
	if left != "" && len(h.forced) > confirmed && h.wasDisturbed(h.opened, forever) { // the operator confirms on one host after the other
		left = h.await(limit, objection)
	}
	h.requireSpread()
	h.requireLock()
	h.requirePace()
	if left != "" {
		h.breach("progress", "after %v, %s", limit, left)
	}
	h.rests = true
	h.book.note("the fleet is at rest")
}

// lacks says what keeps an application from running some values, given the runs so far; empty: nothing.
func (a *app) lacks(values stock, runs []appRun) string {
	want, has, loaded := a.wants(values), a.files(), lastRun(runs, a, restartCommand)
	probed := lastRun(runs, a, probeCommand)
	switch {
	case !maps.Equal(has, want):
		return fmt.Sprintf("%s has the files %v, want %v", a, has, want)
	case a.onChange && (!loaded.passed() || !slices.Equal(loaded.words, want.words())):
		return fmt.Sprintf("%s runs %v (%s), want %v", a, loaded.words, loaded.result, want.words())
	case probed.at >= loaded.at && probed.failed():
		return fmt.Sprintf("%v has failed", probed)
	}
	return ""
}

// unfinished says why the fleet is not at rest.
func (h *history) unfinished() string {
	runs := h.book.all()
	for _, a := range h.apps() {
		if lack := a.lacks(h.stock, runs); lack != "" {
			return lack
		}
	}
	if slices.ContainsFunc(runs, func(r appRun) bool { return h.book.now()-r.ended < 2*time.Second }) {
		return "commands still run"
	}
	for _, n := range h.members() {
		if h.troubled(n, h.book.now(), h.book.now(), localEdit.is) {
			return n.name + " may not have noticed its edit"
		}
	}
	for _, n := range h.members() {
		s := n.condition()
		if len(s.Alarms) > 0 {
			return fmt.Sprintf("%s has the alarms %v", n.name, s.Alarms)
		}
		if len(those(s.Mirrors, func(m mirrorState) bool { return m.State == "ok" })) != len(n.apps) {
			return fmt.Sprintf("the mirrors of %s are %v", n.name, s.Mirrors)
		}
		if len(n.connected()) < len(h.members())-1 {
			return n.name + " is not connected to all hosts"
		}
		if n.mayRead("/") && !isShown(h.stock, n.tree()) { // the operator may work there next
			return n.name + " lacks a value"
		}
	}
	return ""
}

// rewriteIfBlamed writes values again that an application has rolled back although they were good, because it recovered just then.
// If it had failed with the old files too, the mirror would have to retry by itself.
// If another mirror's restart for the same write fails the probe again, the hold is too short for both. Only a confirmation helps then.
func (h *history) rewriteIfBlamed() {
	change, runs := stock{}, h.book.since(max(h.opened, h.rewritten))
	for _, a := range h.apps() {
		isNew := func(p string) bool { return a.uses(p) && h.stock[p] != h.atRest[p] }
		own := those(runs, func(r appRun) bool { return r.app == a && r.command != checkCommand })
		if len(own) == 0 || maps.Equal(a.files(), a.wants(h.stock)) || h.book.now()-own[len(own)-1].ended < hearing {
			continue
		}
		files, wanted := a.files().words(), a.wants(h.stock).words()
		isMissing := func(text string) bool { return slices.Contains(wanted, text) && !slices.Contains(files, text) }
		hasTried := func(r appRun) bool { return slices.Equal(r.words, wanted) || slices.ContainsFunc(r.words, isMissing) }
		tried := lastIndex(own, hasTried)
		if !recoveredInRollback(own, tried) {
			continue
		}
		if h.rewritten > h.opened && h.isDisturbed(own[tried]) {
			h.excuse(shortHold)
			h.confirm(a)
			continue
		}
		for _, p := range those(slices.Concat(h.stock.paths(), h.atRest.paths()), func(p string) bool { return isNew(p) && path.Base(p) != leaseName }) {
			change[p] = h.newWord(p)
		}
	}
	if len(change) > 0 {
		h.excuse(wronglyBlamed)
		h.rewritten = h.book.now()
		h.perform(&deploy{change: change, way: "batch"})
	}
}

// recoveredInRollback reports whether one of the restarts and probes of an application has failed for another cause than its files,
// and the old files have then passed at the first attempt.
func recoveredInRollback(runs []appRun, i int) bool {
	if i < 0 || i+1 == len(runs) || !runs[i].blameless {
		return false
	}
	rollback := runs[i+1:]
	next := slices.IndexFunc(rollback[1:], func(r appRun) bool { return r.command == restartCommand })
	if next >= 0 {
		rollback = rollback[:1+next]
	}
	return rollback[0].passed() && rollback[len(rollback)-1].passed()
}

func lastIndex[T any](all []T, is func(T) bool) int {
	for i, one := range slices.Backward(all) {
		if is(one) {
			return i
		}
	}
	return -1
}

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
		switch {
		case !d.stored && !replaced && (ok || !d.isRollout()):
			h.breach("truth", "after exit code %d, the store lacks %v", d.result.code, w)
		case d.stored && samePath && d == first && !second.isRollout():
			h.breach("truth", "%v has replaced a later write", w)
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

// The law of the way back: after a failed check or a rollback, the files and directories are as before, and the application has
// loaded them. The deploy began at rest.
func (h *history) requireWayBack(d *deploy) {
	takenBack := d.isRollout() && !d.stored
	if !takenBack && len(d.change.bad()) == 0 {
		return
	}
	h.pass(6*time.Second, nil)
	for _, a := range h.apps() {
		left := h.await(healthyRecovery+d.delay(), func() string {
			if !takenBack && !h.hasRefused(a, d) {
				return ""
			}
			return h.notBack(a, d, takenBack)
		})
		if left != "" {
			h.breach("the way back", "%s", left)
		}
	}
}

// notBack says how the files of an application differ from those before a deploy; empty: they do not, or need not yet.
func (h *history) notBack(a *app, d *deploy, takenBack bool) string {
	has, want, now := a.files(), a.wants(d.before), h.book.now()
	is := func(kind func(troubleKind) bool) bool { return h.troubled(a.node, now, now, kind) }
	loaded := lastRun(h.book.all(), a, restartCommand)
	isLoaded := !a.onChange || slices.Equal(loaded.words, want.words())
	blocksLock := func(k troubleKind) bool { return !k.isMild() }
	switch {
	case maps.Equal(has, want) && isLoaded, len(has) == 0 && a.node.joined >= h.opened && !takenBack: // a new host had no files
		h.seen.add("judged", "ways back")
	case is(hostOff.is): // it runs no mirror, and the law of progress covers its return
		h.seen.add("no law applies", "the way back on a host that is off")
	case h.wasEdited(a, now, now): // the files show the operator's edit, whatever the deploy has done
		h.seen.add("no law applies", "the way back of files that were just edited")
	case !d.isRollout() && d.began <= a.node.joined && a.node.joined <= d.began+time.Second:
		h.excuse(joinedAtOnce)
	case takenBack && is(networkCut.is):
		h.excuse(keepsNewFiles)
	case takenBack && a.isTemplate() && h.hasRefusedText(a, want, has, d.began):
		h.excuse(oldTextRefused)
	case !maps.Equal(has, want):
		return fmt.Sprintf("%s has the files %v, want %v", a, has, want)
	case takenBack && a.lock && len(h.troublesWithin(now, now, blocksLock)) > 0:
		h.excuse(reloadWaitsForLock)
	default:
		return fmt.Sprintf("%s has its old files again, but still runs %v", a, loaded.words)
	}
	return ""
}

// hasRefusedText reports whether a command of an application has failed with one text after it first ran with the text that it has now.
// It looks at the runs since a time.
func (h *history) hasRefusedText(a *app, refused, present fileTree, since time.Duration) bool {
	runs := those(h.book.all(), func(r appRun) bool { return r.app == a && r.at >= since })
	came := slices.IndexFunc(runs, func(r appRun) bool { return slices.Equal(r.words, present.words()) })
	return came >= 0 && slices.ContainsFunc(runs[came:], func(r appRun) bool {
		return r.failed() && slices.Equal(r.words, refused.words())
	})
}

// hasRefused reports whether a command has failed with a bad word of a deploy, so that the settings promise the old files.
func (h *history) hasRefused(a *app, d *deploy) bool {
	w := d.change[d.change.bad()[0]]
	return a.notices(w) && slices.ContainsFunc(h.book.all(), func(r appRun) bool {
		return r.app == a && r.failed() && r.has(w) && (r.command != restartCommand || a.rollback)
	})
}
