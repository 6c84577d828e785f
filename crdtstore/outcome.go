package crdtstore

import (
	"slices"

	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// Outcome is the reason why a path does not show a certain version.
type Outcome uint8

// The outcomes of a version.
const (
	OutcomePending   Outcome = iota // this agent does not have it yet, or waits for its entry: it may still be shown
	OutcomeReplaced                 // a later write or delete replaced it, or the policy does not allow it
	OutcomeWithdrawn                // it is allowed, but the caller may not read the path
	OutcomeNone                     // only for the zero version: as far as is known, nothing was ever written at the path
	OutcomeTakenBack                // a rollout had it, and was taken back; only views that know rollouts say so
)

// Outcome returns what became of a version. The zero version stands for any that the path ever had. reads is whether the
// policy and this host let the caller read the path; the right of this agent is checked here.
func (n *Snapshot) Outcome(path string, v record.Version, reads bool) (Outcome, error) {
	if n.policy == nil {
		return OutcomePending, nil
	}
	k := n.s.network.PathKey(path)
	void, err := n.voidnessOf(k, v)
	if err != nil {
		return OutcomePending, err
	}
	if !reads || !n.policy.MayReadPath(n.s.self, path) {
		if void.forcesOut() {
			return OutcomeReplaced, nil
		}
		return OutcomeWithdrawn, nil
	}
	if !v.IsZero() && n.erasures.Covers(k, v) && !void.forcesOut() {
		return n.outcomeOfCovered(path, v)
	}
	if void != lapsedAndReplaced { // whose successor may not have arrived
		holds, err := n.Holds(k, v)
		if err != nil || holds {
			return OutcomeReplaced, err
		}
	}
	shown, _, err := n.Shown(path)
	switch {
	case err != nil:
		return OutcomePending, err
	case v.IsZero():
		return n.outcomeOfAny(k, shown)
	case shown.Compare(v) >= 0: // v may be lost for good
		return OutcomeReplaced, nil
	}
	return n.outcomeOfLater(k, v)
}

// outcomeOfLater is Outcome for a version above the one that is shown. If it is dated in the future, a file can only have it from the time
// before a reset of the clock. If a sync has brought neither it nor a later version, its author has recanted it.
func (n *Snapshot) outcomeOfLater(k record.Tag, v record.Version) (Outcome, error) {
	caughtUp := n.s.syncedAt() != 0 || n.policy.MemberCount() <= 1
	if n.rules().Due(v) || !caughtUp {
		return OutcomePending, nil
	}
	slots, err := n.slots(k)
	mayBeShown := func(s *view.Slot) bool { return s.Version.Compare(v) >= 0 && s.State != view.Void }
	if err != nil || slices.ContainsFunc(slots, mayBeShown) {
		return OutcomePending, err
	}
	return OutcomeReplaced, nil
}

// outcomeOfCovered is Outcome for a version that an order covers. A mirror keeps its file for as long as the store would keep the value.
func (n *Snapshot) outcomeOfCovered(path string, v record.Version) (Outcome, error) {
	shown, _, err := n.Shown(path)
	if err != nil {
		return OutcomePending, err
	}
	if shown.Compare(v) >= 0 {
		return OutcomeReplaced, nil
	}
	slots, err := n.slots(n.s.network.PathKey(path))
	if err != nil {
		return OutcomePending, err
	}
	lingering := view.LingeringOf(v, n.s.network.Tags(path), slots, n.erasures, n.rules(), n.policy.Revoked)
	if lingering == view.NoLonger || (lingering == view.UntilSynced && !n.judge && n.s.syncedAt() != 0) {
		return OutcomeReplaced, nil
	}
	return OutcomePending, nil
}

// outcomeOfAny is Outcome for the zero version: the path is late as long as it may show a newer version.
func (n *Snapshot) outcomeOfAny(k record.Tag, shown record.Version) (Outcome, error) {
	slots, err := n.slots(k)
	if err != nil {
		return OutcomePending, err
	}
	if len(slots) == 0 {
		return OutcomeNone, nil
	}
	due := n.rules().Due
	i := slices.IndexFunc(slots, func(s *view.Slot) bool { return s.State != view.Void && n.may(s) && due(s.Version) })
	if i >= 0 && slots[i].Version.Compare(shown) > 0 {
		return OutcomePending, nil
	}
	return OutcomeReplaced, nil
}
