package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/rootdir"
)

// Step is what a mirror would do about one path.
type Step struct {
	Verb   Verb
	Path   string // in the store
	Reason string // why, or what changes besides the content
}

// Verb says what a Step is.
type Verb string

// The verbs.
const (
	Write Verb = "write" // a file is made, or one that the mirror wrote is brought up to date
	// Replace: a file is written over one that the mirror did not write, which is kept elsewhere.
	Replace Verb = "replace"
	Remove  Verb = "remove" // a file goes; it is kept elsewhere if the mirror did not write it
	Hold    Verb = "hold"   // it would be removed, but somebody has to agree
	Keep    Verb = "keep"   // a local change stays
	Skip    Verb = "skip"   // the path cannot be mirrored
	Put     Verb = "put"    // the file is put into the source
	Delete  Verb = "delete" // the path is deleted in the source
)

// Preview returns what Once would do now, in the order of the paths. It changes nothing, neither on disk nor in the journal,
// and may run beside a running mirror. Errors: those of the source and of the disk, and ErrHalted.
//
// Unmanaged are the files without a value that ModePull would leave in the directory, sorted. Excluded files and the files of other
// mirrors are not among them.
func (m *Mirror) Preview(ctx context.Context) (steps []Step, unmanaged []string, err error) {
	if m.formerPrefix() != "" {
		unused := journal.Empty()
		return m.preview(ctx, unused, true, m.continuation(unused))
	}
	j, err := journal.Peek(m.disk, m.journalPath)
	if err != nil {
		return nil, nil, err
	}
	if m.isObsolete(j) {
		j = journal.Empty()
	}
	how := m.continuation(j)
	if how == startsOver {
		j = journal.Empty()
	}
	return m.preview(ctx, j, false, how)
}

// Fails reports whether a step of Preview makes Once end with ErrIncomplete.
func (m *Mirror) Fails(s Step) bool {
	return s.Verb == Skip || (s.Verb == Keep && m.o.Drift == DriftReport)
}

// preview returns what a mirror with this journal would do; takeOver is as in rootdir.Options.
func (m *Mirror) preview(ctx context.Context, j *journal.Journal, takeOver bool, next continuation) (steps []Step, unmanaged []string, err error) {
	s := m.newSession(j, forPreview)
	if _, err := s.list(ctx); err != nil {
		return nil, nil, err
	}
	how := m.rootOptions(j)
	how.TakeOver, how.Renew, how.ReadOnly = takeOver, next == continues, true
	root, err := rootdir.Open(how)
	if err != nil {
		return nil, nil, err
	}
	s.dir.attach(root, s.owner.numbers(), map[string]plan.Fingerprint{})
	defer s.dir.closeDirs()
	if s.dir.root != nil {
		defer s.dir.root.Close() //nolint:errcheck // opened for reading
		defer s.dir.closeLive()
		if err := s.generations.openLive(); err != nil {
			return nil, nil, err
		}
		var found journal.Record
		first := j.Summary().Header.ID == "" && next != startsOver
		if err := s.adoptFiles(&found, first); err != nil {
			return nil, nil, err
		}
		if err := errors.Join(j.Append(found), s.generations.openLive(), s.adoptEarlierModes(forPreview)); err != nil {
			return nil, nil, err
		}
	}
	if err := errors.Join(s.compareMounts(nil), s.scan()); err != nil {
		return nil, nil, err
	}
	if err := s.followOthers(ctx); err != nil {
		return nil, nil, err
	}
	p, err := s.plan(ctx, nil)
	if err != nil {
		return nil, nil, err
	}
	if err := s.tellChoice(); err != nil {
		return nil, nil, err
	}
	if s.stepper.Standing().Choice.Keeps {
		p.SetChanges(nil)
	}
	steps, err = s.steps(ctx, p)
	if err == nil && m.o.Mode == ModePull {
		unmanaged = m.unmanagedAfter(s, steps)
	}
	return steps, unmanaged, err
}

