package lives

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
)

// The law of pace: a change reaches hosts in the steps that the operator has set, after each hold, and without needless waiting.
// It needs no bad value, so most deploys test it. The times of a deploy are judged only if it began in a fleet at rest, because
// otherwise the log does not tell which change a command is for.

const (
	lostAfter  = 5 * time.Minute  // waves wait so long for a host that has fallen silent
	unclearFor = 20 * time.Second // and so long for one that fails with its old files too
	wayBack    = 10 * time.Second // a failed rollout waits so long for its hosts
	comingUp   = 30 * time.Second // the probe of a rollout cannot fail a step for so long, unless the hold is short
	reaction   = 3 * time.Second  // for a host to notice that its turn has come, and to take its lock
	jitter     = 10 * time.Millisecond
)

// turn is the time in which an application tested the files of a deploy.
type turn struct {
	*app
	began    time.Duration // its first command
	passed   time.Duration // when its last command first succeeded; forever: it has not, or the files harm it
	restarts int
}

func (t turn) healthy() time.Duration { return t.passed + t.hold }

// isChangedBy reports whether a deploy gives an application other files.
func (a *app) isChangedBy(d *deploy) bool {
	return !slices.Equal(a.wants(d.after()).words(), a.wants(d.before).words())
}

// hadFilesBefore reports whether an application had got its first files when a deploy began. Those take no turn.
func (h *history) hadFilesBefore(a *app, d *deploy) bool {
	return a.node.joined < h.opened || slices.ContainsFunc(h.book.all(), func(r appRun) bool { return r.app == a && r.at < d.began })
}

// testsBesideEdit reports whether a run has all that a deploy writes for its application, while a local edit may alter other files.
func (h *history) testsBesideEdit(r appRun, d *deploy) bool {
	written := those(d.change.paths(), r.app.uses)
	isMissing := func(path string) bool { return d.change[path] == nil || !r.has(d.change[path]) }
	return h.wasEdited(r.app, d.began, r.at) && len(written) > 0 && !slices.ContainsFunc(written, isMissing)
}

// turnsOf returns the turns of a deploy that began before a time, in their order.
func (h *history) turnsOf(d *deploy, until time.Duration) (turns []turn) {
	runs := those(h.book.since(d.began), func(r appRun) bool { return r.at < until })
	for _, a := range those(h.apps(), func(a *app) bool { return a.isChangedBy(d) && h.hadFilesBefore(a, d) }) {
		text := a.wants(d.after()).words()
		own := those(runs, func(r appRun) bool { return r.app == a && (slices.Equal(r.words, text) || h.testsBesideEdit(r, d)) })
		if len(own) == 0 {
			continue
		}
		t := turn{app: a, began: own[0].at, passed: forever}
		t.restarts = len(those(own, func(r appRun) bool { return r.command == restartCommand }))
		last := slices.IndexFunc(own, func(r appRun) bool { return r.command == a.lastCommand() && r.passed() })
		if last >= 0 && !a.suffersFrom(d.after()) {
			t.passed = own[last].ended
		}
		turns = append(turns, t)
	}
	slices.SortStableFunc(turns, func(a, b turn) int { return cmp.Compare(a.began, b.began) })
	return turns
}

// requirePace judges the deploys since its last call.
func (h *history) requirePace() {
	for i := h.paceJudged; i < len(h.deploys); i++ {
		d, until := h.deploys[i], h.book.now()
		if i+1 < len(h.deploys) {
			until = h.deploys[i+1].began
		}
		calm := d.fromRest && len(h.troublesWithin(h.opened, until, anyTrouble)) == 0
		if d.isRollout() {
			h.requireStepSizes(d, calm)
		}
		if !d.fromRest || d.way == "put --ttl" {
			h.seen.add("no law applies", "the times of a deploy that overlaps another, or has a TTL")
			continue
		}
		turns := h.turnsOf(d, until)
		if d.isRollout() {
			h.requireSteps(d, turns)
		} else {
			h.requireWaves(d, turns, calm)
		}
		if calm && !d.isRollout() {
			h.requireStop(d, turns, until)
			h.requireWholeWrite(d, turns, until)
		}
		if calm {
			h.requireOneRestart(d, turns, until)
		}
		h.requireNoIdling(d, turns, until)
	}
	h.paceJudged = len(h.deploys)
}

