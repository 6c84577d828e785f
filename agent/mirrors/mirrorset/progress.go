package mirrorset

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/fleet"
	"syncagent/agent/mirrors/internal/gates"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/rollout"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// question asks how far files are with a version of a path. Its store shows another version by now, or is to show one.
type question struct {
	progress.PathVersion
	shown    record.Version // by the store
	visible  bool           // false: that is a delete
	rollouts bool           // asks only the mirrors whose files take the steps of rollouts
	staged   string         // with rollouts: the path of the rollout that stands for this one
	plan     record.Version // that removes the path, which has no version of its own then
}

// Progress implements fleet.Mirrors.
func (s *Set) Progress(placed progress.PathVersion, shown record.Version, visible bool) fleet.MirrorProgress {
	if !s.locks.VouchesFor(placed.Path, shown) {
		return fleet.MirrorProgress{Stage: progress.StageStored, Fault: holdup.Fault("it has yet to write the value of its restart lock")}
	}
	if s.awaitsName(placed.Path) {
		return fleet.MirrorProgress{Mirrored: true, Stage: progress.StageStored}
	}
	if _, _, staged := record.CutRollout(placed.Path); staged {
		return s.rolloutProgress(placed)
	}
	return s.progress(question{PathVersion: s.firstVersion(placed), shown: shown, visible: visible})
}

// progress returns how far the last of all mirrors is that hold a path.
func (s *Set) progress(q question) (all fleet.MirrorProgress) {
	// A rollout must not choose a host for a service that may never come, or may not use the path: it would wait for that in vain.
	isAwaited := func() bool { return !q.rollouts || s.isReached(q.staged) }
	var held fleet.MirrorProgress // a mirror may hold a version only because another one has refused it, whose fault then says more
	for _, one := range s.list() {
		f := s.fileOf(one, q, isAwaited)
		if !f.Mirrored || (q.rollouts && !f.Rollouts) {
			continue
		}
		reached := stageOf(&f, q)
		if f.Mode == string(mirror.ModePush) && reached.Stage == progress.StageNone { // the version is not its own, and will never reach its files
			continue
		}
		// Before its first text, a template claims its whole prefix. A rollout gives such a host a moment, and then leaves it out of the step.
		if q.rollouts && f.IsTemplate() && !record.AnyCovers(f.Uses, q.Path) && !isAwaited() {
			reached.Fault = cmp.Or(reached.Fault, f.named(holdup.Fault("its template has not been rendered yet")))
		}
		if f.Kind.Holds() {
			held = slowest(held, reached)
		} else {
			all = slowest(all, reached)
		}
	}
	return slowest(all, held)
}

// namedFile is a state.File with the outline of its mirror. The whole state would cost too much for each of many paths.
type namedFile struct {
	state.File
	state.Outline
	gate *gates.Gate // nil: none
}

// fileOf returns how far a mirror is, for a wait or a rollout. A service that is about to come is not there yet, and has no fault.
//
// Two kinds of service may turn out to have no such file: one that may still report, and one that is slow to answer about a path outside
// its last report. They count only if isAwaited says so.
func (s *Set) fileOf(one listed, q question, isAwaited func() bool) namedFile {
	f := namedFile{one.File(q.PathVersion, q.visible), one.Outline(), one.Gate()}
	if f.Unanswered && !isAwaited() && !one.Selection()(q.Path) {
		f.File = state.File{}
	}
	behind := !f.Mirrored || f.IsGone() // the follower notices a new group only some seconds after the agent
	followerComes := behind && f.FollowsGroups && s.isOfOwnGroup(q.Path)
	if followerComes || (f.Mirrored && f.Expected && isAwaited()) {
		f.File = state.File{Mirrored: true, Missing: true}
	}
	return f
}

// named returns a reason with the name of the mirror.
func (f *namedFile) named(r holdup.Reason) holdup.Reason {
	r.Mirror = f.Name
	return r
}

// slowest returns the lower of two stages, with the first reason for it. What holds no file of the path does not count.
func slowest(a, b fleet.MirrorProgress) fleet.MirrorProgress {
	switch {
	case !a.Mirrored:
		return b
	case !b.Mirrored:
		return a
	}
	stage := min(a.Stage, b.Stage)
	if a.Fault.IsZero() {
		a = b
	}
	a.Stage = stage
	return a
}

// stageOf returns how far a mirror is with the version in a question.
func stageOf(f *namedFile, q question) fleet.MirrorProgress {
	at := func(stage progress.Stage, fault holdup.Reason) fleet.MirrorProgress {
		return fleet.MirrorProgress{Mirrored: true, Stage: stage, Fault: fault, Scope: f.Scope()}
	}
	fails := func(cause string) holdup.Reason {
		return f.named(holdup.Reason{Kind: holdup.Failed, Cause: cause})
	}
	var none holdup.Reason
	there := f.Version.Compare(q.Version) >= 0
	if !q.visible { // then no file must be there
		there = f.Version.IsZero()
	}
	takenBack := q.visible && f.Version.Compare(q.shown) > 0 // it still has what a rollout has taken back
	there = there && !f.Missing && !takenBack
	current := q.shown.Compare(q.Version) >= 0
	// A change that waits for the end of a rollout goes on without anybody's help. But the rollout itself would wait for its own end.
	passing := f.Fault.Kind == holdup.WaitRollout && !q.rollouts
	stuck := !there && q.concerns(f) && !passing
	why, isHeld := f.gate.HeldBack()
	switch {
	case stuck && f.Kind == progress.FaultStopped && isHeld:
		return at(progress.StageNone, f.named(why.HeldBack()))
	case stuck && f.Kind != progress.FaultStopped: // else the gate has been asked again
		return at(progress.StageNone, f.named(f.Fault))
	case !there || !current || f.Trial:
		return at(progress.StageNone, none)
	case f.Unmanaged && !q.visible && !q.rollouts: // a rollout asks only whether its change does harm
		return at(progress.StageNone, fails(whyUnmanaged(&f.File)))
	case f.Unchecked:
		return at(progress.StageNone, fails("its check could not see the new files; set check_in_place there"))
	}
	switch f.Verdict.Result {
	case progress.ResultPassed:
		return at(progress.StageTriggered, none)
	case progress.ResultRefused:
		return at(progress.StageMirrored, holdup.Fault(f.Verdict.Why))
	case progress.ResultUnjudged:
		return at(progress.StageMirrored, fails(f.Verdict.Why))
	default:
		return at(progress.StageMirrored, none)
	}
}