// steps returns the steps of a plan. A file that has the wanted content, mode and owner already is no step.
func (s *session) steps(ctx context.Context, p plan.Plan) ([]Step, error) {
	same, err := s.fetcher.SameContent(ctx, p.Write)
	if err != nil {
		return nil, err
	}
	agreed, err := s.fetcher.SameContent(ctx, slices.Concat(p.Conflict, untracked(p.Push)))
	if err != nil {
		return nil, err
	}
	var steps []Step
	add := func(v Verb, path string, reasons ...string) {
		steps = append(steps, Step{v, s.desired.Absolute(path), strings.Join(reasons, ", ")})
	}
	for _, i := range p.Removals() {
		if i.WasThere() {
			add(Remove, i.Path, "it was deleted in the store, and the file is kept aside")
		} else {
			add(Remove, i.Path)
		}
	}
	able, err := s.placer.writable(p)
	if err != nil {
		return nil, err
	}
	for _, i := range able {
		changes, stays := s.attrChanges(i, same[i.Path])
		switch {
		case stays:
		case !isOwn(i) && s.isTaken(i):
			add(Replace, i.Path, changes...)
		default:
			add(Write, i.Path, changes...)
		}
	}
	for _, i := range slices.Concat(p.Push, p.Conflict) {
		i.Published = i.Published || agreed[i.Path]
		switch {
		case agreed[i.Path] && !i.ModeChanged(s.o.PreserveMode):
		case !i.HasDesired || i.HasBase && !i.RemoteChange() || s.o.Mode == ModePush || i.LocalWins():
			add(Put, i.Path, s.storedModeChange(i)...)
		default:
			changes, _ := s.attrChanges(i, false)
			add(Write, i.Path, slices.Insert(changes, 0, "the edit in the store is the later one")...)
		}
	}
	for _, i := range p.Delete {
		add(Delete, i.Path)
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

// isTaken reports whether a file or link has the name of an item. In a mirror that swaps, it may be in the root.
func (s *session) isTaken(i plan.Item) bool {
	info, err := s.dir.top.Lstat(i.Path)
	return i.OnDisk.Kind == plan.Regular || i.OnDisk.Kind == plan.Other || err == nil && info.Mode().IsRegular()
}

// attrChanges describes what a write does to the mode and owner of the file that is there. Stays says that it changes nothing at all.
func (s *session) attrChanges(i plan.Item, sameContent bool) (changes []string, stays bool) {
	next := s.inheritedAttrs(i)
	if !next.old.Valid {
		if info, err := s.dir.top.Lstat(next.at); err == nil && info.Mode()&fs.ModeSymlink != 0 {
			return []string{fmt.Sprintf("a symbolic link becomes a file with mode %04o", next.modeFor(i.Desired))}, false
		}
		return nil, false
	}
	if sameContent {
		next.sameContent(i.Desired)
		i.Base.Kept = next.kept
		if s.dir.observe(&i) == nil && i.OnDisk.AttrsOK {
			return nil, true
		}
		changes = append(changes, "same content")
	}
	old := next.old
	if mode := next.modeFor(i.Desired); mode != old.Mode|old.Special {
		changes = append(changes, fmt.Sprintf("mode %04o to %04o", old.Mode|old.Special, mode))
	}
	next.kept.Owned = next.kept.Owns(i.Desired)
	if uid, gid := s.dir.files().NextOwner(layout.Parent(i.Path), next.kept); uid != old.UID || gid != old.GID {
		changes = append(changes, fmt.Sprintf("owner %s to %s", ownerName(old.UID, old.GID), ownerName(uid, gid)))
	}
	return changes, false
}

// storedModeChange describes what a put does to the mode of a value that exists, and so to the files of other hosts.
func (s *session) storedModeChange(i plan.Item) []string {
	mode, _ := i.Modes(s.o.PreserveMode, s.o.fileMode())
	switch {
	case !i.HasDesired || mode == i.Desired.SourceMode:
		return nil
	case mode == 0:
		return []string{"the value loses its mode"}
	}
	return []string{fmt.Sprintf("the value gets the mode %04o", mode)}
}
