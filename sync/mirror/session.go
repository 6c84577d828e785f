package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"syncagent/sync/mirror/internal/check"
	"syncagent/sync/mirror/internal/dirwatch"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/step"
)

// session is the work on one open root, from a list of the source until an error or the end. It plans the passes and reports their
// results. Its parts do the rest; parts.go makes them.
type session struct {
	site

	// These outlast the session. A preview has only the first three.
	board     *board
	gate      *step.Gate
	wake      <-chan struct{} // receives when a caller wants a pass
	series    *series
	settings  *settingsTrial
	lookout   *lookout
	lost      *lostFiles
	settleFor time.Duration // how long a local change must have been left alone

	rootless  bool            // it has no directory, and makes no passes; see unfilled.go
	retired   bool            // there may be old generations to remove
	filled    bool            // the directory has had a file, or was taken over; see noteUnfilled
	before    int             // see plan.Rules.OwnedBefore
	local     *dirwatch.Watch // nil: this session ends when everything is done
	unwatched string          // why some local changes are found late
	special   layout.Set      // links and devices, which are not published
	skipped   skippedDirs     // subdirectories that are not published
	writers   *staleWriters   // it outlasts the session; nil unless the mode is both
	hasFormer bool            // files of the directory's former prefix may be left; see former.go

	renewals    *renewals
	arrivals    *arrivals
	backlog     *backlog
	lockCheck   *lockCheck
	owner       *ownership
	ledger      *ledger
	fetcher     *fetcher
	settler     *settler
	commands    *commands
	stepper     *step.Stepper
	delayer     *delayer
	lastFiles   *lastFiles
	conflicts   *conflicts
	publisher   *publisher // nil: the mirror pulls
	generations *generations
	edits       *editGuard
	widerFiles  *widerFiles
	closedKeys  *closedKeys
	loops       *loopGuard
	root        *rootSettings
	refill      *refillGuard
	keeper      *keeper
	placer      *placer
	loader      *loader
	restorer    *restorer
	rollback    *rollback
	applier     *applier
	openFiles   *openFiles  // nil: the mirror pulls
	hazards     *hazards    // nil: the mirror pulls
	shelters    *shelters   // nil: the mirror pulls
	mounts      *mountGuard // nil: the mirror pulls
}

// errStartAgain ends a session whose assumptions no longer hold. Run starts the next one without reporting a failure.
var errStartAgain = step.ErrStartAgain

// open lists the source, locks the root and finishes what a crash interrupted.
func (m *Mirror) open(ctx context.Context, j *journal.Journal, use purpose) (s *session, cursor string, err error) {
	s = m.newSession(j, use)
	if err := m.settings.begin(j, m.o.swaps()); err != nil {
		return nil, "", err
	}
	// The source comes first: if it is not there, nothing is made.
	list := func(ctx context.Context) (err error) {
		cursor, err = s.list(ctx)
		return err
	}
	if use == forRun {
		err = m.outage.untilDue(ctx, list)
	} else {
		err = list(ctx)
	}
	if err != nil {
		return nil, "", err
	}
	if m.isObsolete(j) {
		if err := j.StartOver(); err != nil {
			return nil, "", err
		}
	}
	if s.staysRootless() {
		s.rootless = true
		s.dir.attach(nil, s.owner.numbers(), m.verified)
		if _, isValue := s.desired.Refused[""]; isValue {
			return s, cursor, nil
		}
		return s, cursor, s.state.SetFlag(flagAwaited, true)
	}
	unused := j.Summary().Header.ID == "" || m.formerPrefix() != "" // for this prefix; openRoot may start over
	delayed, err := s.delayer.beforeFill(ctx)
	if err != nil {
		return nil, "", err
	}
	valueless := m.o.File == "" && len(s.desired.Files) == 0 // the names say nothing: the prefix may have a typo
	if err := m.settings.keepAbsence(valueless); err != nil {
		return nil, "", err
	}
	root, err := m.openRoot(j, use, s.owner.numbers(), delayed)
	if err != nil {
		return nil, "", err
	}
	m.hadRoot = true
	m.isDirectory.Store(true)
	s.dir.attach(root, s.owner.numbers(), m.verified)
	begin := s.noteRoot
	if j.Summary().Header.ID == "" {
		begin = func() error { return s.begin(unused && !root.TakeOver) }
	}
	for _, next := range []func() error{
		s.root.restore,
		begin,
		func() error { return s.findFormer(use) },
		s.keepFormer,
		s.leaveOtherForm,
		func() error { return s.finishInterrupted(ctx) },
		func() error { return s.adoptEarlierModes(use) },
		func() error { return s.refill.begin(ctx) },
	} {
		if err == nil {
			err = next()
		}
	}
	if err == nil {
		s.keeper.findReplaced()
		s.edits.load()
		s.markAll() // what was finished may not be wanted any more
		err = s.sweep()
	}
	if err != nil {
		s.ledger.notify() // of what was finished: the next session does not know of it
		return nil, "", errors.Join(err, m.close(s))
	}
	return s, cursor, nil
}