// sizeOf returns how many of n hosts a numbered step stands for.
func sizeOf(step string, n int) int {
	digits, isShare := strings.CutSuffix(step, "%")
	number, err := strconv.Atoi(digits)
	switch {
	case err != nil: // all
		return n
	case isShare:
		return (n*number + 99) / 100
	}
	return min(number, n)
}

// roomIn returns how many of n hosts may have a change in some waves, once so many have been healthy with it for the hold.
func roomIn(waves string, healthy, n int) int {
	for step := range strings.SplitSeq(waves, ",") {
		if strings.HasPrefix(step, "+") {
			return healthy + sizeOf(step[1:], n)
		}
		if healthy < sizeOf(step, n) {
			return sizeOf(step, n)
		}
	}
	return n
}

// requireWaves requires that the hosts of each program take a write when their waves have room for them. In a calm fleet, that is also
// the time by which they must have begun.
func (h *history) requireWaves(d *deploy, turns []turn, calm bool) {
	for i, t := range turns {
		isPeer := func(other turn) bool { return other.program == t.program }
		before, n := those(turns[:i], isPeer), 1+len(h.peersOf(t.app))
		if t.waves == "" || len(before) == 0 {
			continue
		}
		opens := t.roomAt(d, before, n)
		absent := len(those(h.peersOf(t.app), func(a *app) bool {
			return a.node.joined >= d.began || !a.isChangedBy(d) || h.troubled(a.node, d.began, before[0].began, troubleKind.silences)
		}))
		h.seen.add("judged", "turns in waves")
		switch {
		case t.began+jitter < opens && t.lock && t.check && h.haveAllFailedTheirCheck(d, before, t.began):
			h.excuse(ownCheck)
		case t.began+jitter < opens && t.lock && t.check && t.began+jitter >= t.roomAt(d, h.withoutFailedChecks(d, before, t.began), n):
			h.excuse(ownCheck) // it takes the place of that host in a wave of several
		case t.began+jitter < opens && t.began+jitter >= t.roomAt(d, before, n-absent):
			h.excuse(shareOfPresent)
		case t.began+jitter < opens && h.followsUnclearFailure(d, before, t, n):
			h.excuse(canaryUnclear)
		case t.began+jitter < opens && h.mayBeReplaced(d, before, t):
			h.seen.add("no law applies", "the size of a wave after a host has been lost or has returned")
		case t.began+jitter < opens:
			h.breach("pace", "%s began at %v as host %d of the waves %s, before enough hosts had passed their hold", t.app, t.began, len(before)+1, t.waves)
		case !calm || !h.hasWavesToItself(d, t.app) || t.began <= max(opens, before[0].began)+h.timeToNotice(d):
		case slices.ContainsFunc(d.change.paths(), func(p string) bool { return t.follows(d.before, p) && !t.follows(d.after(), p) }):
			h.excuse(noLongerRead)
		default:
			h.breach("pace", "the waves %s had room for %s at %v, but it began at %v", t.waves, t.app, opens, t.began)
		}
	}
}

// timeToNotice returns how long a host may take to notice its turn. It asks less often the longer it has waited.
func (h *history) timeToNotice(d *deploy) time.Duration {
	return reaction + min((d.delay()+h.slowStarts())/4, 5*time.Second)
}

// roomAt returns when waves of n hosts have room for a turn, given those before it.
func (t turn) roomAt(d *deploy, before []turn, n int) time.Duration {
	opens := forever
	for _, at := range append([]time.Duration{d.began}, healthyTimes(before)...) {
		healthy := len(those(before, func(other turn) bool { return other.healthy() <= at }))
		if roomIn(t.waves, healthy, n) > len(before) {
			opens = min(opens, at)
		}
	}
	return opens
}

// followsUnclearFailure reports whether a turn is the one extra try after a first wave whose hosts have all failed with their old files
// too. The program runs on n hosts.
func (h *history) followsUnclearFailure(d *deploy, before []turn, t turn, n int) bool {
	isUnclear := func(other turn) bool { return h.failedWithoutChange(other, t.began) }
	return len(before) <= roomIn(t.waves, 0, n) && d.began+unclearFor <= t.began+jitter && len(those(before, isUnclear)) == len(before)
}

