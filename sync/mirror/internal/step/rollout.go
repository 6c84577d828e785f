package step

import (
	"cmp"
	"context"
	"errors"
	"maps"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// A rollout applies on top of the last good state. When it is taken back, the source shows the store again, which may have a change that
// was stopped. So the journal keeps what each path had before the rollout, and the directory returns to that before anything else is
// decided. Paths in this file are those of the source; for a composed file they are those of its values.

// ErrStartAgain ends a session whose assumptions no longer hold.
var ErrStartAgain = errors.New("the mirror has to start again")

// versions returns functions for what the directory has at a path, and for what is desired there.
func (s *Stepper) versions() (had, next func(path string) record.Version) {
	if s.o.Composer != nil {
		b, _ := s.o.Journal.Base(s.o.File)
		return ParseValues(b.MadeOf).at, ParseValues(s.desired(s.o.File).MadeOf).at
	}
	had = func(path string) record.Version {
		b, _ := s.o.Journal.Base(s.relative(path))
		return b.Version
	}
	return had, func(path string) record.Version { return s.desired(s.relative(path)).Version }
}

// askSource returns why the source does not show some versions.
func (s *Stepper) askSource(ctx context.Context, versions map[string]record.Version) (map[string]Cause, error) {
	if s.o.Composer != nil && len(versions) > 0 {
		return s.o.Composer.Explain(ctx, versions)
	}
	return s.o.Dir.Causes(ctx, versions)
}

// verify returns ErrStartAgain unless the source still shows what is desired at these paths. Causes are of a later state than the
// desired files, and one that lets a rollout through must not do that for the version which the rollout has hidden.
func (s *Stepper) verify(ctx context.Context, paths []string) error {
	if len(paths) == 0 {
		return nil
	}
	now, err := s.present(ctx)
	if err != nil {
		return err
	}
	_, next := s.versions()
	for _, path := range paths {
		if s.isOutdated(path, now, next) {
			return ErrStartAgain
		}
	}
	return nil
}

// isOutdated reports whether a new session would desire something else at a path, given what the source shows now.
func (s *Stepper) isOutdated(path string, now Values, next func(path string) record.Version) bool {
	if s.o.Composer == nil {
		return s.o.Takes(s.relative(path)) && now[path] != next(path) // a path that is left out is never desired
	}
	if _, read := now.Get(path); read {
		return now[path] != next(path)
	}
	// Either only the last good text reads the path, or the desired text is not the present one any more.
	for other, v := range now.Shown() {
		if v != next(other) {
			return true
		}
	}
	return false
}

// present asks the source what it shows now.
func (s *Stepper) present(ctx context.Context) (Values, error) {
	if s.o.Composer == nil {
		return s.o.Dir.Present(ctx)
	}
	f, _, err := s.o.Composer.Compose(ctx, Values{})
	return ParseValues(cmp.Or(f.MadeOf, s.desired(s.o.File).MadeOf)), err // a store without history composes nothing
}

// noteRollouts records what rollouts are about to replace. It adds the cause TakenBack for paths that a rollout had removed: the source
// cannot tell their return from a new path.
func (s *Stepper) noteRollouts(ctx context.Context, causes map[string]Cause) error {
	if !s.o.Guarded || s.fills {
		return nil
	}
	had, next := s.versions()
	all := s.o.Journal.Rollouts()
	done := false // the rollout has ended well, since one of its values was replaced without being taken back
	for path, r := range all {
		done = done || !r.During.IsZero() && had(path) == r.During && next(path).Compare(r.During) > 0 && causes[path] != TakenBack
	}
	for path, r := range all {
		switch {
		case !r.During.IsZero() || !had(path).IsZero() || next(path).IsZero() || causes[path] == Rollout:
		case done && next(path) != r.Before:
			delete(all, path)
		default:
			causes[path] = TakenBack
		}
	}
	var reached []string
	for path, why := range causes {
		if why != Rollout || had(path) == next(path) {
			continue
		}
		reached = append(reached, path)
		if r, noted := all[path]; !noted || r.During != next(path) {
			all[path] = journal.Rollout{Before: had(path), During: next(path), Hides: s.o.Gate.behind[path]}
		}
	}
	if err := s.verify(ctx, reached); err != nil {
		return err
	}
	return s.o.Journal.SetRollouts(all)
}

// noteBehind remembers the paths of the pending change, for the session in which a rollout replaces some of them.
func (s *Stepper) noteBehind() {
	s.o.Gate.behind = make(map[string]bool, len(s.now.Pending.Files))
	for _, p := range s.now.Pending.Files {
		s.o.Gate.behind[p.Path] = true
	}
	if s.o.Composer != nil && len(s.o.Gate.behind) > 0 {
		b, _ := s.o.Journal.Base(s.o.File)
		for path := range ParseValues(b.MadeOf).differ(ParseValues(s.desired(s.o.File).MadeOf)) {
			s.o.Gate.behind[path] = true
		}
	}
}

// hidesPartOfChange reports whether a rollout has replaced a part of a change that was pending. The rest alone would be a state that the
// store never had, and would stay if the rollout is taken back.
func (s *Stepper) hidesPartOfChange() bool {
	all := s.o.Journal.Rollouts()
	if len(all) == 0 {
		return false
	}
	_, next := s.versions()
	for path, r := range all {
		if r.Hides && next(path) == r.During {
			return true
		}
	}
	return false
}

// forgetRollouts drops the notes of rollouts that have ended.
func (s *Stepper) forgetRollouts(ctx context.Context) error {
	all := s.o.Journal.Rollouts()
	if len(all) == 0 || s.fills {
		return nil
	}
	had, next := s.versions()
	maps.DeleteFunc(all, func(path string, r journal.Rollout) bool { return had(path) != r.During && next(path) != r.During })
	inPlace := map[string]record.Version{}
	for path, r := range all {
		if had(path) == next(path) {
			inPlace[path] = r.During
		}
	}
	causes, err := s.askSource(ctx, inPlace)
	if err != nil {
		return err
	}
	var stored []string
	for path, v := range inPlace {
		// The store lacks the versions of a rollout that runs. At its end it has others, which have the cause Rollout for a day.
		if why := causes[path]; why != Late && why != TakenBack && (why != Rollout || !v.IsZero()) {
			stored = append(stored, path)
			delete(all, path)
		}
	}
	if err := s.verify(ctx, stored); err != nil {
		return err
	}
	return s.o.Journal.SetRollouts(all)
}

// onlyStored returns the paths at which a rollout brings the file that is in place, as it does when it stores its values at the end.
// Their new versions repair nothing, so a refused change is not tried again for them. It reads no value unless something is refused.
func (s *Stepper) onlyStored(ctx context.Context, items []plan.Item) (layout.Set, error) {
	if s.o.Composer != nil || !s.o.Journal.Summary().Refuses() { // the version of a composed file stays with its text
		return layout.Set{}, nil
	}
	var intact []plan.Item
	for _, i := range items {
		isIntact := i.OnDisk.SameAsBase && i.OnDisk.AttrsOK && i.Base.Left == nil
		if i.HasDesired && isIntact && s.isRollout(s.causes[i.Path]) {
			intact = append(intact, i)
		}
	}
	return s.o.Dir.SameContent(ctx, intact)
}

// beforeRollouts returns what paths had before a rollout that was taken back, where that is not what the source shows.
func (s *Stepper) beforeRollouts(cause func(path string) Cause) map[string]record.Version {
	before := map[string]record.Version{}
	all := s.o.Journal.Rollouts()
	if len(all) == 0 {
		return before
	}
	had, next := s.versions()
	for path, r := range all {
		if cause(path) == TakenBack && r.During == had(path) && r.Before != next(path) {
			before[path] = r.Before
		}
	}
	return before
}

// undo returns the steps to the versions in before, as far as the source still has them.
func (s *Stepper) undo(ctx context.Context, items []plan.Item, before map[string]record.Version) (back []plan.Item, err error) {
	wanted := map[string]record.Version{}
	for path, v := range before {
		if !v.IsZero() {
			wanted[s.relative(path)] = v
		}
	}
	files, err := s.o.Dir.Describe(ctx, wanted)
	for _, i := range items {
		v, undone := before[s.absolute(i.Path)]
		i.Desired, i.HasDesired = files[i.Path]
		if undone && (i.HasDesired || v.IsZero()) {
			back = append(back, i)
		}
	}
	return back, err
}
