package mirrors

import (
	"maps"
	"slices"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore/record"
	"syncagent/internal/progress"
	"syncagent/sync/mirror"
)

// A mirror that fails with a change may have failed without it, too. Then its refusal must stop nobody. Its gate therefore keeps track
// of the change with which the trouble began. It settles that each time it lets a new change through, from what the mirror's journal says
// about the one before. A status would not do: between two changes in quick succession it is never "ok".

// sinceFirstFill, as FailsAt, says that the mirror failed before its gate had let anything through.
const sinceFirstFill = "/"

// maxFailed is how far other hosts may be behind, in changes, and still learn that a mirror has failed with what they run.
const maxFailed = 16

// blame is the part of a gateMemory that says since when the mirror fails. All of it ends when the mirror works.
type blame struct {
	// The mirror has refused this version, and has not been well since. Empty: it is not known to fail.
	FailsAt      string `json:"fails_at,omitempty"`
	FailsVersion string `json:"fails_version,omitempty"`
	// Failed has the newest version of each of the last changes that have failed since.
	Failed []string `json:"failed,omitempty"`

	// Risked is the change that the gate let through last, or the stopped one that it only adds to. It becomes Harmful at the next
	// change, unless the service was down before it.
	Risked  savedChange `json:"risked,omitempty"`
	Harmful savedChange `json:"harmful,omitempty"`
}

// health is how the commands of a mirror have ended.
type health struct {
	lastTry      progress.LastTry
	triggerFails bool // in its last run
	triggerDue   bool
}

// note takes in how the mirror is, and the values that it has refused.
func (g *waveGate) note(status *apiv1.Mirror, triggers []*apiv1.Trigger, refused []mirror.Planned, try progress.LastTry) {
	h := health{try, failing(triggers), slices.ContainsFunc(triggers, (*apiv1.Trigger).GetPending)}
	g.mu.Lock()
	g.health = h
	g.mu.Unlock()
	state := mirror.State(status.GetState())
	refuses := len(refused) > 0 && state != mirror.StateHeld // a first fill that is held looks like a refusal
	switch {
	case state == mirror.StateOK && !h.triggerFails && !h.triggerDue:
		g.announce(false)
		g.memory.update(g.dir, (*gateMemory).works)
	case (refuses || h.triggerFails) && state != mirror.StateSyncing:
		g.announce(true)
	}
}

func (g *waveGate) lastHealth() health {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.health
}

// conclude notes how the last change has ended, before the gate lets another one through.
func (g *gateMemory) conclude(h health) {
	switch {
	case h.lastTry.Result == progress.ResultOpen: // no verdict yet: a trigger's last failure may be about earlier files
	case h.triggerFails, h.lastTry.Result == progress.ResultRefused:
		g.fails()
	case h.lastTry.Result == progress.ResultPassed && !h.triggerDue:
		g.works()
	}
}

// risk keeps track of the change that may have taken the service down. Other hosts can miss a short trial, and at the next one the
// mirror only finds that its service is down already. WasDown: it was so before the last change.
func (g *gateMemory) risk(newest []mirror.Planned, all map[string]record.Version, wasDown bool) {
	if !wasDown && !g.Harmful.stands(all) {
		g.Harmful = g.Risked
	}
	g.Risked = savedChangeOf(newest)
	if g.Stopped && g.Suspect.stands(all) {
		g.Risked = g.Suspect
	}
}

// works notes that all commands of the mirror have succeeded with its files.
func (g *gateMemory) works() (changed bool) {
	changed = g.FailsAt != "" || g.Risked != nil || g.Harmful != nil
	g.blame = blame{}
	return changed
}

// healthyWith notes that the mirror runs a version healthy, and reports whether that ends an earlier failure.
func (b *blame) healthyWith(v record.Version) bool {
	since, _, _ := record.ParseVersion(b.FailsVersion) // empty is none
	if b.FailsAt == "" || v.Compare(since) < 0 {
		return false
	}
	b.FailsAt, b.FailsVersion, b.Failed = "", "", nil
	return true
}

// fails notes that the mirror fails with the files that it has, and since when if that is not known yet.
func (g *gateMemory) fails() {
	path, newest := sinceFirstFill, record.Version{HLC: 1}
	for p := range g.Taken {
		if v := g.version(p); v.Compare(newest) > 0 {
			path, newest = p, v
		}
	}
	g.Failed = append(g.Failed[max(0, len(g.Failed)+1-maxFailed):], newest.String())
	if g.FailsAt == "" {
		g.FailsAt, g.FailsVersion = path, newest.String()
	}
}

// excuses reports whether the refusal of a version says nothing about the change, because the mirror fails without that change, too. If
// its service works with the old files, only the very state that the asking host runs shows that: the mirror may have missed a repair.
func (g *gateMemory) excuses(refused record.Version, change []mirror.Planned, try progress.LastTry, deleted bool) bool {
	works := try == progress.LastTry{Result: progress.ResultRefused, Grounds: progress.FailureCommand} && g.FailsAt != sinceFirstFill
	return g.failedBefore(refused, change, deleted) && (!works || slices.Contains(g.Failed, g.newestBefore(change).String()))
}

// newestBefore returns the newest version that a host runs if this change waits there.
func (g *gateMemory) newestBefore(change []mirror.Planned) record.Version {
	runs := make(map[string]record.Version, len(g.Taken))
	for path := range g.Taken {
		runs[path] = g.version(path)
	}
	for _, p := range change {
		runs[p.Path] = p.Had
	}
	return slices.MaxFunc(slices.Collect(maps.Values(runs)), record.Version.Compare)
}

// failedBefore reports whether the mirror has been failing since a version that the asking host runs, or has replaced. Deleted
// says that the store has no value at FailsAt any more.
func (b *blame) failedBefore(refused record.Version, change []mirror.Planned, deleted bool) bool {
	since, _, err := record.ParseVersion(b.FailsVersion)
	if err != nil || since.HLC >= refused.HLC {
		return false
	}
	ranLater := func(p mirror.Planned) bool { return p.Had.Compare(since) >= 0 }
	i := slices.IndexFunc(change, func(p mirror.Planned) bool { return p.Path == b.FailsAt })
	switch {
	case b.FailsAt == sinceFirstFill:
		return true
	case i >= 0:
		return ranLater(change[i])
	case deleted: // the asking host may never have had that file
		return slices.ContainsFunc(change, ranLater)
	}
	return len(change) < wavesPaths // else the path may wait there, too
}