// failedWithoutChange reports whether a restart or probe has failed with other files than those of a turn, from then until a time.
func (h *history) failedWithoutChange(t turn, until time.Duration) bool {
	runs := those(h.book.since(t.began), func(r appRun) bool { return r.app == t.app && r.at < until })
	return slices.ContainsFunc(runs, func(r appRun) bool {
		return r.failed() && r.command != checkCommand && !slices.Equal(r.words, runs[0].words)
	})
}

// refusedAt returns when an application had clearly refused the files of its turn, by the runs until a time; forever: it had not.
func (h *history) refusedAt(d *deploy, t turn, until time.Duration) time.Duration {
	runs := those(h.book.since(t.began), func(r appRun) bool { return r.app == t.app && r.at < until })
	first := slices.IndexFunc(runs, appRun.failed)
	switch {
	case first < 0 || !t.suffersFrom(d.after()) || h.failedWithoutChange(t, until):
		return forever
	case runs[first].command != checkCommand && (t.rollback || t.probe): // the old files show whose fault it was
		return runs[len(runs)-1].ended
	}
	return runs[first].ended
}

// requireStop requires that no host begins a write that another host of its program has refused, however many have passed it.
func (h *history) requireStop(d *deploy, turns []turn, until time.Duration) {
	for _, refuser := range those(turns, func(t turn) bool { return t.waves != "" && h.refusedAt(d, t, until) < forever }) {
		h.seen.add("judged", "refusals in waves")
		at := h.refusedAt(d, refuser, until)
		for _, t := range those(turns, func(t turn) bool { return t.program == refuser.program && t.began > at+reaction }) {
			if !t.lock || !h.haveAllFailedTheirCheck(d, []turn{refuser}, t.began) {
				h.breach("pace", "%s began at %v, although %s had refused the write at %v", t.app, t.began, refuser.app, at)
			}
			h.excuse(ownCheck)
		}
	}
}

// requireWholeWrite requires that the mirrors with waves of one host take a write together, or not at all.
func (h *history) requireWholeWrite(d *deploy, turns []turn, until time.Duration) {
	inWaves := func(a *app) bool { return a.waves != "" && a.hasCommands() && !a.lock && a.isChangedBy(d) }
	isOvertaken := slices.ContainsFunc(h.deploys, func(next *deploy) bool { return next.began == until && !next.fromRest })
	for _, t := range those(turns, func(t turn) bool { return inWaves(t.app) && t.began+2*reaction < until }) {
		stopsMidway := func(o turn) bool {
			return o.began < t.began+reaction && o.suffersFrom(d.after()) && o.began > t.began-reaction/2
		}
		if slices.ContainsFunc(turns, stopsMidway) {
			h.seen.add("no law applies", "the rest of a write that a host refuses in the same wave")
			continue
		}
		for _, other := range those(t.node.apps, func(a *app) bool { return a != t.app && inWaves(a) }) {
			h.seen.add("judged", "writes for two mirrors of a host")
			hasBegun := slices.ContainsFunc(turns, func(o turn) bool { return o.app == other })
			isCanary := !slices.ContainsFunc(turns, func(o turn) bool { return o.program == t.program && o.began < t.began })
			switch {
			case hasBegun || h.refusedAt(d, t, until) < forever || h.failedWithoutChange(t, until):
			case isCanary && isOvertaken && !h.isHarmful(d.after()):
				h.seen.add("no law applies", "the rest of a good write on a canary, if the next write comes before its turn")
			default:
				h.breach("pace", "%s has taken its part of a write at %v, and %s has not", t.app, t.began, other)
			}
		}
	}
}

func healthyTimes(turns []turn) (times []time.Duration) {
	for _, t := range turns {
		times = append(times, t.healthy())
	}
	return times
}

