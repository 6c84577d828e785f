package mirror

import (
	"context"
	"errors"
	"slices"
	"strings"

	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/rootdir"
)

// Step is what a mirror would do about one path.
type Step struct {
	Verb   Verb
	Path   string // in the store
	Reason string // of Hold, Keep and Skip
}

// Verb says what a Step is.
type Verb string

// The verbs.
const (
	Write Verb = "write" // a file is made, or one that the mirror wrote is brought up to date
	// Replace: a file is written over one that the mirror did not write, which is kept elsewhere.
	Replace Verb = "replace"
	Remove  Verb = "remove" // a file that the mirror wrote goes
	Hold    Verb = "hold"   // it would be removed, but somebody has to agree
	Keep    Verb = "keep"   // a local change stays
	Skip    Verb = "skip"   // the path cannot be mirrored
	Put     Verb = "put"    // the file is put into the source
	Delete  Verb = "delete" // the path is deleted in the source
)

// Preview returns what Once would do now, in the order of the paths. It changes nothing, neither on disk nor in the journal,
// and may run beside a running mirror. Errors: those of the source and of the disk, and ErrHalted.
func (m *Mirror) Preview(ctx context.Context) ([]Step, error) {
	if m.formerPrefix() != "" {
		return m.PreviewReset(ctx)
	}
	j, err := journal.Peek(m.disk, m.journalPath)
	if err != nil {
		return nil, err
	}
	how := m.continuation(j)
	if how == startsOver {
		j = journal.Empty()
	}
	return m.preview(ctx, j, false, how == continues)
}

// preview returns what a mirror with this journal would do; takeOver and renew are as in rootdir.Options.
func (m *Mirror) preview(ctx context.Context, j *journal.Journal, takeOver, renew bool) ([]Step, error) {
	s := m.newSession(j, forPreview)
	if _, err := s.list(ctx); err != nil {
		return nil, err
	}
	how := m.rootOptions(j)
	how.TakeOver, how.Renew, how.ReadOnly = takeOver, renew, true
	root, err := rootdir.Open(how)
	if err != nil {
		return nil, err
	}
	s.dir.attach(root, s.owner.numbers(), map[string]plan.Fingerprint{})
	defer s.dir.closeDirs()
	if s.dir.root != nil {
		defer s.dir.root.Close() //nolint:errcheck // opened for reading
		defer s.dir.closeLive()
		if err := s.generations.openLive(); err != nil {
			return nil, err
		}
		if s.dir.root.HadMarker {
			var found journal.Record // what the mirror would find, since it has lost its journal
			if err := s.adoptFiles(&found); err != nil {
				return nil, err
			}
			if err := errors.Join(j.Append(found), s.generations.openLive()); err != nil {
				return nil, err
			}
		}
	}
	if err := errors.Join(s.compareMounts(nil), s.scan()); err != nil {
		return nil, err
	}
	p, err := s.plan(ctx, nil)
	if err != nil {
		return nil, err
	}
	return s.steps(ctx, p)
}

// steps returns the steps of a plan. A file that has the wanted content already is no step.
func (s *session) steps(ctx context.Context, p plan.Plan) ([]Step, error) {
	complete := slices.DeleteFunc(slices.Clone(p.Write), func(i plan.Item) bool { return !i.OnDisk.AttrsOK })
	same, err := s.fetcher.SameContent(ctx, complete)
	if err != nil {
		return nil, err
	}
	agreed, err := s.fetcher.SameContent(ctx, slices.Concat(p.Conflict, untracked(p.Push)))
	if err != nil {
		return nil, err
	}
	var steps []Step
	add := func(v Verb, path, reason string) { steps = append(steps, Step{v, s.desired.Absolute(path), reason}) }
	for _, i := range p.Removals() {
		add(Remove, i.Path, "")
	}
	able, err := s.placer.writable(p)
	if err != nil {
		return nil, err
	}
	for _, i := range able {
		switch {
		case same[i.Path]:
		case (i.OnDisk.Kind == plan.Regular || i.OnDisk.Kind == plan.Other) && !isOwn(i):
			add(Replace, i.Path, "")
		default:
			add(Write, i.Path, "")
		}
	}
	for _, i := range slices.Concat(p.Push, p.Conflict) {
		switch {
		case agreed[i.Path] && !i.ModeChanged(s.o.PreserveMode):
		case !i.HasDesired || i.HasBase && !i.RemoteChange() || s.o.Mode == ModePush || i.LocalWins():
			add(Put, i.Path, "")
		default:
			add(Write, i.Path, "the edit in the store is the later one")
		}
	}
	for _, i := range p.Delete {
		add(Delete, i.Path, "")
	}
	for _, i := range slices.Concat(p.Held, p.Emptied) {
		add(Hold, i.Path, ErrHeld.Error())
	}
	for _, i := range p.NotDeleted {
		add(Hold, i.Path, s.todo.found().retained[i.Path])
	}
	for _, i := range p.Drifted {
		add(Keep, i.Path, driftReason(s.o.Mode, i))
	}
	s.todo.forgetDrift() // they are steps already
	reasons := s.reasons()
	for _, bad := range s.problems(reasons, len(reasons)) {
		steps = append(steps, Step{Skip, bad.Path, bad.Reason})
	}
	slices.SortStableFunc(steps, func(a, b Step) int { return strings.Compare(a.Path, b.Path) })
	return steps, nil
}
