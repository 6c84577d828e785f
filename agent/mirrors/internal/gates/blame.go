package gates

import (
	"maps"
	"slices"

	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// A mirror that fails with a change may have failed without it, too. Then its refusal must stop nobody. The journal says whether and how
// a change has failed. It does not say with which versions of the store the trouble began: it forgets a verdict when the next change is
// tried. So the gate notes these versions each time it lets a change through.

// sinceFirstFill, as FailsAt, says that the mirror failed before its gate had let anything through.
const sinceFirstFill = "/"

// maxFailed is how far other hosts may be behind, in changes, and still learn that a mirror has failed with what they run.
const maxFailed = 16

// blame is the part of a gateMemory that says since when the mirror fails. All of it ends when the mirror works. Its lists and maps are
// replaced, never changed.
type blame struct {
	// The mirror has refused this version, and has not worked since. Empty: it is not known to fail.
	FailsAt      string `json:"fails_at,omitempty"`
	FailsVersion string `json:"fails_version,omitempty"`
	// Failed has the newest version of each of the last changes that have failed since.
	Failed []string `json:"failed,omitempty"`

	// Risked is the change that the gate let through last, or the stopped one that it only adds to. It becomes Harmful at the next
	// change, unless the service was down before it.
	Risked  savedChange `json:"risked,omitempty"`
	Harmful savedChange `json:"harmful,omitempty"`
}

// inherit takes refused values for the change that the gate let through last, if nothing of that is among them. They were set aside
// behind it, and have taken its place without a turn: it has passed or is gone, so the mirror does not fail because of it.
func (g *gateMemory) inherit(refused []mirror.Planned) (changed bool) {
	if len(g.Tried) == 0 || slices.ContainsFunc(refused, func(p mirror.Planned) bool { return g.Tried[p.Path] != "" }) {
		return false
	}
	g.Tried = savedChangeOf(state.Remembered(refused))
	g.blame = blame{Risked: g.Tried}
	return true
}

// conclude takes in the verdict on the last change, before the gate lets another one through.
func (g *gateMemory) conclude(last progress.Verdict, isDeleted func(path string) bool) {
	switch {
	case last.Result == progress.ResultRefused:
		p := g.Tried.newest()
		if p.Path == "" {
			p = progress.PathVersion{Path: sinceFirstFill, Version: record.Version{HLC: 1}}
		}
		g.Failed = slices.Concat(g.Failed[max(0, len(g.Failed)+1-maxFailed):], []string{p.Version.String()})
		if g.FailsAt == "" || g.FailsAt != p.Path && isDeleted(g.FailsAt) { // other hosts may never have had that file
			g.FailsAt, g.FailsVersion = p.Path, p.Version.String()
		}
	case last.Result.Ended():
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

// excuses reports whether the refusal of a version says nothing about the change, because the mirror fails without that change, too. If
// its service works with the old files, only the very state that the asking host runs shows that: the mirror may have missed a repair.
func (g *gateState) excuses(refused record.Version, v progress.Verdict, change []mirror.Planned, deleted bool) bool {
	if !g.failedBefore(refused, change, deleted) {
		return false
	}
	rolledBack := v.Change == 0 && v.Failure == progress.FailureCommand
	if !rolledBack || g.FailsAt == sinceFirstFill {
		return true
	}
	runs := savedChange{}
	maps.Copy(runs, g.Tried)
	for _, p := range change {
		runs[p.Path] = p.Had.String()
	}
	return slices.Contains(g.Failed, runs.newest().Version.String())
}

// failsSinceOneOf reports whether the mirror began to fail with one of some writes. If the asking host has skipped that write, the mirror
// was not failing before, even if FailsAt is a path that only this host has.
func (b *blame) failsSinceOneOf(writes writeSet) bool {
	since, _, err := record.ParseVersion(b.FailsVersion)
	return err == nil && writes[since.Write.String()]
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
	return len(change) < state.MaxPaths // else the path may wait there, too
}
