package mirror

import (
	"context"
	"io"
	"slices"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror/internal/displaced"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// The directory moves from one state to the next in steps. Usually a step is the whole plan, and ends at the state of the source.
// If waves hold the change, or a command refused it, the directory stays at its last good state. Two kinds of step apply on top of it:
//
//	part     what is in it                                               waits for waves  check and trial
//	change   everything else that differs from the source, never split   yes              yes
//	exempt   rollouts, confirmed removals, the value before a revoked    no               yes
//	duties   expired and revoked files go, lost files come back, a       no               no
//	         rollout that was taken back is undone
//
// A step includes the parts below its own. The duties lead to a state that is known to be good, or remove what must not stay on
// any disk, so no command can refuse them. The same holds for a change that an operator accepted.

// part is a row of that table.
type part uint8

const (
	partChange part = iota
	partExempt
	partDuty
)

// partOf says where the step from one version of a path to another belongs. A zero version is no file.
func partOf(why Absence, had, next record.Version) part {
	switch {
	case why == TakenBack, why.void() && next.IsZero():
		return partDuty
	case why == Confirmed, why == Rollout, why == Revoked && next.Compare(had) < 0:
		return partExempt
	}
	return partChange
}

// parts are the writes and removals of a plan, by part.
type parts struct {
	change, exempt, duties []plan.Item
	accepted               bool // an operator accepted all of change for all hosts
	// lastGood are steps for paths that stay at their last good state, in place of their items in change and exempt. They are
	// duties, except for a composed file.
	lastGood []plan.Item
}

// step is what one call of apply is meant to do.
type step struct {
	items  []plan.Item
	forced bool   // no command can refuse it
	whole  bool   // it ends at the state of the source
	change string // digest of the change in it

	incomplete bool // some of its files cannot be written, so the commands see another state
}

// stepper chooses and takes the steps of a session.
type stepper struct {
	s          *session
	displaced  displaced.Files
	causes     map[string]Absence // of the last plan, by path
	confirmed  layout.Set         // removals that an operator agreed to before this pass
	retry      bool               // this pass tries again what failed for a cause outside the files
	step       step               // that is under way
	refused    string             // why the last step was refused; empty: it was not
	refusedNow map[string]bool    // digests of the states that were refused in this pass
	pending    pendingChange      // as of the last plan
	nextExpiry time.Time          // of a file that stays at its last good version; zero: none
}

// attempts is what one pass has tried so far. It tries each kind of step once.
type attempts struct {
	whole, exempt bool
	refusal       string // why the whole step was refused
}

// guarded reports whether a change can be held or refused.
func (s *session) guarded() bool { return s.usesWaves || len(s.m.o.Check)+len(s.m.o.Trial) > 0 }

// mayStayBehind reports whether the next step may be less than the whole plan. Only then is the source asked why paths have changed.
func (sp *stepper) mayStayBehind() bool {
	s := sp.s
	return s.usesWaves || s.guarded() && s.j.Summary().Refusals.Any()
}

// advance takes the next step of a plan. It reports whether another step may follow, which needs a new plan.
func (sp *stepper) advance(ctx context.Context, p plan.Plan, tried *attempts) (more bool, err error) {
	s := sp.s
	if !s.guarded() {
		return false, sp.applyStep(ctx, p, step{items: p.Changes()})
	}
	if err := s.removeFiles(nil, p.Forget); err != nil { // their files are gone already
		return false, err
	}
	p.Forget = nil
	all, err := sp.divide(ctx, p.Changes())
	if err != nil {
		return false, err
	}
	whole := step{whole: true, change: sp.digestChange(all.change), items: p.Changes()}
	refusal := tried.refusal
	if refusal == "" {
		refusal = sp.refusalOf(whole)
	}
	turn := sp.turn(all, whole.change, refusal != "")
	whole.forced = turn.Confirmed || len(all.change)+len(all.exempt) == 0
	goes := whole.forced || turn.Take && refusal == "" && !tried.whole

	exempt, duties := all.partialSteps(s.m.composer() != nil)
	// After a refusal the whole step is likely to fail again, and a rollout must not be blamed for that.
	first := !goes || !whole.forced && s.j.Summary().Refusals.Any()
	if len(exempt.items) > 0 && len(all.change) > 0 && first && !tried.exempt && sp.refusalOf(exempt) == "" {
		tried.exempt = true
		return true, sp.applyPart(ctx, p, exempt)
	}
	if goes {
		tried.whole = true
		tried.refusal, err = sp.applyWhole(ctx, p, whole)
		return tried.refusal != "", err
	}
	if err := sp.applyPart(ctx, p, duties); err != nil {
		return false, err
	}
	sp.leaveBehind(all, refusal, exempt)
	return false, nil
}

// partialSteps returns the steps that stay on top of the last good state. Exempt is empty if it would be no more than duties.
func (all *parts) partialSteps(composed bool) (exempt, duties step) {
	duties = step{forced: true, items: slices.Concat(all.duties, all.lastGood)}
	if composed { // its text may be one that no command has seen
		return step{items: duties.items}, step{forced: true, items: all.duties}
	}
	if len(all.exempt) == 0 {
		return step{}, duties
	}
	moves := make(map[string]bool, len(all.exempt))
	for _, i := range all.exempt {
		moves[i.Path] = true
	}
	others := slices.DeleteFunc(slices.Clone(duties.items), func(i plan.Item) bool { return moves[i.Path] })
	return step{items: append(others, all.exempt...)}, duties
}

// divide sorts the writes and removals of a plan into parts.
func (sp *stepper) divide(ctx context.Context, items []plan.Item) (all parts, err error) {
	accepted := 0
	for _, i := range items {
		in := partOf(sp.causes[i.Path], i.Base.Version, nextVersion(i))
		switch {
		case i.HasBase && i.Base.Version == nextVersion(i) && i.HasDesired, in == partDuty:
			all.duties = append(all.duties, i)
		case in == partExempt, sp.confirmed[i.Path]:
			all.exempt = append(all.exempt, i)
		default:
			all.change = append(all.change, i)
			if sp.causes[i.Path] == Accepted {
				accepted++
			}
		}
	}
	all.accepted = accepted > 0 && accepted == len(all.change)
	switch {
	case !sp.mayStayBehind(), sp.s.filler.fills:
	case sp.s.m.composer() != nil:
		err = sp.divideComposed(ctx, &all)
	default:
		all.lastGood, err = sp.keepLastGood(ctx, slices.Concat(all.change, all.exempt))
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

// isLost reports whether the file of an item is gone or changed, and the mirror has to bring it back.
func (sp *stepper) isLost(i plan.Item) bool {
	intact := i.OnDisk.Kind == plan.Regular && i.OnDisk.SameAsBase
	return i.HasBase && !i.Base.Adopted() && !intact && sp.s.m.o.Mode == ModePull && sp.s.m.o.Drift == DriftRestore
}

// keepLastGood returns the duties for paths whose next version may not go live. A file whose version expired or was revoked goes,
// unless the next version only renews it. A lost file is written again with the version that it had, if the source still has that.
func (sp *stepper) keepLastGood(ctx context.Context, items []plan.Item) (duties []plan.Item, err error) {
	s := sp.s
	var void []plan.Item
	lost := map[string]record.Version{}
	for _, i := range items {
		switch {
		case sp.causes[i.Path].void() && i.OnDisk.Kind == plan.Regular && (i.OnDisk.SameAsBase || s.m.o.Mode == ModePull):
			void = append(void, i)
		case sp.isLost(i):
			lost[i.Path] = i.Base.Version
		}
	}
	renewed, err := s.sameContent(ctx, void)
	if err != nil {
		return nil, err
	}
	for _, i := range void {
		i.HasDesired = renewed[i.Path]
		duties = append(duties, i)
	}
	had, err := sp.describe(ctx, lost)
	for _, i := range items {
		if f, ok := had[i.Path]; ok {
			i.Desired, i.HasDesired = s.desired.of(f), true
			duties = append(duties, i)
		}
	}
	return duties, err
}

// describe returns those of the versions that the source still has, by relative path.
func (sp *stepper) describe(ctx context.Context, versions map[string]record.Version) (map[string]File, error) {
	var items []plan.Item
	for path, v := range versions {
		items = append(items, plan.Item{Path: path, Desired: plan.Desired{Version: v}})
	}
	found := map[string]File{}
	for some := range slices.Chunk(items, chunkFiles) {
		_, err := sp.s.fetch(ctx, some, func(i plan.Item, f File, _ io.Reader) error {
			if !f.Version.IsZero() { // else it is damaged
				found[i.Path] = f
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

// applyWhole brings the directory to the state of the source. It returns why a command refused that.
func (sp *stepper) applyWhole(ctx context.Context, p plan.Plan, whole step) (refusal string, err error) {
	s := sp.s
	if err := s.rollback.beforeRetry(ctx, whole); err != nil {
		return "", err
	}
	if err := sp.applyStep(ctx, p, whole); err != nil || sp.refused != "" {
		return sp.refused, err
	}
	sp.clearPending()
	if s.filler.pinned || s.outdated > 0 {
		return "", nil
	}
	return "", sp.clearRefusals()
}

// applyPart takes a step that leaves a part of the plan undone. All paths are looked at again.
func (sp *stepper) applyPart(ctx context.Context, p plan.Plan, st step) error {
	all := p.Changes()
	p.SetChanges(st.items)
	err := sp.applyStep(ctx, p, st)
	for _, i := range all {
		if b, _ := sp.s.j.Base(i.Path); b.Version != nextVersion(i) {
			sp.s.mark(i.Path)
		}
	}
	return err
}

// applyStep carries out a plan, which has the items of the step. It sets sp.refused.
func (sp *stepper) applyStep(ctx context.Context, p plan.Plan, st step) error {
	s := sp.s
	sp.step, sp.refused = st, ""
	defer func() { sp.step = step{} }()
	if len(st.items) > 0 && s.usesWaves { // without waves the change has just come, and follow has said so
		s.m.o.Triggers.Changing(ctx)
	}
	if err := sp.saveDisplaced(ctx, p.Write); err != nil {
		return err
	}
	err := s.apply(ctx, p)
	s.keeper.conclude(err == nil)
	if err != nil {
		return err
	}
	return sp.displaced.Restore(s.top, s.j)
}

// saveDisplaced saves the files of others that the writes of a rollout replace or take over.
func (sp *stepper) saveDisplaced(ctx context.Context, writes []plan.Item) error {
	s := sp.s
	inTheWay, asked := []plan.Item{}, map[string]record.Version{}
	for _, i := range writes {
		if s.m.o.Mode == ModePull && !i.HasBase && (i.OnDisk.Kind != plan.Absent || s.m.swaps()) && displaced.InTheWay(s.top, i.Path) {
			inTheWay, asked[s.desired.absolute(i.Path)] = append(inTheWay, i), record.Version{}
		}
	}
	causes, err := sp.ask(ctx, asked)
	if err != nil {
		return err
	}
	return sp.displaced.Save(s.top, slices.DeleteFunc(inTheWay, func(i plan.Item) bool { return causes[s.desired.absolute(i.Path)] != Rollout }))
}

// leaveBehind records why paths stay at their last good state, and when the first of their files expires. Paths that only wait for
// their turn stay dirty.
func (sp *stepper) leaveBehind(all parts, refusal string, exempt step) {
	s := sp.s
	refuse := func(items []plan.Item, why string) {
		for _, i := range items {
			if _, left := s.dirty[i.Path]; left && why != "" {
				s.setFailing(i.Path, why)
				s.refusedPaths[i.Path] = true
			}
		}
	}
	if len(all.change) > 0 && len(all.exempt) > 0 {
		refuse(all.exempt, sp.refusalOf(exempt))
	}
	refuse(slices.Concat(all.change, all.exempt), refusal)
	for _, i := range slices.Concat(all.change, all.exempt) {
		if at := i.Base.Expires; at.After(time.Now()) && (sp.nextExpiry.IsZero() || at.Before(sp.nextExpiry)) {
			sp.nextExpiry = at
		}
	}
	restored := make(map[string]bool, len(all.lastGood))
	for _, i := range all.lastGood {
		restored[i.Path] = true
	}
	for _, i := range all.change {
		if _, known := s.failing[i.Path]; !known && sp.isLost(i) && !restored[i.Path] && !sp.causes[i.Path].void() {
			s.failing[i.Path] = "the file is lost, its last good version is not in the store any more, and the next one has to wait"
		}
	}
}
