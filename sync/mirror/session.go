package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/sync/trigger"
)

// session is the work on one open root, from a list of the source on. What only some mirrors do is in types of their own, which
// embed the session: publisher, generations and trial.
type session struct {
	m    *Mirror
	j    *journal
	root *root
	top  *tree // of the root
	tree *tree // of the files: the same, or that of the live generation
	want *desired

	dirty     map[string]record.Version // paths to look at, with the version that made them so, if known
	full      bool                      // everything is dirty
	before    int                       // see rules
	outdated  int                       // writes of which the source does not have all any more
	changes   []trigger.Change          // in place, triggers not notified yet
	replaced  string                    // where files of others are kept that this session replaced
	local     *localWatch               // nil: this session ends when everything is done
	unwatched string                    // why some local changes are found late
	rejected  map[string]string         // that of the mirror; nil in a preview, which may be made while the mirror runs

	turns bool  // changes wait for their turn
	first bool  // the directory is filled for the first time: that waits for nobody
	waits waits // what the last plan left out for its turn

	findings
	publisher   *publisher
	generations *generations
	trial       *trial
}

// findings are the reasons why paths are not as wanted. A path is in one of the first four maps at most. It is taken out when it is
// looked at again.
type findings struct {
	failing        map[string]string // it cannot be written, removed or put -> why
	held           set               // its removal is one of too many
	retained       map[string]string // nobody deleted it, and the source does not show it -> what is known
	drifted        map[string]string // its change on one side is kept and reported -> what it is
	emptied        []item            // those of held that were all files of the directory
	lostAttributes map[string]string // files that have lost extended attributes -> which
}

// forget takes a path out before it is looked at again.
func (f *findings) forget(path string) {
	delete(f.failing, path)
	delete(f.held, path)
	delete(f.retained, path)
	delete(f.drifted, path)
}

