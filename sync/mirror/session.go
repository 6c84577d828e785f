package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror/internal/desired"
	"syncagent/sync/mirror/internal/dirwatch"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/inbox"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/mounts"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/rootdir"
	"syncagent/sync/mirror/internal/step"
	"syncagent/sync/mirror/internal/tree"
	"syncagent/sync/trigger"
)

// session is the work on one open root, from a list of the source until an error or the end. Features that only some mirrors use
// have types of their own, which point back to it: publisher, generations, checker, rollback, keeper and ownership.
type session struct {
	m       *Mirror
	j       *journal.Journal
	root    *rootdir.Root
	top     *tree.Tree // of the root
	tree    *tree.Tree // of the files: the same, or that of the live generation
	desired *desired.State

	renewals *renewals
	lasting  atomic.Bool // the inbox has a change that is not Change.Expiring

	dirty     map[string]record.Version // paths to look at, with the version that made them so, if known
	full      bool                      // everything is dirty
	retired   bool                      // there may be old generations to remove
	before    int                       // see plan.Rules.OwnedBefore
	outdated  int                       // writes of which the source does not have all any more
	changes   []trigger.Change          // in place, triggers not notified yet
	local     *dirwatch.Watch           // nil: this session ends when everything is done
	inbox     *inbox.Box[Change]        // changes that have come since; nil: the source is not watched yet, or at all
	unwatched string                    // why some local changes are found late

	owner  *ownership
	tested journal.StepEnd // of the step that is under way

	findings
	stepper     *step.Stepper
	publisher   *publisher
	generations *generations
	rollback    *rollback
	checker     *checker
	keeper      *keeper
	mounts      *mounts.Guard // nil: the mirror pulls
}

// findings are the reasons why paths are not as wanted. A path is in one of the first five maps at most. It is taken out when it is
// looked at again.
type findings struct {
	failing        map[string]string // it cannot be written, removed or put -> why
	held           layout.Set        // its removal is one of too many
	retained       map[string]string // nobody deleted it, and the source does not show it -> what is known
	drifted        map[string]string // the file differs from the source, and that is only reported -> how
	taken          map[string]string // its file belongs to a template or to another path -> to which
	loose          layout.Set        // public files whose mode the file system does not keep
	emptied        []plan.Item       // those of held that were all files of the directory
	lostAttributes map[string]string // files that have lost extended attributes -> which
}

// forget takes a path out before it is looked at again.
func (f *findings) forget(path string) {
	delete(f.failing, path)
	delete(f.held, path)
	delete(f.retained, path)
	delete(f.drifted, path)
	delete(f.taken, path)
	delete(f.loose, path)
}

// errStartAgain ends a session whose assumptions no longer hold. Run starts the next one without reporting a failure.
var errStartAgain = step.ErrStartAgain

// open lists the source, locks the root and finishes what a crash interrupted.
func (m *Mirror) open(ctx context.Context, j *journal.Journal, once bool) (s *session, cursor string, err error) {
	s = m.newSession(j, once)
	if err := m.settings.begin(j, m.swaps()); err != nil {
		return nil, "", err
	}
	// The source comes first: if it is not there, nothing is made.
	cursor, err = s.list(ctx)
	if err != nil {
		return nil, "", err
	}
	s.root, err = m.openRoot(j, s.owner.ids)
	if err != nil {
		return nil, "", err
	}
	s.top = tree.New(s.root.Dir, s.owner.user, s.owner.group, m.verified)
	s.tree = s.top
	if j.Summary().Header.ID == "" {
		err = s.begin()
	} else {
		err = s.noteRoot()
	}
	for _, next := range []func() error{
		s.generations.openLive, recovery{s}.run, func() error { return s.endStep(s.rollback.resume(ctx)) }, s.generations.convert, s.generations.retireOthers,
		func() error { return s.stepper.BeginFill(ctx) },
	} {
		if err == nil {
			err = next()
		}
	}
	if err == nil {
		m.findReplaced()
		s.markAll() // what was finished may not be wanted any more
		err = s.sweep()
	}
	if err != nil {
		s.notify() // of what was finished: the next session does not know of it
		return nil, "", errors.Join(err, s.close())
	}
	return s, cursor, nil
}

func (m *Mirror) newSession(j *journal.Journal, once bool) *session {
	s := &session{m: m, j: j, dirty: map[string]record.Version{}, renewals: newRenewals()}
	s.stepper = s.newStepper(once)
	s.owner = &ownership{s: s}
	s.owner.ids, s.owner.unknown = m.lookUpOwner()
	s.findings = findings{
		taken: map[string]string{}, loose: layout.Set{},
		failing: map[string]string{}, held: layout.Set{}, retained: map[string]string{}, drifted: map[string]string{}, lostAttributes: map[string]string{},
	}
	s.publisher = &publisher{
		s: s, settling: map[string]time.Time{}, special: layout.Set{}, settleFor: m.settle, openFor: maxOpen,
	}
	s.generations = &generations{s: s}
	s.rollback = &rollback{s: s}
	s.checker = &checker{s: s}
	s.keeper = &keeper{s: s}
	if m.sink != nil {
		s.mounts = mounts.NewGuard(m.disk, m.o.Dir, j, m.filter.Takes)
	}
	return s
}