// concerns reports whether the fault of a file is about the version in the question, or a later one. The fault of a stopped removal has
// no version. It is none for a value that replaces that removal. No fault of a template has a version, so there only a rollout is sure to
// replace it.
func (q question) concerns(f *namedFile) bool {
	if f.Fault.IsZero() {
		return false
	}
	if !f.FaultOf.IsZero() {
		return f.FaultOf.Compare(cmp.Or(q.Version, q.plan)) >= 0
	}
	if f.Kind == progress.FaultRemoval { // if there is a value again, the mirror has not seen it yet
		return !q.visible
	}
	// A file also counts as missing from the rename of the new value until the journal has it, and the fault lasts longer than that.
	ofRemoval := f.Kind != progress.FaultMirror && !f.Version.IsZero() && (!f.Missing || !f.IsTemplate())
	replaced := q.visible && (q.rollouts || !f.IsTemplate())
	return !ofRemoval || !replaced
}

// whyUnmanaged says why the file of a deleted value stays.
func whyUnmanaged(f *state.File) string {
	if !f.Fault.IsZero() && f.FaultOf.IsZero() && !f.Kind.Holds() { // the text of a hold may name other paths
		return "the file is still there: " + f.Fault.String()
	}
	return "the file is still there, because the mirror did not write it: remove it on that host, or exclude it"
}

// targetsOf returns a list in which the paths that rollouts change stand for the paths of those rollouts, as in rolloutProgress.
func (s *Set) targetsOf(list []progress.PathVersion) (targets []progress.PathVersion) {
	for _, p := range list {
		if target, ok := rollout.Target(p.Path); ok {
			p.Path = target
		}
		targets = append(targets, s.firstVersion(p))
		for _, path := range s.removedBy(p.Path) {
			targets = append(targets, progress.PathVersion{Path: path})
		}
	}
	return targets
}

// rolloutProgress is Progress for a path of a rollout: how far the files are that it changes. The plan stands for those that it
// removes.
func (s *Set) rolloutProgress(placed progress.PathVersion) fleet.MirrorProgress {
	if s.o.Store.HasLeft(placed.Path) {
		fault := holdup.Fault("it took this change back when the policy did not allow it; begin another rollout")
		return fleet.MirrorProgress{Mirrored: true, Stage: progress.StageStored, Fault: fault}
	}
	staged := placed.Path
	if target, ok := rollout.Target(staged); ok {
		placed.Path = target
		return s.progress(question{PathVersion: placed, shown: record.Version{HLC: math.MaxUint64}, visible: true, rollouts: true, staged: staged})
	}
	all := fleet.MirrorProgress{}
	for _, path := range s.removedBy(placed.Path) {
		all = slowest(all, s.progress(question{Path: path, rollouts: true, staged: staged, plan: placed.Version}))
	}
	return all
}

// isReached reports whether the rollout to which a path belongs has named this host in a step.
func (s *Set) isReached(path string) bool {
	prefix, _, _ := record.CutRollout(path)
	snap, err := s.o.Store.Snapshot()
	if err != nil {
		return false // the agent stops
	}
	defer snap.Close()
	reached, err := snap.Get(rollout.ReachedPath(prefix), true)
	return err == nil && rollout.Has(reached.Value, s.o.Store.Self().String())
}

// removedBy returns the paths that a plan removes; none if path is no plan.
func (s *Set) removedBy(path string) (removed []string) {
	prefix, name, _ := record.CutRollout(path)
	if name != record.RolloutPlan {
		return nil
	}
	snap, err := s.o.Store.Snapshot()
	if err != nil {
		return nil // the agent stops
	}
	defer snap.Close()
	item, err := snap.Get(path, true)
	if err != nil {
		return nil
	}
	plan, err := rollout.ParsePlan(item.Value)
	if err != nil {
		return nil
	}
	for _, c := range plan.Changes {
		if c.Remove {
			removed = append(removed, record.Join(prefix, c.Path))
		}
	}
	return removed
}

// isOfOwnGroup reports whether a path has the services of a group that this host is in.
func (s *Set) isOfOwnGroup(path string) bool {
	group, below := strings.CutPrefix(path, api.ServicesPrefix+"/")
	rights := s.o.Store.Policy()
	if !below || rights == nil {
		return false
	}
	self := rights.Alias(s.o.Store.Self())
	return slices.ContainsFunc(rights.File().Groups, func(g acl.Group) bool { return g.Name == group && slices.Contains(g.Members, self) })
}

// firstVersion returns a version of the store as the files of this host know it.
func (s *Set) firstVersion(p progress.PathVersion) progress.PathVersion {
	p.Version = s.o.Store.FirstVersion(p.Path, p.Version, record.ID{})
	return p
}