// finishInterrupted finishes what the last session has left undone in the open root.
func (s *session) finishInterrupted(ctx context.Context) error {
	for _, next := range []func() error{
		s.generations.openLive,
		recovery{site: s.site, ledger: s.ledger, generations: s.generations}.run,
		func() error { // before the commands of an interrupted trial
			check.RemoveScratches(s.commands.journalPath)
			return s.dir.top.ClearDir(layout.NextDir)
		},
		func() error { return s.applier.endStep(s.rollback.resume(ctx)) },
		s.generations.convert,
		s.generations.retireOthers,
	} {
		if err := next(); err != nil {
			return err
		}
	}
	return nil
}

func (m *Mirror) close(s *session) error {
	if s.rootless {
		return nil
	}
	m.spare.Drop()
	s.placer.staging.clear()
	s.dir.closeDirs()
	s.dir.closeLive()
	m.unmarked.Store(s.dir.root.Unmarked)
	return errors.Join(s.saveExpiries(), s.dir.root.Close())
}

// list reads the state of the source and marks every path.
func (s *session) list(ctx context.Context) (cursor string, err error) {
	s.desired.Clear()
	s.board.forgetRenewed()
	defer s.saveLeases()
	cursor, err = s.src.List(ctx, s.o.Prefix, func(f File) error {
		s.work.Step()
		if s.outage != nil { // a long list is no outage
			s.outage.hear()
		}
		s.noteLease(f)
		s.renewals.absorb(Change{File: f})
		s.show(f, s.todo.mark)
		return nil
	})
	if err != nil {
		err = fmt.Errorf("list %s: %w", s.o.Prefix, err)
		if !s.takesForEmpty(err) {
			return "", err
		}
		s.denial.err = err
	}
	s.markAll()
	return cursor, nil
}

// show adds a file of the source to the desired ones.
func (s *session) show(f File, dirty func(string)) { s.desired.Put(f.Path, s.o.desiredOf(f), dirty) }

// desiredOf returns what is desired of a file that the source has.
func (o *Options) desiredOf(f File) plan.Desired {
	d := plan.Desired{
		Version: f.Version, SourceMode: f.Mode & uint16(fs.ModePerm), Setting: uint16(o.FileMode), Expires: f.Expires,
		KeepsMode: f.KeepsMode, Recognised: f.Recognised, MadeOf: f.MadeOf, Fault: f.Fault,
	}
	if o.Mode == ModePush && f.Mode != 0 { // no file is written, so there is nothing to limit
		d.Setting = 0
	}
	d.Mode = plan.Kept{}.ModeFor(d, 0)
	return d
}

// markAll marks everything that is wanted or ours.
func (s *session) markAll() {
	s.todo.beginFull()
	for p := range s.desired.Files {
		s.todo.mark(p)
	}
	s.j.EachFile(s.todo.mark)
}

// sweep removes what crashes have left in the directories that we use.
func (s *session) sweep() error {
	defer s.dir.top.CloseDirs()
	if err := s.restorer.clearBackup(); err != nil { // nothing is on trial any more
		return fmt.Errorf("sweep: %w", err)
	}
	made := s.j.Dirs()
	dirs := maps.Clone(made)
	dirs["."] = true
	if !s.o.swaps() {
		swept := layout.Set{".": true}
		for p := range s.todo.marked() {
			for d := layout.Parent(p); !swept[d]; d = layout.Parent(d) { // staging directories are born in any of them
				dirs[d], swept[d] = true, true
			}
		}
	}
	for d := range dirs {
		if err := s.dir.top.Sweep(d, made[d]); err != nil {
			if fsys.AffectsAll(err) {
				return fmt.Errorf("sweep %s: %w", d, err)
			}
			s.o.Log.Warn("cannot look for temporary files", "dir", s.o.Dir, "path", d, "error", err)
		}
	}
	return nil
}

