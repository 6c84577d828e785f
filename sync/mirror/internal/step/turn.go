package step

import (
	"slices"

	"syncagent/internal/holdup"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// This file asks the gate whether a change may go live, and records why its paths stay behind if it may not.

// Held returns why only a confirmation lets the change through, although no host has refused it; zero if that is not so.
func (s *Stepper) Held() holdup.Reason {
	switch {
	case s.now.Unsure:
		return holdup.Reason{Kind: holdup.WaitOther, Held: true, Cause: s.now.FillHeld}
	case s.split:
		return holdup.Reason{Kind: holdup.WaitRollout, Held: true}
	}
	return holdup.Reason{}
}

// HoldsBack reports whether a file stays behind because of Held, or because another host has stopped its value with a TTL.
func (s *Stepper) HoldsBack(path string) bool {
	_, pending := s.now.Pending.Files[path]
	return (pending && !s.Held().IsZero()) || s.o.Gate.SetAside()[s.absolute(path)].Held != ""
}

// TextIsNext reports whether the next pass tries another text for a composed file, on top of the last good one. Until then, whatever keeps
// the change out of that file says nothing about the values in that text, such as those of a rollout.
func (s *Stepper) TextIsNext() bool { return s.o.Composer != nil && s.tried.exemptWaits }

// leaveBehind records why paths stay at their last good state, and when the first of their files expires. Paths that only wait for
// their turn stay dirty.
func (s *Stepper) leaveBehind(all parts, refusal string, exempt step) {
	refuse := func(items []plan.Item, why string) {
		if why == "" {
			return
		}
		for _, i := range items {
			s.o.Dir.Fail(i.Path, why)
			s.tried.stopped = true
		}
	}
	if len(all.change) > 0 || s.delay != NoDelay { // else what is exempt is the whole step
		refuse(all.exempt, s.refusalOf(exempt))
	}
	refuse(all.change, refusal)
	if !s.tried.exemptWaits {
		refuse(all.exempt, refusal)
	}
	for _, i := range all.change {
		if why := s.unwritten[s.planned(i)]; why != "" && !s.now.Pending.Decision.Held {
			s.o.Dir.Fail(i.Path, why)
		}
	}
	for _, i := range slices.Concat(all.change, all.exempt) {
		s.expectExpiry(i.Base.Expires)
	}
	restored := layout.NewSet(plan.Paths(all.lastGood)...)
	for _, i := range all.change {
		if s.isLost(i) && !restored[i.Path] && !s.causes[i.Path].void() {
			s.o.Dir.Fail(i.Path, "the file is lost, its last good version is not in the store any more, and the next one has to wait")
		}
	}
}

// turn returns the decision about the change in a plan. A change keeps its turn when it is tried again, also after a restart.
func (s *Stepper) turn(all parts, digest string, refused bool) (t Turn) {
	files := make(map[string]Planned, len(all.change))
	for _, i := range all.change {
		files[i.Path] = s.planned(i)
	}
	if s.o.Composer != nil && len(all.aside) > 0 {
		files[s.o.File] = all.textWithoutAside(files[s.o.File], digest)
	}
	switch before := s.o.Gate.Pending().Decision; {
	case all.accepted():
		t = Turn{Take: true, Confirmed: true}
	case s.now.Choice.Keeps:
	case all.released.Take:
		t = all.released
	case !s.o.Waves, s.fills, s.o.Journal.Summary().Refused.Change == digest:
		t = Turn{Take: true}
	case before.Held && s.isAsked(&all):
		t = before
	}
	s.asked = askedChange{all.differences, s.madeOf(&all)}
	t, s.now.Pending = s.o.Gate.ask(files, refused, t)
	return t
}

func (s *Stepper) planned(i plan.Item) Planned {
	return Planned{Path: s.absolute(i.Path), Version: nextVersion(i), Had: i.Base.Version}
}

// returnTurn has the items of a step that could not be written wait for another turn, and keeps their faults for that time. Other hosts
// do not wait for them, so by the next try one of these may have refused the change, or be trying it.
func (s *Stepper) returnTurn(items []plan.Item) {
	if !s.o.Waves {
		return
	}
	s.unwritten = map[Planned]string{}
	for _, i := range items {
		if why := s.o.Dir.Failure(i.Path); why != "" {
			s.unwritten[s.planned(i)] = why
		}
	}
	s.o.Gate.endTurn(len(s.unwritten) > 0)
}
