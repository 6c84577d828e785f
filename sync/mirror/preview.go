package mirror

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"slices"
	"strings"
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
	j, err := peekJournal(m.journalPath, m.o.Log)
	if err != nil {
		return nil, err
	}
	how := m.continuation(j)
	if how == startsOver {
		j.ledger = newLedger()
	}
	return m.preview(ctx, j, false, how == continues)
}

// preview returns what a mirror with this journal would do; takeOver and renew are those of rootOptions.
func (m *Mirror) preview(ctx context.Context, j *journal, takeOver, renew bool) ([]Step, error) {
	s := m.newSession(j)
	s.publisher.settleFor = 0
	if _, err := s.list(ctx); err != nil {
		return nil, err
	}
	how := m.rootOptions(j)
	how.takeOver, how.renew, how.readOnly = takeOver, renew, true
	var err error
	s.root, err = openRoot(how)
	if err != nil {
		return nil, err
	}
	s.top = newTree(nil, m.owner, m.group, map[string]fingerprint{})
	s.tree = s.top
	defer s.closeDirs()
	if s.root != nil {
		defer s.root.close() //nolint:errcheck // opened for reading
		s.top.root = s.root.r
		defer s.generations.closeLive()
		if err := s.generations.openLive(); err != nil {
			return nil, err
		}
		if s.root.known {
			var found line // what the mirror would find, since it has lost its journal
			if err := s.adoptFiles(&found); err != nil {
				return nil, err
			}
			if err := errors.Join(j.ledger.apply(found), s.generations.openLive()); err != nil {
				return nil, err
			}
		}
	}
	if err := s.publisher.scan(); err != nil {
		return nil, err
	}
	p, err := s.plan(ctx, nil)
	if err != nil {
		return nil, err
	}
	return s.steps(ctx, p)
}

// steps returns the steps of a plan. A file that has the wanted content already is no step.
func (s *session) steps(ctx context.Context, p plan) ([]Step, error) {
	complete := slices.DeleteFunc(slices.Clone(p.write), func(i item) bool { return !i.have.attrs })
	same, err := s.sameContent(ctx, complete)
	if err != nil {
		return nil, err
	}
	agreed, err := s.sameContent(ctx, slices.Concat(p.conflict, untracked(p.push)))
	if err != nil {
		return nil, err
	}
	var steps []Step
	add := func(v Verb, path, reason string) { steps = append(steps, Step{v, s.want.absolute(path), reason}) }
	for _, i := range slices.Concat(p.clear, p.remove) {
		add(Remove, i.path, "")
	}
	able, err := s.writable(p)
	if err != nil {
		return nil, err
	}
	for _, i := range able {
		switch {
		case same[i.path]:
		case (i.have.kind == regular || i.have.kind == other) && (!i.based || i.base.found()):
			add(Replace, i.path, "")
		default:
			add(Write, i.path, "")
		}
	}
	for _, i := range slices.Concat(p.push, p.conflict) {
		switch {
		case agreed[i.path] && !i.modeChanged(s.m.o.PreserveMode):
		case !i.wanted || i.based && !i.remoteChange() || s.m.o.Mode == ModePush || i.localWins():
			add(Put, i.path, "")
		default:
			add(Write, i.path, "the edit in the store is the later one")
		}
	}
	for _, i := range p.drop {
		add(Delete, i.path, "")
	}
	for _, i := range slices.Concat(p.held, p.emptied) {
		add(Hold, i.path, ErrHeld.Error())
	}
	for _, i := range p.retain {
		add(Hold, i.path, s.retained[i.path])
	}
	for _, i := range p.kept {
		add(Keep, i.path, s.driftReason(i))
	}
	s.drifted = nil // they are steps already
	reasons := s.reasons()
	for _, bad := range s.problems(reasons, len(reasons)) {
		steps = append(steps, Step{Skip, bad.Path, bad.Reason})
	}
	slices.SortStableFunc(steps, func(a, b Step) int { return strings.Compare(a.Path, b.Path) })
	return steps, nil
}

// sameContent returns the paths of the items whose file has the content that the source has.
func (s *session) sameContent(ctx context.Context, items []item) (set, error) {
	same := set{}
	items = slices.DeleteFunc(slices.Clone(items), func(i item) bool { return i.have.kind != regular })
	for some := range slices.Chunk(items, chunkFiles) {
		_, err := s.fetch(ctx, some, func(i item, _ File, r io.Reader) error {
			sum := sha256.New()
			n, err := io.Copy(sum, r)
			if err != nil {
				return s.fail(i.path, err)
			}
			i.base, i.based = base{hash: hash(sum.Sum(nil)), size: n}, true
			if err := s.tree.observe(&i); err != nil {
				return s.fail(i.path, err)
			}
			if i.have.kind == regular && i.have.same {
				same[i.path] = true
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return same, nil
}