// open lists the source, locks the root and finishes what a crash interrupted.
func (m *Mirror) open(ctx context.Context, j *journal) (s *session, cursor string, err error) {
	s = m.newSession(j)
	// The source comes first: if it is not there, nothing is made.
	cursor, err = s.list(ctx)
	if err != nil {
		return nil, "", err
	}
	if !maps.Equal(m.rejectedFor, s.want.files) {
		clear(m.rejected) // the source moved on while nobody watched
	}
	s.rejected = m.rejected
	s.root, err = m.openRoot(j)
	if err != nil {
		return nil, "", err
	}
	s.top = newTree(s.root.r, m.owner, m.group, m.verified)
	s.tree = s.top
	if j.now().header.ID == "" {
		s.first = true
		err = s.begin()
	} else {
		err = s.noteRoot()
	}
	for _, step := range []func() error{
		s.generations.openLive, s.recover, func() error { return s.trial.concludeTrial(ctx) }, s.generations.convert, s.generations.retireOthers,
	} {
		if err == nil {
			err = step()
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

func (m *Mirror) newSession(j *journal) *session {
	s := &session{m: m, j: j, dirty: map[string]record.Version{}, turns: len(m.o.Waves) > 0}
	s.findings = findings{
		failing: map[string]string{}, held: set{}, retained: map[string]string{}, drifted: map[string]string{}, lostAttributes: map[string]string{},
	}
	s.publisher = &publisher{
		session: s, settling: map[string]time.Time{}, special: set{}, settleFor: m.settle, openFor: maxOpen,
	}
	s.generations = &generations{session: s}
	s.trial = &trial{session: s}
	return s
}

func (s *session) close() error {
	s.m.rejectedFor = nil
	if len(s.m.rejected) > 0 {
		s.m.rejectedFor = s.want.files
	}
	s.closeDirs()
	s.generations.closeLive()
	s.m.unmarked.Store(s.root.unmarked)
	return s.root.close()
}

func (s *session) closeDirs() {
	s.top.closeDirs()
	s.tree.closeDirs()
}

// list reads the state of the source and marks every path.
func (s *session) list(ctx context.Context) (cursor string, err error) {
	s.want = newDesired(s.m.o.Prefix, s.m.o.FileMode, s.m.filter)
	cursor, err = s.m.src.List(ctx, s.m.o.Prefix, func(f File) error {
		s.want.put(f, s.mark)
		return nil
	})
	if err != nil {
		return "", fmt.Errorf("list %s: %w", s.m.o.Prefix, err)
	}
	s.markAll()
	return cursor, nil
}

func (s *session) mark(path string) {
	if _, known := s.dirty[path]; !known {
		s.dirty[path] = record.Version{}
	}
}

// markAll marks everything that is wanted or ours.
func (s *session) markAll() {
	s.full = true
	for p := range s.want.files {
		s.mark(p)
	}
	s.j.eachFile(s.mark)
}

// sweep removes what crashes have left in the directories that we use.
func (s *session) sweep() error {
	defer s.top.closeDirs()
	if err := errors.Join(s.top.clearDir(nextDir), s.trial.clearKept()); err != nil { // nothing is on trial any more
		return fmt.Errorf("sweep: %w", err)
	}
	made := s.j.dirs()
	dirs := maps.Clone(made)
	dirs["."] = true
	if !s.m.swaps() {
		for p := range s.dirty {
			dirs[parent(p)] = true
		}
	}
	for d := range dirs {
		if err := s.top.sweep(d, made[d]); err != nil {
			if isGeneral(err) {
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
	defer s.closeDirs()
	defer s.notify()
	if err := errors.Join(s.root.check(), s.generations.checkLive()); err != nil {
		return err
	}
	if err := s.publisher.scan(); err != nil {
		return err
	}
	all := len(s.dirty)
	s.m.setStatus(func(st *Status) {
		st.Pending = all
		if st.State == StateOK && all > 0 {
			st.State = StateSyncing
		}
	})
	confirmed := s.m.confirmedRemovals()
	s.before = max(s.m.series.filesBefore(), s.j.files())
	p, err := s.plan(ctx, confirmed)
	if err != nil {
		return err
	}
	if err := s.releaseFound(p.release); err != nil {
		return err
	}
	for _, path := range p.fine {
		delete(s.dirty, path)
	}
	for _, i := range p.settling {
		s.publisher.settling[i.path] = time.Now().Add(-i.waited)
	}
	if err := s.hold(&p); err != nil {
		return err
	}
	for _, i := range p.kept {
		delete(s.dirty, i.path)
		if s.m.o.Drift == DriftReport {
			s.drifted[i.path] = s.driftReason(i)
		}
	}
	if s.m.sink != nil {
		s.publisher.pauseFeedback(&p)
		if err := s.publisher.publish(ctx, &p); err != nil {
			return err
		}
	}
	s.awaitTurn(ctx, &p, confirmed)
	if err := s.apply(ctx, p); err != nil {
		return err
	}
	s.m.series.note(&p, s.before, confirmed)
	s.endConfirmations(confirmed)
	s.generations.dropRetired()
	s.full = false
	s.report()
	return nil
}

// plan looks at every dirty path. Those that cannot be looked at are failing.
func (s *session) plan(ctx context.Context, confirmed set) (plan, error) {
	for p := range confirmed {
		s.mark(p)
	}
	for _, i := range s.emptied { // a new file ends that
		s.mark(i.path)
	}
	for p := range s.publisher.settling { // one may be gone on both sides by now, and must not hold up the others
		s.mark(p)
	}
	paths := slices.Sorted(maps.Keys(s.dirty)) // neighbours share open directories
	absences, err := s.absences(ctx, paths)
	if err != nil {
		return plan{}, err
	}
	var general error
	var none []string
	missing := map[string]time.Time{}
	p := makePlan(func(yield func(item) bool) {
		for _, path := range paths {
			i := item{path: path, changed: s.dirty[path]}
			i.want, i.wanted = s.want.at(path)
			i.base, i.based = s.j.at(path)
			i.absence = absences[s.want.absolute(path)]
			if i.absence == Confirmed {
				i.absence, i.confirmed = Gone, true
			}
			i.waited = time.Since(s.publisher.waitingSince(path))
			delete(s.publisher.settling, path)
			s.forget(path)
			if why, no := s.rejected[path]; no {
				s.setFailing(path, why)
				continue
			}
			i.ignored = !s.m.filter.Takes(path) || !i.based && s.m.sink != nil && s.leavesOut(path, false)
			if !i.wanted && !i.based && (s.m.sink == nil || i.ignored) {
				none = append(none, path)
				delete(s.dirty, path)
				continue
			}
			if err := s.observe(&i); err != nil {
				general = s.fail(path, err)
				if general != nil {
					return
				}
				continue
			}
			if s.m.sink != nil && i.have.same && i.base.mode == 0 {
				s.j.learnMode(path, i.have.mode)
			}
			i.expires = s.want.expired[path]
			i.fresh = s.publisher.isRecent(i, missing)
			if !yield(i) {
				return
			}
		}
	}, rules{
		mode: s.m.o.Mode, preserve: s.m.o.PreserveMode, drift: s.m.o.Drift, owned: s.j.files(), share: s.m.o.MaxDelete, confirmed: confirmed,
		before: s.before, open: s.publisher.beingWritten,
	})
	p.none, s.publisher.missing = none, missing
	s.noteKept(&p)
	return p, general
}

// fail records why a path is not as wanted. It returns the error if that concerns more than this path.
func (s *session) fail(path string, err error) error {
	if isGeneral(err) || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("mirror %s: %w", s.want.absolute(path), err)
	}
	s.setFailing(path, cause(err))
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
	s.m.o.Triggers.Notify(s.j.now().seq, s.changes)
	s.changes = nil
}

// jitter keeps mirrors from doing their checks all at once.
func jitter(d time.Duration) time.Duration { return d - d/8 + rand.N(d/4+1) }

// scan marks the files on disk, if all of them have to be compared.
func (s *publisher) scan() error {
	if !s.full || s.m.sink == nil {
		return nil
	}
	clear(s.special)
	return s.markBelow(".")
}

// markBelow marks every file in the directory and below it, except the mirror's own and those that the patterns leave out.
// It does not follow links.
func (s *session) markBelow(dir string) error {
	if dir != "." && (s.m.filter.skipsDir(dir) || s.leavesOut(dir, true)) {
		return nil
	}
	entries, err := s.tree.entries(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, errFileInWay): // no directory
		return nil
	case errors.Is(err, errSymlink):
		s.noteSpecial(dir)
		return nil
	case err != nil:
		return s.fail(dir, err)
	}
	for _, e := range entries {
		rel := join(dir, e.Name())
		switch {
		case strings.HasPrefix(e.Name(), ours):
		case e.IsDir():
			if err := s.markBelow(rel); err != nil {
				return err
			}
		case e.Type().IsRegular():
			s.mark(rel)
		default:
			s.noteSpecial(rel)
		}
	}
	return nil
}

// leavesOut reports whether a path is not published because of its name.
func (s *session) leavesOut(rel string, dir bool) bool {
	return s.m.filter.leavesOut(rel, dir) && !s.want.has(LeftOut(rel))
}