// pass compares and repairs what is dirty. Errors end the session.
func (s *session) pass(ctx context.Context) (err error) {
	s.todo.beginPass()
	s.hazards.beginPass()
	s.moveExpiries()
	defer s.dir.closeDirs()
	defer s.ledger.notify()
	s.root.note() // the open directory still has its settings if it has just been removed
	if err := errors.Join(s.dir.root.Check(), s.generations.checkLive()); err != nil {
		return err
	}
	confirmed := s.board.confirmedRemovals()
	if err := s.holdUncomposable(confirmed); err != nil {
		return err
	}
	confirmedAtStart := maps.Clone(confirmed) // later confirmations last for the next pass, which compares the mounts
	if err := errors.Join(s.owner.check(), s.compareMounts(confirmed), s.scan(), s.adoptRenewals(ctx)); err != nil {
		return err
	}
	s.root.noteSubdirs()
	s.shelters.beginPass()
	defer s.shelters.save()
	if err := s.refill.beginPass(ctx); err != nil {
		return err
	}
	all := s.todo.countMarked()
	s.board.set(func(st *Status) {
		st.Pending = all
		if st.State == StateOK && all > 0 {
			st.State = StateSyncing
		}
	})
	s.before = max(s.series.filesBefore(), s.j.FileCount())
	s.stepper.BeginPass(confirmed)
	s.edits.beginPass()
	s.widerFiles.beginPass()
	s.generations.adoptEdits()
	for more := true; more; {
		if err := s.delayer.beforePlan(ctx); err != nil {
			return err
		}
		s.lockCheck.beforePlan()
		maps.Copy(confirmed, s.board.confirmedRemovals()) // a change that was forced during the last step must not go without them
		p, err := s.plan(ctx, confirmed)
		if err == nil {
			s.noteTextBack()
			s.stepper.DelayRemovals(&p)
			err = s.settle(ctx, &p)
		}
		if err == nil {
			more, err = s.refill.advance(ctx, p)
		}
		if err != nil {
			return err
		}
		s.placer.staging.clear()
		s.series.note(&p, s.before, confirmed)
		if more && s.isBehindAfterProbe() {
			s.take()
			s.stepper.SourceMoved()
		}
	}
	s.edits.endPass(s.refill.endPass())
	s.widerFiles.endPass()
	s.shelters.endPass()
	s.loops.endPass()
	s.reviewPostponement()
	if err := s.loader.afterPass(ctx, s.stepper.Retries() || s.ledger.hasChanges()); err != nil {
		return err
	}
	s.delayer.afterPass()
	s.board.endConfirmations(confirmedAtStart, s.todo.isPending)
	// A mirror that has stopped swapping has old generations for a while. Looking for them lists the root, which a hundred templates may share.
	s.retired = s.o.swaps() || (s.todo.isFull() && !s.generations.foundNone)
	s.todo.endPass()
	if s.stepper.Standing().Pinned { // LastGood must not take these files for those of the source
		s.board.set(func(st *Status) { st.State = StateStarting })
	}
	again, err := s.stepper.EndPass()
	if err == nil {
		err = s.warnOfLost(ctx)
	}
	if again && err == nil {
		return errStartAgain
	}
	void, unknown := s.describeVoid(ctx)
	s.report(void)
	return errors.Join(err, unknown)
}

// isBehindAfterProbe reports whether the next step of a pass would spend a probe on backends that have been replaced
// during the last one. A first fill keeps the state that it has chosen.
func (s *session) isBehindAfterProbe() bool {
	return len(s.o.Probe) > 0 && s.j.Summary().Fill == journal.Filled && s.arrivals.onlyExpiring()
}

// tidy does the work of a pass that no command has to wait for.
func (s *session) tidy() error {
	err := errors.Join(s.j.Flush(), s.noteUnfilled())
	s.outage.notePlaced()
	if s.retired {
		s.generations.dropRetired(s.dir.root.Dir)
	}
	return err
}

// settle carries out all of a plan except the changes of the directory.
func (s *session) settle(ctx context.Context, p *plan.Plan) error {
	if len(p.Delete)+len(p.Push)+len(p.Conflict) > 0 && s.mounts.Moved() {
		return fmt.Errorf("a file system below %s was mounted or unmounted: %w", s.o.Dir, errStartAgain)
	}
	if err := s.release(p.Foreign); err != nil {
		return err
	}
	for _, path := range p.InSync {
		s.todo.done(path)
	}
	for _, i := range p.Settling {
		s.settler.wait(i.Path, i.Waited)
	}
	if err := errors.Join(s.hold(p), s.stepper.Learn(p.InSync)); err != nil {
		return err
	}
	if s.o.Mode == ModePush && s.o.Drift == DriftReport {
		if err := s.publisher.adoptOpened(ctx, p); err != nil {
			return err
		}
	}
	for _, i := range p.Drifted {
		s.todo.done(i.Path)
		if s.o.Mode == ModeBoth && i.OnDisk.Kind == plan.Other {
			s.todo.noteLinked(i.Path)
		}
		if i.Looping {
			s.todo.noteDrifted(i.Path, whyLoop)
		} else if s.o.Drift == DriftReport {
			s.todo.noteDrifted(i.Path, driftReason(s.o.Mode, i))
		}
	}
	s.rollback.noteEdited(p.Edited)
	if s.guarded { // these files are gone already, whatever becomes of the change
		if err := s.placer.removeFiles(nil, p.Forget); err != nil {
			return err
		}
		p.Forget = nil
	}
	pinned := s.stepper.Standing().Pinned // then the session does not know what the source shows
	if !s.o.publishes() || (pinned && !s.once) {
		return nil
	}
	if pinned { // no later session could publish the other edits
		s.withholdEdits(p)
	}
	return s.publisher.publish(ctx, p)
}

