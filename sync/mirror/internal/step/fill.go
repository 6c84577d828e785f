package step

import (
	"context"
	"maps"
	"slices"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
)

// An empty directory has no state to stay at: it is new, or it was in memory and the host has rebooted. So its first fill waits for
// no turn. But the source may show a change that waves hold, or that a command refused. The fill therefore takes the first of:
//
//  1. the last good state of other hosts with the same waves;
//  2. the last good state that the journal has kept, if the mirror has waves or the source's state was refused;
//  3. the state of the source.
//
// If commands refuse a refill with anything newer than the journal's state, the next session takes exactly that: see refill.go.
//
// For the first two the session is pinned: its desired files are that state, and it ends when the directory has them. The next
// session finds the rest of the source as a change like any other. If the source lacks a version of the state, the mirror writes
// nothing, and all of the source waits for its turn. It also writes nothing if a change was stopped and no host can say what it runs.

// BeginFill chooses the state for a first fill, if the directory needs one.
func (s *Stepper) BeginFill(ctx context.Context) error {
	now := s.o.Journal.Summary()
	s.fills = now.Fill != journal.Filled
	if now.Fill == journal.Refill && s.delay != NoDelay && len(s.o.Journal.LastGood()) > 0 { // the source may show half of a deploy
		if back, err := s.goBack(ctx); back || err != nil {
			return err
		}
	}
	if !s.fills || s.o.Once || !s.o.Guarded {
		return nil
	}
	refills := now.Fill == journal.Refill
	if refills && s.o.Gate.refillRefused {
		if back, err := s.goBack(ctx); back || err != nil {
			return err
		}
	}
	s.mayGoBack = refills && !s.o.Gate.refillRefused
	if s.o.Waves && s.o.Running != nil {
		resume := s.o.Work.Pause() // each host that is asked has a timeout
		differs, known, err := s.o.Running(ctx)
		resume()
		if err != nil && !refills {
			s.holdFill(err.Error())
			s.now.Unsure = true
			return ctx.Err()
		}
		if err == nil && known {
			s.vouched = true
			return s.pinOthers(ctx, differs)
		}
	}
	if refills && (s.o.Waves || now.Refuses()) {
		return s.pinOwn(ctx, true)
	}
	return nil
}

// pinOthers pins the session to the source, except for the paths at which other hosts run other versions.
func (s *Stepper) pinOthers(ctx context.Context, differs map[string]record.Version) error {
	if len(differs) == 0 {
		return nil
	}
	if s.o.Composer != nil {
		values := ParseValues(s.desired(s.o.File).MadeOf)
		maps.Copy(values, differs)
		return s.pinComposed(ctx, values)
	}
	versions := map[string]record.Version{}
	for path, v := range differs {
		if rel := s.relative(path); record.Covers(s.o.Prefix, path) && s.o.Takes(rel) {
			versions[rel] = v
		}
	}
	return s.pin(ctx, versions, true)
}

// pinOwn pins the session to the state that the directory had before it was lost.
func (s *Stepper) pinOwn(ctx context.Context, withExempt bool) error {
	good := s.o.Journal.LastGood()
	if s.o.Composer != nil {
		text := good[s.o.File]
		switch {
		case text.MadeOf == "":
			return nil
		case withExempt:
			return s.pinComposed(ctx, ParseValues(text.MadeOf))
		}
		return s.pinText(ctx, text)
	}
	versions := map[string]record.Version{}
	for _, path := range s.o.Dir.DesiredPaths() {
		versions[path] = record.Version{}
	}
	for path, g := range good {
		if s.o.Takes(path) {
			versions[path] = g.Version
		}
	}
	return s.pin(ctx, versions, withExempt)
}

// pin replaces desired files by other versions; a zero version is no file. WithExempt leaves what is exempt from waves as the source
// shows it.
func (s *Stepper) pin(ctx context.Context, versions map[string]record.Version, withExempt bool) error {
	asked := map[string]record.Version{}
	for path, v := range versions {
		if s.desired(path).Version != v {
			asked[s.absolute(path)] = v
		}
	}
	causes, err := s.o.Dir.Causes(ctx, asked)
	if err != nil {
		return err
	}
	var without []string
	earlier := map[string]record.Version{}
	for abs, v := range asked {
		path, why := s.relative(abs), causes[abs]
		switch {
		case withExempt && partOf(why, v, s.desired(path).Version) != partChange:
		case v.IsZero(), why.barsReturn():
			without = append(without, path)
		default:
			earlier[path] = v
		}
	}
	files, err := s.o.Dir.Describe(ctx, earlier)
	if err != nil {
		return err
	}
	for _, path := range slices.Sorted(maps.Keys(earlier)) {
		if _, ok := files[path]; !ok {
			s.holdFill("the store of this host lacks the last good version of " + s.absolute(path))
			return nil
		}
	}
	for _, path := range without {
		s.o.Dir.Pin(path, plan.Desired{})
	}
	for path, d := range files {
		s.o.Dir.Pin(path, d)
	}
	s.now.Pinned = len(without)+len(files) > 0
	return nil
}

// holdFill has the first fill wait for its turn like a change.
func (s *Stepper) holdFill(why string) { s.fills, s.now.FillHeld = false, why }

// endFill records after a pass that the directory is filled.
func (s *Stepper) endFill() (again bool, err error) {
	switch {
	case s.o.Journal.Summary().Fill == journal.Filled, s.o.Dir.Outdated(), len(s.now.Pending.Waiting()) > 0:
		return false, nil
	case len(s.now.Delayed) > 0:
		return false, nil
	case s.tried.stopped && s.mayGoBack:
		s.o.Gate.refillRefused = true
		return true, nil
	case s.tried.stopped && (s.now.Pinned || s.now.Unsure || s.skipsRefill):
		return false, nil
	}
	s.o.Gate.refillRefused = false
	s.fills, s.now.FillHeld, s.now.Unsure = false, "", false
	return s.now.Pinned && !s.o.Once, s.o.Journal.Append(journal.Record{Fill: new(journal.Filled)})
}
