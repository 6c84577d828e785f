package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror/internal/journal"
)

// An empty directory has no state to stay at: it is new, or it was in memory and the host has rebooted. So its first fill waits for
// no turn. But the source may show a change that waves hold, or that a command refused. The fill therefore takes the first of:
//
//  1. the last good state of other hosts with the same waves;
//  2. the last good state that the journal has kept, if the mirror has waves or the source's state was refused;
//  3. the state of the source.
//
// For the first two the session is pinned: its desired files are that state, and it ends when the directory has them. The next
// session finds the rest of the source as a change like any other. If the source lacks a version of the state, the mirror writes
// nothing, and all of the source waits for its turn.

// filler fills an empty directory. Its flags are unset if the directory has its files.
type filler struct {
	s         *session
	fills     bool   // the next step is the first fill, and waits for no turn
	pinned    bool   // the desired files are not those of the source
	mayGoBack bool   // the journal has a last good state, which is tried if the source's is refused
	fillHeld  string // why the first fill waits for its turn
}

// beginFill chooses the state for a first fill, if the directory needs one.
func (fl *filler) beginFill(ctx context.Context) error {
	s := fl.s
	now := s.j.Summary()
	fl.fills = now.Fill != journal.Filled
	if !fl.fills || s.once || !s.guarded() {
		return nil
	}
	if s.usesWaves && s.m.o.Running != nil {
		differs, known, err := s.m.o.Running(ctx)
		if err != nil {
			return fmt.Errorf("ask what other hosts run: %w", err)
		}
		if known {
			return fl.pinOthers(ctx, differs)
		}
	}
	fl.mayGoBack = now.Fill == journal.Refill
	if fl.mayGoBack && (s.usesWaves || now.Refusals.Any()) {
		fl.mayGoBack = false
		return fl.pinOwn(ctx)
	}
	return nil
}

// pinOthers pins the session to the source, except for the paths at which other hosts run other versions.
func (fl *filler) pinOthers(ctx context.Context, differs map[string]record.Version) error {
	s := fl.s
	if len(differs) == 0 {
		return nil
	}
	if s.m.composer() != nil {
		values := ParseValues(s.desired.files[s.m.o.File].MadeOf)
		maps.Copy(values, differs)
		return fl.pinComposed(ctx, values)
	}
	versions := map[string]record.Version{}
	for path, v := range differs {
		if rel := s.desired.relative(path); record.Covers(s.m.o.Prefix, path) && s.m.filter.Takes(rel) {
			versions[rel] = v
		}
	}
	return fl.pin(ctx, versions)
}

// pinOwn pins the session to the state that the directory had before it was lost.
func (fl *filler) pinOwn(ctx context.Context) error {
	s := fl.s
	good := s.j.LastGood()
	if s.m.composer() != nil {
		if madeOf := good[s.m.o.File].MadeOf; madeOf != "" {
			return fl.pinComposed(ctx, ParseValues(madeOf))
		}
		return nil
	}
	versions := map[string]record.Version{}
	for path := range s.desired.files {
		versions[path] = record.Version{}
	}
	for path, g := range good {
		if s.m.filter.Takes(path) {
			versions[path] = g.Version
		}
	}
	return fl.pin(ctx, versions)
}

// pin replaces desired files by other versions; a zero version is no file. What is exempt from waves stays as the source shows it.
func (fl *filler) pin(ctx context.Context, versions map[string]record.Version) error {
	s := fl.s
	asked := map[string]record.Version{}
	for path, v := range versions {
		if s.desired.files[path].Version != v {
			asked[s.desired.absolute(path)] = v
		}
	}
	causes, err := s.stepper.ask(ctx, asked)
	if err != nil {
		return err
	}
	var without []string
	earlier := map[string]record.Version{}
	for abs, v := range asked {
		path, why := s.desired.relative(abs), causes[abs]
		switch {
		case partOf(why, v, s.desired.files[path].Version) != partChange:
		case v.IsZero(), why.void(), why == Withdrawn:
			without = append(without, abs)
		default:
			earlier[path] = v
		}
	}
	files, err := s.stepper.describe(ctx, earlier)
	if err != nil {
		return err
	}
	for _, path := range slices.Sorted(maps.Keys(earlier)) {
		if _, ok := files[path]; !ok {
			fl.holdFill("no host that was asked has the last good version of " + s.desired.absolute(path) + " any more")
			return nil
		}
	}
	for _, path := range without {
		s.desired.remove(path, s.mark)
	}
	for _, f := range files {
		s.desired.put(f, s.mark)
	}
	fl.pinned = len(without)+len(files) > 0
	return nil
}

// holdFill has the first fill wait for its turn like a change.
func (fl *filler) holdFill(why string) { fl.fills, fl.fillHeld = false, why }

// endFill records after a pass that the directory is filled. It returns errStartAgain if the next step needs other desired files.
func (fl *filler) endFill() error {
	s := fl.s
	refused := len(s.refusedPaths) > 0
	switch {
	case s.j.Summary().Fill == journal.Filled, s.outdated > 0, len(s.stepper.pending.waiting()) > 0, refused && fl.pinned:
		return nil
	case refused && fl.mayGoBack:
		return errStartAgain
	}
	if err := s.j.Append(journal.Record{Fill: new(journal.Filled)}); err != nil {
		return err
	}
	fl.fills, fl.fillHeld = false, ""
	if fl.pinned {
		return errStartAgain
	}
	return nil
}

// LastGood returns the paths at which the last good state of the directory differs from the source, with their versions in that
// state; a zero version is no file. A version is good once the trial and all triggers have succeeded with it. For a Composer it
// returns all values of the last good text instead. It returns false if the mirror has no such state, or does not follow the source.
func (m *Mirror) LastGood() (versions map[string]record.Version, known bool) {
	m.mu.Lock()
	j, pending, state := m.journal, m.pending.files, m.status.State
	m.mu.Unlock()
	if j == nil || j.Summary().Fill != journal.Filled || state == StateStarting || state == StateFailing || state == StateHalted {
		return nil, false
	}
	good := j.LastGood()
	if m.composer() != nil {
		g, differs := good[m.o.File]
		if !differs {
			b, _ := j.Base(m.o.File)
			g.MadeOf = b.MadeOf
		}
		return ParseValues(g.MadeOf).shown(), g.MadeOf != ""
	}
	versions = map[string]record.Version{}
	for _, p := range pending {
		versions[p.Path] = p.Had
	}
	for path, g := range good {
		versions[record.Join(m.o.Prefix, path)] = g.Version
	}
	return versions, true
}
