package step

import (
	"context"
	"maps"
	"slices"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
)

// On a disk, the last good files would have outlasted a reboot. So no command can refuse their return to a directory in memory. Commands
// tend to fail just then: the application is not up yet, or needs the files of a second mirror, whose check needs these.

// restoresLastGood reports whether a step refills an empty directory with the last good state, less what must not or cannot return.
func (s *Stepper) restoresLastGood(ctx context.Context, items []plan.Item) (bool, error) {
	if !s.fills || s.o.Journal.Summary().Fill != journal.Refill {
		return false, nil
	}
	good := s.o.Journal.LastGood()
	isNew := func(i plan.Item) bool { return i.OnDisk.Kind != plan.Absent || nextVersion(i) != good[i.Path].Version }
	if slices.ContainsFunc(items, isNew) {
		return false, nil
	}
	missing := map[string]record.Version{}
	for path, g := range good {
		_, desired := s.o.Dir.Desired(path)
		if !desired && !g.Version.IsZero() && s.o.Takes(path) {
			missing[s.absolute(path)] = g.Version
		}
	}
	causes, err := s.o.Dir.Causes(ctx, missing)
	if err != nil {
		return false, err
	}
	for path := range missing {
		if why := causes[path]; !why.barsReturn() && why != Late { // a delete is a change
			return false, nil
		}
	}
	return true, nil
}

// barsReturn reports whether a version must not be written again.
func (c Cause) barsReturn() bool { return c.void() || c == Withdrawn || c == TakenBack }

// goBack pins the session to the last good state alone, after a newer one was refused. It returns false if the source lacks a part of it.
func (s *Stepper) goBack(ctx context.Context) (bool, error) {
	err := s.pinOwn(ctx, false)
	possible := s.fills // see holdFill
	s.fills = true
	s.now.FillHeld = ""
	return possible, err
}

// pinText pins the session to the last good text of a composed file, if all its values may return.
func (s *Stepper) pinText(ctx context.Context, text journal.Good) error {
	values := ParseValues(text.MadeOf)
	top, err := s.onTopOf(ctx, values) // it also finds values that have expired, and that the history has dropped
	if err != nil {
		return err
	}
	causes, err := s.askSource(ctx, values.Shown())
	if err != nil {
		return err
	}
	barred := top.expired || slices.ContainsFunc(slices.Collect(maps.Values(causes)), Cause.barsReturn)
	f, ok, err := s.o.Composer.Compose(ctx, values)
	if barred || !ok || f.Version != text.Version {
		s.holdFill("its last good text cannot return")
		return err
	}
	if f.Version != s.desired(s.o.File).Version {
		s.o.Dir.Pin(s.o.File, f)
		s.now.Pinned = true
	}
	return err
}
