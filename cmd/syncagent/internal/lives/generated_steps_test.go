package lives

import (
	"slices"
	"strings"
)

// The law of pace, for the steps of a rollout.

// requireStepSizes requires that the steps which a rollout has printed are those that were typed. A canary that it adds must be needed.
func (h *history) requireStepSizes(d *deploy, calm bool) {
	hostsWith := func(is func(*app) bool) int {
		return len(those(h.members(), func(n *node) bool { return n.mayRead(d.prefix) && slices.ContainsFunc(n.apps, is) }))
	}
	most := hostsWith(func(a *app) bool { return slices.ContainsFunc(d.change.paths(), a.uses) })
	least := hostsWith(func(a *app) bool { return a.isChangedBy(d) && a.node.joined < d.began })
	h.requireAllSteps(d)
	total := 0
	for i, m := range d.moves {
		h.seen.add("judged", "steps of rollouts")
		before := total
		total += len(m.hosts)
		isOther := func(name string) bool {
			return name != m.step && !strings.HasPrefix(name, strings.TrimSuffix(m.step, "*"))
		}
		switch {
		case m.step == "" && (len(m.hosts) != 1 || i == 0):
			h.breach("pace", "the rollout adds %v as a canary, as its move %d", m.hosts, i+1)
		case m.step == "" && calm && !h.needsCanary(d, i):
			h.breach("pace", "the rollout adds the canary %v, although a host of its role has passed the change", m.hosts)
		case m.step == "":
		case isName(m.step) && slices.ContainsFunc(m.hosts, isOther):
			h.breach("pace", "the step %s has the hosts %v", m.step, m.hosts)
		case isName(m.step):
		case total > max(before, sizeOf(m.step, most)):
			h.breach("pace", "after the step %s, %d of at most %d hosts have the change", m.step, total, most)
		case calm && total < sizeOf(m.step, least):
			h.breach("pace", "after the step %s, only %d of at least %d hosts have the change", m.step, total, least)
		}
	}
}

// requireAllSteps requires that a rollout takes the steps that were typed, in their order, and ends with all hosts.
func (h *history) requireAllSteps(d *deploy) {
	typed := slices.Compact(strings.Split(d.steps+",all", ","))
	var taken []string
	for _, m := range those(d.moves, func(m move) bool { return m.step != "" }) {
		taken = append(taken, m.step)
	}
	if !d.stored {
		typed = typed[:min(len(typed), len(taken))]
	}
	if !d.interrupted && len(taken) > 0 && !slices.Equal(taken, typed) {
		h.breach("pace", "the rollout has taken the steps %v, want %v", taken, typed)
	}
}

// needsCanary reports whether the host of a move has an application for which no earlier host has tested a rollout.
func (h *history) needsCanary(d *deploy, move int) bool {
	return slices.ContainsFunc(h.apps(), func(a *app) bool {
		hasTested := func(other *app) bool { return d.moveOf(other.node) < move && other.isChangedBy(d) }
		concerned := d.moveOf(a.node) == move && a.hasCommands() && slices.ContainsFunc(d.change.paths(), a.uses)
		return concerned && (h.isLikeNoOther(a) || a.hasOwnFiles() || !slices.ContainsFunc(h.peersOf(a), hasTested))
	})
}

// requireSteps requires that a host begins a rollout only in its step, when those before have been well for the hold, also by the probe
// of the rollout. A later step gives a file to two hosts of a role only after one of that role has run the change.
func (h *history) requireSteps(d *deploy, turns []turn) {
	end := turn{began: d.ended}
	for _, t := range turns {
		move := d.moveOf(t.node)
		if !d.stored && !d.hasStepped(t.node) {
			h.breach("pace", "%s has run a rollout that never reached its host", t.app)
		}
		earlier := those(turns, func(other turn) bool { return d.moveOf(other.node) < move })
		h.requireHold(d, earlier, t, t.String()+" began")
		together := those(turns, func(other turn) bool {
			return other.program == t.program && d.moveOf(other.node) == move && other.node != t.node && sharesNewWord(d, other.app, t.app)
		})
		tested := slices.ContainsFunc(earlier, func(other turn) bool { return other.program == t.program })
		switch {
		case move == 0 || move == len(d.moves) || len(together) == 0 || tested:
		case h.isLikeNoOther(t.app):
			h.excuse(otherProgram)
		default:
			h.breach("pace", "%s and %s got a change in one step, and no host of their role had run it", t.app, together[0].app)
		}
	}
	if d.stored && !d.interrupted {
		h.requireHold(d, those(turns, func(t turn) bool { return d.hasStepped(t.node) }), end, "the rollout ended")
	}
}