// plan looks at every dirty path. Those that cannot be looked at are failing.
func (s *session) plan(ctx context.Context, confirmed layout.Set) (plan.Plan, error) {
	if err := s.lastFiles.beforePlan(ctx); err != nil {
		return plan.Plan{}, err
	}
	for p := range confirmed {
		s.todo.mark(p)
	}
	for _, i := range s.todo.found().emptied { // a new file may end that
		s.todo.mark(i.Path)
	}
	if s.guarded { // a change is all that is pending
		s.todo.markFailing()
	}
	for _, p := range s.settler.waiting() { // one may be gone on both sides by now, and must not hold up the others
		s.todo.mark(p)
	}
	twinned, err := (&twinFinder{site: s.site}).merge()
	if err != nil {
		return plan.Plan{}, err
	}
	paths, err := s.explainMarked(ctx)
	if err != nil {
		return plan.Plan{}, err
	}
	var general error
	var none []string
	missing := map[string]time.Time{}
	p := plan.Make(func(yield func(plan.Item) bool) {
		for _, path := range paths {
			s.work.Step()
			i := plan.Item{Path: path, ChangedBy: s.todo.changedBy(path), NoGroupWrite: s.o.withholdsGroupWrite()}
			i.Desired, i.HasDesired = s.desired.At(path)
			i.Base, i.HasBase = s.j.Base(path)
			s.stepper.Explain(&i)
			i.Waited = s.settler.endWait(path)
			s.todo.forget(path)
			i.Ignored, i.MountChanged = twinned[path] || s.excludes(i), s.mounts.Holds(path)
			if !i.HasDesired && !i.HasBase && (!s.o.publishes() || i.Ignored || s.skipped.covers(path)) {
				none = append(none, path)
				s.todo.done(path)
				continue
			}
			if err := s.examine(&i); err != nil {
				general = s.todo.fail(path, err)
				if general != nil {
					return
				}
				continue
			}
			s.explainFormer(&i)
			i.Looping = s.loops.leaves(i)
			s.shelters.noteFile(&i)
			s.hazards.noteFile(&i)
			if s.o.publishes() && i.OnDisk.SameAsBase && i.Base.Mode == 0 {
				s.j.LearnMode(path, i.OnDisk.Mode)
			}
			i.RecentlyModified = s.settler.isRecent(i, missing)
			if !yield(i) {
				return
			}
		}
	}, plan.Rules{
		Direction: s.o.Mode.direction(), PreserveMode: s.o.PreserveMode, RestoreDrift: s.o.Drift == DriftRestore, Guarded: s.guarded,
		Owned: s.j.FileCount(), MaxDelete: s.o.MaxDelete, Confirmed: confirmed, OwnedBefore: s.before, Stalled: s.stepper.Stalled(),
		BeingWritten: s.settler.beginPlan(), StaysOpen: s.openFiles.beginPlan(), HoldsOnlyFile: s.lastFiles.holdsOnlyFile(),
	})
	p.Unmanaged = none
	s.settler.setMissing(missing)
	s.noteAbsent(&p)
	s.failSkipped()
	if general != nil {
		return p, general
	}
	err = s.openFiles.endPlan(ctx, &p)
	return p, err
}

// explainMarked returns the paths of the next plan, and finds their causes. They are sorted, since neighbours share open directories.
//
// The source can show a confirmation for all hosts before the watch has marked the held removals that it covers. They must go with the
// accepted change: after it the command may fail, and would refuse them.
func (s *session) explainMarked(ctx context.Context) ([]string, error) {
	paths := slices.Sorted(s.todo.marked())
	err := s.stepper.FindCauses(ctx, paths)
	held := s.todo.found().held
	if err != nil || len(held) == 0 || !s.stepper.FoundAccepted() {
		return paths, err
	}
	for path := range held {
		s.todo.mark(path)
	}
	paths = slices.Sorted(s.todo.marked())
	return paths, s.stepper.FindCauses(ctx, paths)
}

// jitter keeps mirrors from doing their checks all at once.
func jitter(d time.Duration) time.Duration { return d - d/8 + rand.N(d/4+1) }
