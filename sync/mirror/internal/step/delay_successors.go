package step

import (
	"context"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// An expiring file goes on time. If its successor waited for a large value, the path would have no file although the source has a valid
// one. So the write of a successor goes ahead, as a whole. So does that of a new value with a TTL, which could expire during a
// download. Waves and commands judge them as usual.

// findSuccessors sets all.ahead. A successor remains one if the old file expires while it waits for its turn, or is refused.
func (s *Stepper) findSuccessors(all *parts) {
	if s.delay == NoDelay {
		return
	}
	earlier := s.successors
	s.successors, all.ahead = layout.Set{}, layout.Set{}
	items := s.delayable(all)
	writes := map[record.ID]bool{}
	for _, i := range items {
		shortLived := s.delay == BriefDelay && !i.Desired.Expires.IsZero()
		if i.HasDesired && (!i.Base.Expires.IsZero() || shortLived || earlier[i.Path]) {
			s.successors[i.Path] = true
			writes[i.Desired.Version.Write] = true
		}
	}
	for _, d := range s.itemDifferences(items) {
		if writes[d.by.Write] {
			all.ahead[s.relative(d.Path)] = true
		}
	}
}

func (all *parts) goesAhead(i plan.Item) bool { return all.ahead[i.Path] }

// aheadStep returns the step for the part of a delayed change that goes ahead. It has no items if there is none.
func (s *Stepper) aheadStep(all parts, duties step, turn Turn) step {
	items, _ := partition(all.change, all.goesAhead)
	if len(items) == 0 {
		return step{}
	}
	paths := layout.NewSet(plan.Paths(items)...)
	_, others := partition(duties.items, func(i plan.Item) bool { return paths[i.Path] })
	return step{items: append(items, others...), forced: turn.Confirmed, ahead: true, change: s.digestChange(all.differences)}
}

// advanceAhead takes that step once in a pass. It reports whether it has done so now.
func (s *Stepper) advanceAhead(ctx context.Context, p plan.Plan, st step) (more bool, err error) {
	if len(st.items) == 0 {
		return false, nil
	}
	state := s.digestState(st.items)
	if s.tried.ahead != "" {
		if s.tried.ahead != state { // newer successors have come during a probe
			s.o.Gate.wake()
		}
		return false, nil
	}
	s.tried.ahead = state
	err = s.applyPart(ctx, p, st)
	if err != nil || s.Refused() || s.o.Dir.Outdated() {
		return true, err
	}
	return true, s.clearRefusals()
}

// leaveAhead records why that step was refused, if it was. A path that fails takes part in no step, so this comes after the duties.
func (s *Stepper) leaveAhead(all parts, refusal string) {
	for _, i := range all.change {
		if refusal != "" && all.goesAhead(i) {
			s.o.Dir.Fail(i.Path, refusal)
		}
	}
}

// advanceSuccessorsAside is advanceAside for the values that go ahead.
func (s *Stepper) advanceSuccessorsAside(ctx context.Context, p plan.Plan, all parts, duties step) (more bool, err error) {
	all.aside, _ = partition(all.aside, func(d difference) bool { return all.ahead[s.relative(d.Path)] })
	if len(all.aside) == 0 {
		return false, nil
	}
	return s.advanceAside(ctx, p, all, duties)
}
