package mirrors

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"syncagent/agent/internal/fleet"
	"syncagent/agent/rollout"
	"syncagent/crdtstore/record"
	"syncagent/internal/progress"
	"syncagent/sync/mirror"
	"syncagent/sync/trigger"
)

// notRunning stands before the reason why a mirror is closed.
const notRunning = ": it does not run: "

// question asks how far files are with a version of a path. Its store shows another version by now, or is to show one.
type question struct {
	progress.PathVersion
	shown    record.Version // by the store
	visible  bool           // false: that is a delete
	rollouts bool           // asks only the mirrors whose files take the steps of rollouts
	plan     record.Version // that removes the path, which has no version of its own then
}

// Progress implements fleet.Mirrors.
func (s *Set) Progress(placed progress.PathVersion, shown record.Version, visible bool) fleet.MirrorProgress {
	if _, _, staged := record.CutRollout(placed.Path); staged {
		return s.rolloutProgress(placed)
	}
	return s.progress(question{PathVersion: s.firstVersion(placed), shown: shown, visible: visible})
}

// progress returns how far the last of all mirrors is that hold a path.
func (s *Set) progress(q question) fleet.MirrorProgress {
	all := s.services.progress(q)
	for _, one := range s.current().list {
		if !q.rollouts || takesRollouts(one.mode) {
			all = slowest(all, one.progress(q))
		}
	}
	return all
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
	if a.Fault == "" {
		a = b
	}
	a.Stage = stage
	return a
}

// withDetail takes the files and the output that waveGate.reason has added out of a fault. They are only for hosts that may read all
// paths of the mirror, which lie below scope.
func withDetail(p fleet.MirrorProgress, scope string) fleet.MirrorProgress {
	if brief, _, more := strings.Cut(p.Fault, stepMark); more {
		p.Fault, p.Detail, p.DetailOf = brief, p.Fault, scope
	}
	return p
}

func (one *Mirror) progress(q question) (none fleet.MirrorProgress) {
	s, failed, mirrored := one.file(q.Path, q.Version, q.visible)
	runs := one.runs()
	switch {
	case !mirrored, one.template != nil && !runs: // a template has an alarm then; what it uses is not known
		return none
	case one.paused:
		return fleet.MirrorProgress{Mirrored: true, Fault: "mirror " + one.title + ": it is paused"}
	case !runs:
		return fleet.MirrorProgress{Mirrored: true, Fault: "mirror " + one.title + notRunning + cmp.Or(one.closed, one.stalled())}
	}
	status := one.Mirror.Status()
	return withDetail(stageOf(one.title, q.withoutRemoval(s, status.State), failed, q), scopeOf(one.mode, status.Prefix))
}

// withoutRemoval drops the fault of a stopped removal if the question is about a value of a rollout, which replaces that removal. Such
// a fault has no version. Neither has a fault of the whole mirror, so the file must be in place and the mirror must work.
func (q question) withoutRemoval(s mirror.Progress, state mirror.State) mirror.Progress {
	if q.rollouts && q.visible && s.FaultOf.IsZero() && !s.Version.IsZero() && !s.Missing && state != mirror.StateFailing {
		s.Fault = ""
	}
	return s
}

// file returns how far the file of a path is, and why the command after this version failed; false if there is none. The file of a
// template counts as that of every value that it uses.
func (one *Mirror) file(path string, v record.Version, visible bool) (s mirror.Progress, failed string, mirrored bool) {
	if one.awaitsValue {
		if status := one.Status(); status.Prefix == path && status.Files == 0 {
			return s, "", true
		}
	}
	changed := trigger.Change{Path: path, Write: v.WriteString()}
	if one.template == nil {
		s, mirrored = one.Progress(path)
		if one.amend != nil && s.Fault != "" && !strings.HasPrefix(s.Fault, mirror.HeldBack) {
			s.Fault = cmp.Or(one.Status().LastError, s.Fault)
		}
	} else {
		var text record.Version
		s, text, mirrored = one.textWith(path, v, visible)
		changed = trigger.Change{Path: one.template.Path(), Write: text.WriteString()}
	}
	if mirrored && one.triggers != nil {
		failed = one.triggers.Failed(changed)
	}
	return s, cmp.Or(failed, s.Failed), mirrored
}

// textWith is file for a template. Text is the version of the text that has the value.
func (one *Mirror) textWith(path string, v record.Version, visible bool) (s mirror.Progress, text record.Version, mirrored bool) {
	used, text, mirrored := one.template.Uses(path)
	s, _ = one.Progress(one.template.Path())
	if len(s.MadeOf) > 0 && s.MadeOf[path] == used { // the file has this value, whatever becomes of a later text
		text = s.Version
	}
	s.Missing = s.Missing || s.Version != text || text.IsZero()
	behind := used.Compare(v) < 0
	if !visible || v.IsZero() { // a delete, or without a version the removal by a rollout
		behind = !used.IsZero() && (behind || v.IsZero())
	}
	switch {
	case !s.FaultOf.IsZero() && (s.FaultOf != text || behind): // of an earlier text
		s.Fault = ""
	case s.Fault != "" && !strings.HasPrefix(s.Fault, mirror.HeldBack): // it may name values that the asking host may not read
		s.Fault = "its file is not up to date; syncagent status there says why"
	}
	s.Version, s.FaultOf = used, record.Version{}
	return s, text, mirrored
}

// stageOf returns how far a mirror is that says s of a path. Failed is why the trigger for the version failed.
func stageOf(title string, s mirror.Progress, failed string, q question) fleet.MirrorProgress {
	at := func(stage progress.Stage, fault string) fleet.MirrorProgress {
		return fleet.MirrorProgress{Mirrored: true, Stage: stage, Fault: fault}
	}
	there := s.Version.Compare(q.Version) >= 0
	if !q.visible { // then no file must be there
		there = s.Version.IsZero()
	}
	there = there && !s.Missing && !(q.visible && s.Version.Compare(q.shown) > 0) // it still has what a rollout has taken back
	current := q.shown.Compare(q.Version) >= 0
	switch {
	case s.Fault != "" && !there && (s.FaultOf.IsZero() || s.FaultOf.Compare(cmp.Or(q.Version, q.plan)) >= 0):
		return at(progress.StageNone, fmt.Sprintf("mirror %s: %s", title, s.Fault))
	case !there || !current || s.Trial:
		return at(progress.StageNone, "")
	case s.Unchecked:
		return at(progress.StageNone, "mirror "+title+": its check could not see the new files; set check_in_place there")
	case failed != "":
		return at(progress.StageMirrored, failed)
	case slices.Contains(s.Due, trigger.Unread):
		return at(progress.StageMirrored, "mirror "+title+": files of triggers cannot be read")
	case len(s.Due) > 0:
		return at(progress.StageMirrored, "")
	}
	return at(progress.StageTriggered, "")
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
		return fleet.MirrorProgress{Mirrored: true, Stage: progress.StageStored, Fault: "it took this change back when the policy did not allow it; begin another rollout"}
	}
	if target, ok := rollout.Target(placed.Path); ok {
		placed.Path = target
		return s.progress(question{PathVersion: placed, shown: record.Version{HLC: math.MaxUint64}, visible: true, rollouts: true})
	}
	all := fleet.MirrorProgress{}
	for _, path := range s.removedBy(placed.Path) {
		all = slowest(all, s.progress(question{PathVersion: progress.PathVersion{Path: path}, rollouts: true, plan: placed.Version}))
	}
	return all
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