// sharesNewWord reports whether a deploy gives the same word to two applications.
func sharesNewWord(d *deploy, one, other *app) bool {
	after := d.after()
	return slices.ContainsFunc(d.change.paths(), func(p string) bool {
		return after[p] != nil && one.showsWord(after, after[p]) && other.showsWord(after, after[p])
	})
}

// requireHold requires that the hosts of the earlier steps of a rollout had been well for its hold when a turn began.
func (h *history) requireHold(d *deploy, earlier []turn, next turn, what string) {
	earlier = those(earlier, func(t turn) bool {
		isSpared := t.passed < next.began && next.began < t.healthy()+d.hold+reaction && h.keptTextAsCanary(d, t.node) &&
			!isOnlyCanary(d, earlier, t, next)
		if isSpared {
			h.excuse(sameTextCanary)
		}
		return !isSpared
	})
	for _, t := range earlier {
		well := t.passed
		if t.probe {
			well = t.healthy()
		}
		h.seen.add("judged", "holds of rollouts")
		switch {
		case well+d.hold <= next.began+jitter:
		case h.troubled(t.node, d.began, next.began, troubleKind.silences) && !h.lacksCanary(d, earlier, next):
			h.excuse(silentInSteps)
		default:
			h.breach("pace", "%s at %v, before %s had been well for the hold of %v", what, next.began, t.app, d.hold)
		}
	}
	if d.probe == nil || len(earlier) == 0 {
		return
	}
	probes := those(d.probe.runs, func(r appRun) bool { return r.at > earlier[0].began && r.at < next.began })
	passedFor := func(i int) bool { // the probe has passed from this run on, for the hold
		rest := those(probes[i:], func(r appRun) bool { return r.at <= probes[i].at+d.hold })
		return probes[i].at+d.hold <= next.began+jitter && !slices.ContainsFunc(rest, func(r appRun) bool { return !r.passed() })
	}
	since := those(earlier, func(t turn) bool {
		return t.passed < next.began && !h.troubled(t.node, d.began, next.began, anyTrouble)
	})
	for i, r := range probes {
		if passedFor(i) && !slices.ContainsFunc(since, func(t turn) bool { return t.passed > r.at }) {
			h.seen.add("judged", "probes of rollouts")
			return
		}
	}
	h.breach("pace", "%s at %v, before the probe of the rollout had passed for its hold", what, next.began)
}

// keptTextAsCanary reports whether a rollout has added a host as a canary, and has left the text of one of its templates as it was.
func (h *history) keptTextAsCanary(d *deploy, n *node) bool {
	keepsText := func(a *app) bool {
		return a.isTemplate() && slices.ContainsFunc(d.change.paths(), a.uses) && !a.isChangedBy(d)
	}
	return d.hasStepped(n) && d.moves[d.moveOf(n)].step == "" && slices.ContainsFunc(n.apps, keepsText)
}

// isOnlyCanary reports whether a turn is the only one of the earlier ones that has tested the files of the next turn for its role.
func isOnlyCanary(d *deploy, earlier []turn, t, next turn) bool {
	tests := func(other turn) bool { return other.program == next.program && sharesNewWord(d, other.app, next.app) }
	return next.app != nil && tests(t) && len(those(earlier, tests)) == 1
}

// lacksCanary reports whether hosts of a role have begun a rollout before a turn of that role, and none of them has passed.
func (h *history) lacksCanary(d *deploy, earlier []turn, next turn) bool {
	if next.app == nil || !d.hasStepped(next.node) {
		return false
	}
	canaries := those(earlier, func(t turn) bool { return t.program == next.program && sharesNewWord(d, t.app, next.app) })
	return len(canaries) > 0 && !h.isLikeNoOther(next.app) && !slices.ContainsFunc(canaries, func(t turn) bool { return t.passed < next.began })
}
