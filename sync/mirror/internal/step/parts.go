package step

import (
	"context"
	"slices"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// This file sorts the writes and removals of a plan into the parts that the package comment lists.

// part is a row of the table in the package comment.
type part uint8

const (
	partChange part = iota
	partExempt
	partDuty
)

// partOf says where the step from one version of a path to another belongs. A zero version is no file.
func partOf(why Cause, had, next record.Version) part {
	switch {
	case why == TakenBack && (had.IsZero() || next.Compare(had) < 0), why.void() && next.IsZero():
		return partDuty
	case why == Confirmed, why == Rollout, why == Renewed, why == Revoked && next.Compare(had) < 0:
		return partExempt
	}
	return partChange
}

// partOf is the function of that name, and knows that a mirror without waves takes a rollout that it has missed as its steps would have
// brought it. With waves, the rollout is a change, which passes a stopped one as values with a TTL do.
func (s *Stepper) partOf(why Cause, had, next record.Version) part {
	if s.isRollout(why) {
		return partExempt
	}
	return partOf(why, had, next)
}

// isRollout reports whether a step with this cause belongs to a rollout, and needs no turn.
func (s *Stepper) isRollout(why Cause) bool { return why == Rollout || (why == Missed && !s.o.Waves) }

// parts are the writes and removals of a plan, by part.
type parts struct {
	change, exempt, duties []plan.Item
	differences            []difference // of change
	moves                  bool         // exempt or duties change a value, other than by its expiry, a renewal or the end of its rollout
	expired                bool         // they do by one of these
	rollout                []difference // the values of a rollout in exempt or lastGood
	// lastGood are steps for paths that stay at their last good state, in place of their items in change and exempt. They are
	// duties, except for a composed file.
	lastGood []plan.Item
	// back undoes a rollout that had replaced other versions than the source shows. It comes before any decision about the change.
	back step
	// ahead has the paths that wait for no large value, see delay_successors.go.
	ahead layout.Set

	// See aside.go. What is set aside is not in change and differences.
	aside      []difference
	asideItems []plan.Item
	inherited  journal.Refusal // of values that have become the change; zero: none
	top        Values          // of a composed file: its last good values, with the steps that wait for nobody
	released   Turn            // that the change has had before this plan, see released.go
	text       plan.Desired    // of a composed file: the change without what is set aside
}

// accepted reports whether an operator has accepted all of the change for all hosts.
func (all *parts) accepted() bool {
	return len(all.differences) > 0 && !slices.ContainsFunc(all.differences, func(d difference) bool { return !d.accepted })
}

// partialSteps returns the steps that stay on top of the last good state. Exempt is empty if it would be no more than duties.
func (all *parts) partialSteps(composed bool) (exempt, duties step) {
	duties = step{forced: true, items: slices.Concat(all.duties, all.lastGood)}
	if composed { // its text may be one that no command has seen
		seen := len(duties.items) == 1 && !duties.items[0].RemoteChange() && duties.items[0].Base.Left == nil
		return step{items: duties.items, values: all.top, forced: seen}, step{forced: true, items: all.duties}
	}
	if len(all.exempt) == 0 {
		return step{}, duties
	}
	moves := layout.NewSet(plan.Paths(all.exempt)...)
	others := slices.DeleteFunc(slices.Clone(duties.items), func(i plan.Item) bool { return moves[i.Path] })
	return step{items: append(others, all.exempt...)}, duties
}

// divide sorts the writes and removals of a plan into parts.
func (s *Stepper) divide(ctx context.Context, items []plan.Item) (all parts, err error) {
	before := s.beforeRollouts(func(path string) Cause { return s.causes[s.relative(path)] })
	stored, err := s.onlyStored(ctx, items)
	if err != nil {
		return all, err
	}
	for _, i := range items {
		why := s.rollout.cause(s.causes[i.Path], s.planned(i))
		if s.isRollout(why) {
			all.rollout = append(all.rollout, difference{Planned: s.planned(i)})
		}
		all.expired = all.expired || why == Expired
		in := s.partOf(why, i.Base.Version, nextVersion(i))
		if _, stopped := before[s.absolute(i.Path)]; stopped {
			in = partChange
		}
		sameVersion := i.HasBase && i.Base.Version == nextVersion(i)
		repairs := sameVersion && (i.HasDesired || i.Base.Left != nil)
		switch {
		case repairs, in == partDuty:
			all.duties = append(all.duties, i)
			all.moves = all.moves || in == partDuty && why != Expired
		case in == partExempt, s.confirmed[i.Path]:
			all.exempt = append(all.exempt, i)
			all.moves = all.moves || !stored[i.Path]
		default:
			all.change = append(all.change, i)
		}
	}
	all.differences = s.itemDifferences(all.change)
	s.findSuccessors(&all)
	var back []plan.Item
	if len(before) > 0 && !s.tried.back {
		back, err = s.undo(ctx, all.change, before)
	}
	switch {
	case err != nil:
	case len(back) > 0:
		all.back, all.moves = step{forced: true, items: append(back, all.duties...)}, true
	case !s.mayStayBehind(), s.fills:
	case s.o.Composer != nil:
		err = s.divideComposed(ctx, &all)
	default:
		all.lastGood, err = s.keepLastGood(ctx, slices.Concat(all.change, all.exempt))
	}
	return all, err
}

// nextVersion returns the version that a write or removal leads to; zero for a removal.
func nextVersion(i plan.Item) record.Version {
	if !i.HasDesired {
		return record.Version{}
	}
	return i.Desired.Version
}

// isLost reports whether the file of an item is gone or changed, or a rollback has left it, and the mirror has to bring it back.
func (s *Stepper) isLost(i plan.Item) bool {
	intact := i.OnDisk.Kind == plan.Regular && i.OnDisk.SameAsBase
	return i.Base.Left != nil || i.HasBase && !i.Base.Adopted() && !intact && s.o.Direction == plan.Pull && s.o.RestoreDrift
}

// keepLastGood returns the duties for paths whose next version may not go live. A file whose version expired or was revoked goes,
// unless the next one has the same bytes: somebody has put them again without the TTL or as another author, or the agent is of a release
// that recognises no renewals. A lost file is written again with the version that it had, if the source still has that.
func (s *Stepper) keepLastGood(ctx context.Context, items []plan.Item) (duties []plan.Item, err error) {
	var void []plan.Item
	lost := map[string]record.Version{}
	for _, i := range items {
		switch {
		case i.Base.Left != nil && (i.Base.Version.IsZero() || s.causes[i.Path].void()): // the last good state has no file there
			i.HasDesired = false
			duties = append(duties, i)
		case s.causes[i.Path].void() && i.OnDisk.Kind == plan.Regular && (i.OnDisk.SameAsBase || s.o.Direction == plan.Pull):
			void = append(void, i)
		case s.isLost(i):
			lost[i.Path] = i.Base.Version
		}
	}
	same, err := s.o.Dir.SameContent(ctx, void)
	if err != nil {
		return nil, err
	}
	for _, i := range void {
		i.HasDesired = same[i.Path]
		duties = append(duties, i)
	}
	had, err := s.o.Dir.Describe(ctx, lost)
	for _, i := range items {
		if f, ok := had[i.Path]; ok {
			i.Desired, i.HasDesired = f, true
			duties = append(duties, i)
		}
	}
	return duties, err
}
