package lives

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
)

// The judge knows what an operator can know: what was typed and what happened to hosts, exit codes and outputs, the files, and the
// logbook of the applications. It calls nothing of the product but its commands.

// recovery is how long a fleet may take to come to rest: waves wait five minutes for a lost host, and a failed command up to five more.
// Among healthy hosts, neither is needed.
const (
	recovery        = 11 * time.Minute
	healthyRecovery = 2 * time.Minute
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

// healthy reports whether all hosts have been so during this chapter.
func (h *history) healthy() bool {
	return !slices.ContainsFunc(h.begun, func(t *trouble) bool { return !t.kind.isMild() && t.from >= h.opened })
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
	h.rewriteIfBlamed()
	limit := recovery
	if h.healthy() {
		limit = healthyRecovery
	}
	left := h.await(limit, func() string {
		h.confirmRemovals()
		return h.unfinished()
	})
	h.requireSpread()
	h.requireLock()
	if left != "" {
		h.breach("progress", "after %v, %s", limit, left)
	}
	h.book.note("the fleet is at rest")
}

// unfinished says why the fleet is not at rest.
func (h *history) unfinished() string {
	runs := h.book.all()
	for _, a := range h.apps() {
		want, has, loaded := a.wants(h.stock), a.files(), lastRun(runs, a, "restart")
		if !maps.Equal(has, want) {
			return fmt.Sprintf("%s has the files %v, want %v", a, has, want)
		}
		if a.onChange && (!loaded.passed() || !slices.Equal(loaded.words, want.words())) {
			return fmt.Sprintf("%s runs %v (%s), want %v", a, loaded.words, loaded.result, want.words())
		}
	}
	if len(runs) > 0 && h.book.now()-runs[len(runs)-1].at < 2*time.Second {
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

// rewriteIfBlamed writes values again if a dead application may have made them look bad.
func (h *history) rewriteIfBlamed() {
	change, runs := stock{}, h.book.all()
	for _, a := range h.apps() {
		failedWhileDead := func(r appRun) bool {
			return r.app == a.String() && r.at >= h.opened && r.result == "failed" && h.troubled(a.node, r.at-tick, r.at+tick, appsDead.is)
		}
		hasLoadedAll := maps.Equal(a.files(), a.wants(h.stock)) && lastRun(runs, a, "restart").passed() // else a rollback may still come
		if !a.probe || hasLoadedAll || !slices.ContainsFunc(runs, failedWhileDead) {
			continue
		}
		for _, p := range those(h.stock.paths(), func(p string) bool { return a.uses(p) && h.stock[p] != h.atRest[p] }) {
			change[p] = h.newWord(p)
		}
	}
	if len(change) > 0 {
		h.excuse(wronglyBlamed)
		h.perform(&deploy{change: change, way: "batch"})
	}
}

// The law of truth: exit code 0 is true, and a good change among healthy hosts gets it.
func (h *history) requireTruth(d *deploy) {
	after, code := h.stock.with(d.change), d.result.code
	h.requireDiscretion(h.driver, d.result)
	shown := h.driver.tree()
	d.stored = isShown(after, shown)
	switch {
	case d.stored && d.isRollout() && !d.interrupted && code != cli.ExitOK:
		h.breach("truth", "the rollout has failed, but its change is stored")
	case d.stored:
	case !d.isRollout() || (d.waits && code == cli.ExitOK) || !isShown(h.stock, shown):
		h.breach("truth", "after exit code %d the store has %v, want %v", code, shown, after)
	}
	h.seen.add("exit code", fmt.Sprint(code, " of ", d.way))
	failedAtTheEnd := d.isRollout() && strings.Contains(d.result.stderr, "has written the same paths meanwhile")
	switch {
	case !d.waits:
	case code == cli.ExitOK:
		h.requireDelivered(d, after)
	case code == cli.ExitInterrupted, d.interrupted && d.stored: // there was nothing left to continue
	case len(after.bad()) > 0, !h.healthy():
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
		runsBad := slices.ContainsFunc(d.before.bad(), func(p string) bool { return lastRun(d.runs, a, "restart").has(d.before[p]) })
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
		case d.names(a.node) && h.mayMissSteps(a.node, d):
			h.excuse(namedByRollout)
		case d.leavesOut(a.node):
			h.excuse(outsideTheSteps)
		case a.node.joined >= d.began: // exit code 0 is about the hosts that were members when the command began
			h.seen.add("no law applies", "exit code 0 on a host that joined after the command began")
		case h.wasEdited(a, d.began, d.ended): // the files show the operator's edit, whatever the deploy has done
			h.seen.add("no law applies", "exit code 0 for files that were just edited")
		default:
			h.breach("truth", "exit code 0, but %s", lack)
		}
	}
}

// mayMissSteps reports whether a rollout had a reason to leave a host out: it may not read the whole prefix, or it was not there and well
// all the time.
func (h *history) mayMissSteps(n *node, d *deploy) bool {
	mayFail := slices.ContainsFunc(h.deploys, func(earlier *deploy) bool {
		return earlier != d && earlier.began >= h.opened && len(earlier.change.bad()) > 0
	})
	return !n.mayRead(d.prefix) || mayFail || h.troubled(n, h.opened, d.ended, anyTrouble)
}

// lackOf says what an application lacked of a change when its command returned; empty: nothing.
func (h *history) lackOf(a *app, d *deploy, after stock) string {
	// Earlier changes of this chapter may still be held, and decide whether a template shows a value.
	surely := h.atRest.with(d.change)
	files, loaded := d.files[a].words(), lastRun(d.runs, a, "restart")
	for p, w := range d.change {
		switch old := h.stock[p]; {
		case w == nil && old != nil && old.expires == 0:
			if slices.Contains(files, old.String()) || loaded.has(old) {
				return fmt.Sprintf("%s still has %v", a, old)
			}
		case w == nil || !a.showsWord(after, w) || !a.showsWord(surely, w):
		case a.notices(w):
			return fmt.Sprintf("%s fails with %v", a, w)
		case !slices.Contains(files, w.String()):
			return fmt.Sprintf("the files of %s lack %v", a, w)
		case a.onChange && (!loaded.has(w) || !loaded.passed()):
			return fmt.Sprintf("%s has not loaded %v", a, w)
		}
	}
	return ""
}

// The law of the way back: after a failed check or a rollback, the files and directories are as before. The deploy began at rest.
func (h *history) requireWayBack(d *deploy) {
	takenBack := d.isRollout() && !d.stored
	if !takenBack && len(d.change.bad()) == 0 {
		return
	}
	h.pass(6*time.Second, nil)
	for _, a := range h.apps() {
		left := h.await(2*time.Minute, func() string {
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
	switch {
	case maps.Equal(has, want), len(has) == 0 && a.node.joined >= h.opened && !takenBack: // a new host had no files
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
	default:
		return fmt.Sprintf("%s has the files %v, want %v", a, has, want)
	}
	return ""
}

// hasRefusedText reports whether a command of an application has failed with one text after it first ran with the text that it has now.
// It looks at the runs since a time.
func (h *history) hasRefusedText(a *app, refused, present fileTree, since time.Duration) bool {
	runs := those(h.book.all(), func(r appRun) bool { return r.app == a.String() && r.at >= since })
	came := slices.IndexFunc(runs, func(r appRun) bool { return slices.Equal(r.words, present.words()) })
	return came >= 0 && slices.ContainsFunc(runs[came:], func(r appRun) bool {
		return r.result == "failed" && slices.Equal(r.words, refused.words())
	})
}

// hasRefused reports whether a command has failed with a bad word of a deploy, so that the settings promise the old files.
func (h *history) hasRefused(a *app, d *deploy) bool {
	w := d.change[d.change.bad()[0]]
	return a.notices(w) && slices.ContainsFunc(h.book.all(), func(r appRun) bool {
		return r.app == a.String() && r.result == "failed" && r.has(w) && (r.command != "restart" || a.rollback)
	})
}

// The law of secrecy: a value appears only on hosts that may read it, also as the output of a command.
func (h *history) requireDiscretion(n *node, r result) {
	for _, w := range h.wordsIn([]byte(r.stdout + r.stderr)) {
		if !n.mayRead(w.path) {
			h.breach("secrecy", "%s may not read %s, but sees %v in %v%s", n.name, w.path, w, r, r.stdout)
		}
	}
}

// requireSecrecyAtTheEnd stops all hosts, so that their logs are complete, and searches their disks.
func (h *history) requireSecrecyAtTheEnd() {
	for _, n := range h.members() {
		n.halt()
	}
	for _, n := range h.members() {
		h.search(n, func(file string, w *word) {
			if !n.mayRead(w.path) || file == n.logFile.Name() {
				h.breach("secrecy", "%s has %v of %s", file, w, w.path)
			}
		})
	}
}

// requireErased requires that an erasure in a fleet at rest succeeds, and leaves no old version of its path in any file.
func (h *history) requireErased(p string, r result) {
	if r.code != cli.ExitOK {
		h.breach("truth", "an erasure among healthy hosts has exit code %d", r.code)
	}
	for _, n := range h.members() {
		h.search(n, func(file string, w *word) {
			if w.path == p && w != h.stock[p] {
				h.breach("secrecy", "after the erasure, %s has %v", file, w)
			}
		})
	}
}

// search calls found for each word in each file of a host.
func (h *history) search(n *node, found func(file string, w *word)) {
	var buffer bytes.Buffer
	must(h.t, filepath.WalkDir(n.dir, func(file string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return nil //nolint:nilerr // a running host may just have removed it
		}
		f, err := os.Open(file)
		if err != nil {
			return nil //nolint:nilerr // the same
		}
		defer f.Close() //nolint:errcheck // only read
		buffer.Reset()
		_, err = buffer.ReadFrom(f)
		for _, w := range h.wordsIn(buffer.Bytes()) {
			found(file, w)
		}
		return err
	}))
}

func (h *history) wordsIn(text []byte) (words []*word) {
	for _, rest := range bytes.Split(text, []byte(wordMark))[1:] {
		number, err := strconv.Atoi(string(rest[:min(3, len(rest))]))
		if err == nil && len(rest) > 3 && rest[3] == '_' { // an output may be cut within a word
			words = append(words, h.words[number])
		}
	}
	return words
}
