package lives

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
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
	left := h.await(limit, objection)
	h.requireFewRestarts()
	h.requireRefusalsLast()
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
	restart := lastIndex(runs, func(r appRun) bool { return r.app == a && r.command == restartCommand })
	probed := lastRun(runs[restart+1:], a, probeCommand) // by their order, because a probe and a restart can have the same time
	switch {
	case !maps.Equal(has, want):
		return fmt.Sprintf("%s has the files %v, want %v", a, has, want)
	case a.onChange && (!loaded.passed() || !slices.Equal(loaded.words, want.words())):
		return fmt.Sprintf("%s runs %v (%s), want %v", a, loaded.words, loaded.result, want.words())
	case probed.failed():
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
		if h.book.now() < lastRun(runs, a, restartCommand).ended+a.startsIn { // no probe follows the first files
			return a.String() + " is still coming up"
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
		mirrors := len(n.apps)
		if n.follows {
			mirrors++
		}
		rests := func(m mirrorState) bool { return m.State == "ok" && m.LockWait == "" } // the command for an undone edit may still wait
		if len(those(s.Mirrors, rests)) != mirrors {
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
		written := those(slices.Concat(h.stock.paths(), h.atRest.paths()), func(p string) bool { return isNew(p) && path.Base(p) != leaseName })
		for _, p := range written {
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
	if i < 0 || i+1 == len(runs) {
		return false
	}
	retry := i
	if i > 0 && runs[i].result == tooEarly && runs[i-1].command == restartCommand {
		retry--
	}
	wasRetry := retry > 0 && runs[retry-1].blameless && slices.Equal(runs[retry-1].words, runs[i].words) // it ended too late for the verdict
	if !runs[i].blameless && !wasRetry {
		return false
	}
	rollback := runs[i+1:]
	if a := runs[i].app; a.probe && !a.rollback { // the probe of the old files ignores failures for a hold, in which their command is repeated
		for len(rollback) > 1 && rollback[0].failed() && rollback[1].command == restartCommand && rollback[1].at < runs[i+1].at+a.hold {
			rollback = rollback[1:]
		}
	}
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