// haveAllFailedTheirCheck reports whether some turns have come no further than to a failed check by a time, unless they have passed.
func (h *history) haveAllFailedTheirCheck(d *deploy, turns []turn, until time.Duration) bool {
	runs := those(h.book.since(d.began), func(r appRun) bool { return r.at < until })
	open := those(turns, func(t turn) bool { return t.healthy() > until })
	return !slices.ContainsFunc(open, func(t turn) bool { return !lastRun(runs, t.app, checkCommand).failed() })
}

// withoutFailedChecks leaves out the turns whose last check before a time has failed, and that have started no restart.
func (h *history) withoutFailedChecks(d *deploy, turns []turn, until time.Duration) []turn {
	runs := those(h.book.since(d.began), func(r appRun) bool { return r.at < until })
	return those(turns, func(t turn) bool {
		restart := lastRun(runs, t.app, restartCommand)
		return !lastRun(runs, t.app, checkCommand).failed() || (restart.command != "" && restart.at >= t.began)
	})
}

// mayBeReplaced reports whether a trouble before a turn may have taken it or an earlier one out of the count. The law of spread judges how
// far a bad change gets then.
func (h *history) mayBeReplaced(d *deploy, before []turn, t turn) bool {
	failed := func(other turn) bool { return h.troubled(other.node, d.began, t.began, appsDead.is) }
	if slices.ContainsFunc(before, failed) {
		return true
	}
	isLong := func(k troubleKind) bool { return k == hostOff || k == networkCut }
	lost := t.began-d.began >= lostAfter || len(before) > 1
	return lost && len(h.troublesWithin(d.began, t.began, isLong)) > 0
}

// hasWavesToItself reports whether only the waves of its own program decide when an application takes a deploy, and all its hosts
// count for each other.
func (h *history) hasWavesToItself(d *deploy, a *app) bool {
	isInTheWay := func(other *app) bool {
		if other.program == a.program {
			return !other.isChangedBy(d) || len(those(d.change.paths(), other.uses)) != len(those(d.change.paths(), a.uses))
		}
		sharesSteps := other.waves == a.waves && slices.ContainsFunc(those(d.change.paths(), a.uses), other.uses)
		return slices.ContainsFunc(d.change.paths(), other.uses) && (other.role == a.role || sharesSteps || h.isHarmful(d.after()))
	}
	return !a.lock && !h.isLikeNoOther(a) && !slices.ContainsFunc(h.apps(), isInTheWay)
}

// requireOneRestart requires that a good change restarts each application once, and only if it is concerned.
func (h *history) requireOneRestart(d *deploy, turns []turn, until time.Duration) {
	if !d.stored || h.isHarmful(d.after()) || d.hasDependentParts() { // the law of restarts bounds these
		return
	}
	for _, r := range those(h.book.since(d.began), func(r appRun) bool { return r.command == restartCommand && r.at < until }) {
		i := slices.IndexFunc(turns, func(t turn) bool { return t.app == r.app })
		h.seen.add("judged", "restarts of good changes in a calm fleet")
		switch {
		case h.wasDisturbed(d.began, until):
			h.excuse(sharedRestart)
		case i < 0 || !slices.Equal(r.words, r.app.wants(d.after()).words()):
			h.breach("pace", "%v is for files that the deploy has not asked for: %v", r, r.words)
		case turns[i].restarts > 1:
			h.breach("pace", "one good change has restarted %s %d times", r.app, turns[i].restarts)
		}
	}
}