func (s *session) close() error {
	s.closeDirs()
	s.generations.closeLive()
	s.m.unmarked.Store(s.root.Unmarked)
	return errors.Join(s.saveExpiries(), s.root.Close())
}

func (s *session) closeDirs() {
	s.top.CloseDirs()
	s.tree.CloseDirs()
}

// list reads the state of the source and marks every path.
func (s *session) list(ctx context.Context) (cursor string, err error) {
	s.desired = desired.New(s.m.o.Prefix, s.m.filter)
	cursor, err = s.m.src.List(ctx, s.m.o.Prefix, func(f File) error {
		s.m.work.Step()
		s.renewals.absorb(Change{File: f})
		s.show(f, s.mark)
		return nil
	})
	if err != nil {
		return "", fmt.Errorf("list %s: %w", s.m.o.Prefix, err)
	}
	s.markAll()
	return cursor, nil
}

// show adds a file of the source to the desired ones.
func (s *session) show(f File, dirty func(string)) { s.desired.Put(f.Path, s.m.desiredOf(f), dirty) }

// desiredOf returns what is desired of a file that the source has.
func (m *Mirror) desiredOf(f File) plan.Desired {
	return plan.Desired{
		Version: f.Version, Mode: cmp.Or(fs.FileMode(f.Mode)&fs.ModePerm, m.o.FileMode), SourceMode: f.Mode, Expires: f.Expires,
		KeepsMode: f.KeepsMode, MadeOf: f.MadeOf,
	}
}

func (s *session) mark(path string) {
	if _, known := s.dirty[path]; !known {
		s.dirty[path] = record.Version{}
	}
}

// markAll marks everything that is wanted or ours.
func (s *session) markAll() {
	s.full = true
	for p := range s.desired.Files {
		s.mark(p)
	}
	s.j.EachFile(s.mark)
}

// sweep removes what crashes have left in the directories that we use.
func (s *session) sweep() error {
	defer s.top.CloseDirs()
	if err := errors.Join(s.top.ClearDir(layout.NextDir), s.rollback.clearBackup()); err != nil { // nothing is on trial any more
		return fmt.Errorf("sweep: %w", err)
	}
	made := s.j.Dirs()
	dirs := maps.Clone(made)
	dirs["."] = true
	if !s.m.swaps() {
		swept := layout.Set{".": true}
		for p := range s.dirty {
			for d := layout.Parent(p); !swept[d]; d = layout.Parent(d) { // staging directories are born in any of them
				dirs[d], swept[d] = true, true
			}
		}
	}
	for d := range dirs {
		if err := s.top.Sweep(d, made[d]); err != nil {
			if fsys.AffectsAll(err) {
				return fmt.Errorf("sweep %s: %w", d, err)
			}
			s.m.o.Log.Warn("cannot look for temporary files", "dir", s.m.o.Dir, "path", d, "error", err)
		}
	}
	return nil
}

// pass compares and repairs what is dirty. Errors end the session.
func (s *session) pass(ctx context.Context) (err error) {
	s.outdated = 0
	s.moveExpiries()
	defer s.closeDirs()
	defer s.notify()
	if err := errors.Join(s.root.Check(), s.generations.checkLive()); err != nil {
		return err
	}
	confirmed := s.m.confirmedRemovals()
	if err := errors.Join(s.owner.check(), s.publisher.compareMounts(confirmed), s.publisher.scan()); err != nil {
		return err
	}
	all := len(s.dirty)
	s.m.setStatus(func(st *Status) {
		st.Pending = all
		if st.State == StateOK && all > 0 {
			st.State = StateSyncing
		}
	})
	s.before = max(s.m.series.filesBefore(), s.j.FileCount())
	s.stepper.BeginPass(confirmed)
	for more := true; more; {
		p, err := s.plan(ctx, confirmed)
		if err == nil {
			err = s.settle(ctx, &p)
		}
		if err == nil {
			more, err = s.stepper.Advance(ctx, p)
		}
		if err != nil {
			return err
		}
		s.m.series.note(&p, s.before, confirmed)
	}
	if err := s.rollback.afterPass(ctx); err != nil {
		return err
	}
	s.endConfirmations(confirmed)
	s.retired = s.m.swaps() || s.full // a mirror that has stopped swapping has old generations for a while
	s.full = false
	if s.stepper.Pinned { // LastGood must not take these files for those of the source
		s.m.setStatus(func(st *Status) { st.State = StateStarting })
	}
	again, err := s.stepper.EndPass()
	if again && err == nil {
		return errStartAgain
	}
	s.report()
	return err
}

// tidy does the work of a pass that no command has to wait for.
func (s *session) tidy() error {
	err := s.j.Flush()
	if s.retired {
		s.m.dropRetired(s.j, s.root.Dir, s.m.grace)
	}
	return err
}

