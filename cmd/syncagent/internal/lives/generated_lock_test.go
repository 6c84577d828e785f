package lives

import (
	"slices"
	"time"
)

// lockedApp is what the logbook says about an application under a restart lock, up to some run.
type lockedApp struct {
	*app
	restart appRun // its last one
	down    bool   // from a restart until its probe passes, or without a probe until a restart succeeds
	onTrial bool   // its last restart may still be rolled back or repeated, and no other host has restarted since
	forced  bool   // its last restart was the first one after a confirmation
	checked bool   // its last check has passed, and no host has restarted since but for its own other applications
}

// The law of the lock: no host restarts while another one is down from its restart, and each restart follows a check that has passed
// while the host held the lock.
func (h *history) requireLock() {
	var all []*lockedApp
	for _, a := range those(h.apps(), func(a *app) bool { return a.lock }) {
		all = append(all, &lockedApp{app: a})
	}
	runs := h.book.all()
	for i, r := range runs {
		at := slices.IndexFunc(all, func(a *lockedApp) bool { return a.String() == r.app })
		if at < 0 {
			continue
		}
		a := all[at]
		switch r.command {
		case "check":
			a.checked = r.passed()
		case "probe":
			a.down = a.down && !r.passed()
			a.onTrial = a.onTrial || r.result == "failed"
		case "restart":
			rivals := those(all, func(other *lockedApp) bool { return other.role == a.role && other.node != a.node })
			if i >= h.lockJudged {
				h.judgeRestart(a, r, rivals)
			}
			isFirst := a.restart.command == "" // the first files in an empty directory are not probed
			a.forced = h.wasForced(a.app, a.restart.at, r.at)
			a.restart, a.checked, a.onTrial = r, false, !r.passed()
			a.down = !r.passed() || (a.probe && !isFirst)
			for _, other := range rivals {
				other.checked, other.onTrial = false, false
			}
		}
	}
	h.lockJudged = len(runs)
}

func (h *history) judgeRestart(a *lockedApp, r appRun, rivals []*lockedApp) {
	h.seen.add("judged", "restarts under a lock")
	down := those(rivals, func(other *lockedApp) bool { return other.down })
	checked := !a.check || a.checked || a.onTrial || a.down
	switch {
	case len(down) == 0 && checked:
	case h.wasForced(a.app, a.restart.at, r.at):
		h.excuse(lockConfirmed)
	case len(down) > 0 && down[0].forced:
		h.excuse(lockConfirmed)
	case len(down) > 0:
		h.breach("the lock", "%v came while %s was down from its restart at %v", r, down[0].app, down[0].restart.at)
	case h.lostLease(a.app, a.restart.at, r.at):
		h.excuse(expirySkipsCheck)
	default:
		h.breach("the lock", "%v follows no check that has passed under the lock", r)
	}
}

func (h *history) wasForced(a *app, from, until time.Duration) bool {
	return slices.ContainsFunc(h.forced, func(f forcing) bool { return f.app == a && from <= f.at && f.at <= until+tick })
}

// lostLease reports whether a value of a mirror has expired within a span of time.
func (h *history) lostLease(a *app, from, until time.Duration) bool {
	return !a.isTemplate() && slices.ContainsFunc(h.words, func(w *word) bool {
		return w.expires > 0 && a.uses(w.path) && from <= w.expires+tick && w.expires <= until+tick
	})
}