// requireNoIdling requires that some command runs at nearly all times of a deploy, apart from holds. A host that was off before it began
// changes nothing about that, unless it has a lock.
func (h *history) requireNoIdling(d *deploy, turns []turn, until time.Duration) {
	concerned := those(h.apps(), func(a *app) bool { return slices.ContainsFunc(d.change.paths(), a.uses) })
	troubles := h.troublesWithin(h.opened, until, anyTrouble)
	wasOffAllAlong := func(t *trouble) bool { return t.kind == hostOff && t.from < d.began && t.until >= min(until, d.ended) }
	hasLock := slices.ContainsFunc(concerned, func(a *app) bool { return a.lock })
	undisturbed := len(troubles) == 0 || (d.isRollout() && !hasLock && len(those(troubles, wasOffAllAlong)) == len(troubles))
	unseen := slices.ContainsFunc(concerned, func(a *app) bool { return !a.hasCommands() && a.waves != "" })
	if !undisturbed || d.interrupted || unseen || len(turns) == 0 {
		h.seen.add("no law applies", "the idle time of a deploy with troubles, an interruption, or hosts without commands")
		return
	}
	end, allowed := turns[len(turns)-1].began, time.Duration(0)
	if d.waits {
		end = d.ended
	}
	for _, a := range concerned {
		allowed = max(allowed, a.hold)
	}
	if d.isRollout() {
		idle := those(d.moves, func(m move) bool {
			return !slices.ContainsFunc(turns, func(t turn) bool { return slices.Contains(m.hosts, t.node.name) })
		})
		allowed += time.Duration(1+len(idle)) * (d.hold + 2*time.Second)
	}
	allowed += h.timeToNotice(d)
	if slices.ContainsFunc(turns, func(t turn) bool { return h.failedWithoutChange(t, until) }) {
		allowed += unclearFor
	}
	h.seen.add("judged", "idle times of deploys")
	busy, verdict := d.began, forever
	for _, r := range append(those(h.book.since(d.began), func(r appRun) bool { return r.at <= end }), appRun{at: end, ended: end}) {
		switch idle := r.at - busy; {
		case idle <= allowed+d.patienceWithProbe(busy, r.at):
		case r.app == nil && idle <= allowed+wayBack && d.isRollout() && d.result.code != cli.ExitOK && d.onlyAdds():
			h.excuse(unseenWayBack)
		default:
			h.breach("pace", "no command ran from %v to %v, which is longer than %v", busy, r.at, allowed)
		}
		busy = max(busy, r.ended)
		if r.failed() && r.command != probeCommand && !r.app.lock {
			verdict = min(verdict, r.ended)
		}
	}
	if d.waits && d.result.code != cli.ExitOK && !hasLock && d.ended > verdict+2*allowed+hearing+d.delay() {
		h.breach("pace", "a command failed at %v, but the deploy ended only at %v", verdict, d.ended)
	}
}

// patienceWithProbe returns how much longer than its hold a step may last, if the probe of its rollout fails between two times.
// The application has three holds to come up, and at most comingUp.
func (d *deploy) patienceWithProbe(from, until time.Duration) time.Duration {
	if d.probe == nil || !slices.ContainsFunc(d.probe.runs, func(r appRun) bool { return r.failed() && from <= r.at && r.at <= until }) {
		return 0
	}
	return max(0, min(3*d.hold, comingUp)-d.hold)
}

// onlyAdds reports whether no path of a deploy had a value before.
func (d *deploy) onlyAdds() bool {
	return !slices.ContainsFunc(d.change.paths(), func(p string) bool { return d.before[p] != nil })
}

// requireOthersGoOn requires that a good write reaches the other hosts while one is away or dead. Waves wait for that one only if it may have
// the change. A lock waits without end, and with it the rest of a write.
func (h *history) requireOthersGoOn(d *deploy, away *trouble) {
	hasLock := slices.ContainsFunc(h.apps(), func(a *app) bool { return a.lock && slices.ContainsFunc(d.change.paths(), a.uses) })
	blamesChange := func(a *app) bool { return slices.ContainsFunc(d.change.paths(), a.uses) && !a.rollback && !a.probe }
	isSkipped := away.kind.silences() || (away.kind == appsDead && !slices.ContainsFunc(away.nodes[0].apps, blamesChange))
	if hasLock || !d.stored || h.isHarmful(h.stock) || d.way == "put --ttl" || !isSkipped {
		h.pass(2*hearing, nil)
		return
	}
	limit := 50 * time.Second
	if away.kind == appsDead {
		limit += 2 * unclearFor
	}
	if away.from > d.began {
		limit += lostAfter
	}
	left := h.await(limit, func() string {
		runs := h.book.all()
		for _, a := range those(h.apps(), func(a *app) bool { return !slices.Contains(away.nodes, a.node) }) {
			if lack := a.lacks(h.stock, runs); lack != "" {
				return lack
			}
		}
		return ""
	})
	h.seen.add("judged", "writes without a host")
	if left != "" {
		h.breach("pace", "one host is away, and after %v %s", limit, left)
	}
}