// settle carries out all of a plan except the changes of the directory.
func (s *session) settle(ctx context.Context, p *plan.Plan) error {
	if len(p.Delete)+len(p.Push)+len(p.Conflict) > 0 && s.mounts.Moved() {
		return fmt.Errorf("a file system below %s was mounted or unmounted: %w", s.m.o.Dir, errStartAgain)
	}
	if err := s.release(p.Foreign); err != nil {
		return err
	}
	if err := s.adoptEqual(ctx, p); err != nil {
		return err
	}
	for _, path := range p.InSync {
		delete(s.dirty, path)
	}
	for _, i := range p.Settling {
		s.publisher.settling[i.Path] = time.Now().Add(-i.Waited)
	}
	if err := errors.Join(s.hold(p), s.stepper.Learn(p.InSync)); err != nil {
		return err
	}
	for _, i := range p.Drifted {
		delete(s.dirty, i.Path)
		if s.m.o.Drift == DriftReport {
			s.drifted[i.Path] = driftReason(s.m.o.Mode, i)
		}
	}
	s.rollback.edited = p.Edited
	for _, i := range p.Edited {
		s.setFailing(i.Path, "it was edited here while its change was on trial: put the value again")
	}
	if s.stepper.Guarded { // these files are gone already, whatever becomes of the change
		if err := s.removeFiles(nil, p.Forget); err != nil {
			return err
		}
		p.Forget = nil
	}
	if s.m.sink == nil || s.stepper.Pinned { // a pinned session does not know what the source shows
		return nil
	}
	s.publisher.pauseFeedback(p)
	return s.publisher.publish(ctx, p)
}

// plan looks at every dirty path. Those that cannot be looked at are failing.
func (s *session) plan(ctx context.Context, confirmed layout.Set) (plan.Plan, error) {
	for p := range confirmed {
		s.mark(p)
	}
	for _, i := range s.emptied { // a new file ends that
		s.mark(i.Path)
	}
	if s.stepper.Guarded { // a change is all that is pending
		for p := range s.failing {
			s.mark(p)
		}
	}
	for p := range s.publisher.settling { // one may be gone on both sides by now, and must not hold up the others
		s.mark(p)
	}
	twinned, err := s.twinFinder().Merge()
	if err != nil {
		return plan.Plan{}, err
	}
	paths := slices.Sorted(maps.Keys(s.dirty)) // neighbours share open directories
	if err := s.stepper.FindCauses(ctx, paths); err != nil {
		return plan.Plan{}, err
	}
	var general error
	var none []string
	missing := map[string]time.Time{}
	p := plan.Make(func(yield func(plan.Item) bool) {
		for _, path := range paths {
			s.m.work.Step()
			i := plan.Item{Path: path, ChangedBy: s.dirty[path]}
			i.Desired, i.HasDesired = s.desired.At(path)
			i.Base, i.HasBase = s.j.Base(path)
			s.stepper.Explain(&i)
			i.Waited = time.Since(s.publisher.waitingSince(path))
			delete(s.publisher.settling, path)
			s.forget(path)
			i.Ignored, i.MountChanged = twinned[path] || s.excludes(i), s.mounts.Holds(path)
			if !i.HasDesired && !i.HasBase && (s.m.sink == nil || i.Ignored) {
				none = append(none, path)
				delete(s.dirty, path)
				continue
			}
			if err := s.examine(&i); err != nil {
				general = s.fail(path, err)
				if general != nil {
					return
				}
				continue
			}
			if s.m.sink != nil && i.OnDisk.SameAsBase && i.Base.Mode == 0 {
				s.j.LearnMode(path, i.OnDisk.Mode)
			}
			i.RecentlyModified = s.publisher.isRecent(i, missing)
			if !yield(i) {
				return
			}
		}
	}, plan.Rules{
		Direction: s.m.o.Mode.direction(), PreserveMode: s.m.o.PreserveMode, RestoreDrift: s.m.o.Drift == DriftRestore, Guarded: s.stepper.Guarded,
		Owned: s.j.FileCount(), MaxDelete: s.m.o.MaxDelete, Confirmed: confirmed, OwnedBefore: s.before, BeingWritten: s.publisher.beingWritten,
	})
	p.Unmanaged, s.publisher.missing = none, missing
	s.noteAbsent(&p)
	return p, general
}

// fail records why a path is not as wanted. It returns the error if that concerns more than this path.
func (s *session) fail(path string, err error) error {
	if fsys.AffectsAll(err) || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("mirror %s: %w", s.desired.Absolute(path), err)
	}
	s.setFailing(path, fsys.Describe(err))
	return nil
}

// setFailing ends the work on a path until its next retry.
func (s *session) setFailing(path, why string) {
	delete(s.dirty, path)
	s.failing[path] = why
}

// notify notifies the triggers of what is in place.
func (s *session) notify() {
	if len(s.changes) == 0 {
		return
	}
	s.m.o.Triggers.Notify(s.j.Summary().Seq, s.changes)
	s.changes = nil
}

// jitter keeps mirrors from doing their checks all at once.
func jitter(d time.Duration) time.Duration { return d - d/8 + rand.N(d/4+1) }
