package mirror

import (
	"context"
	"sync"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/step"
)

// The source recognises renewals, and the mirror compares no bytes for that. The source reports one as a change to the version that it
// showed before, with a later expiry. That starts no pass: the next one finds the new expiry. The journal gets it only when the session
// ends, so after a crash the mirror asks a Renewer before it lets a file expire.

// Renewer is a Source that shows a renewed value under one version.
type Renewer interface {
	// Lifetimes returns those of versions, by path. The versions may have been replaced, or have expired.
	Lifetimes(ctx context.Context, versions map[string]record.Version) (map[string]Lifetime, error)
}

// Lifetime says how a version ends. Its fields are Expires (with all renewals), RenewedAs (the version that the path shows, if that has
// a TTL and the same bytes and mode) and Deleted (the delete that the path shows). The zero value of each is none, or not known.
type Lifetime = step.Lifetime

// renewals sorts the renewals out of what a source shows. It is safe for concurrent use.
type renewals struct {
	mu      sync.Mutex
	shown   map[string]record.Version // with a TTL, by the source's paths
	renewed map[string]File           // since the last take
}

func newRenewals() *renewals {
	return &renewals{shown: map[string]record.Version{}, renewed: map[string]File{}}
}

// absorb notes what a path shows, and reports whether that is a renewal.
func (r *renewals) absorb(c Change) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case c.Deleted || c.Expires.IsZero():
		delete(r.shown, c.Path)
	case r.shown[c.Path] == c.Version:
		r.renewed[c.Path] = c.File
		return true
	default:
		r.shown[c.Path] = c.Version
	}
	return false
}

func (r *renewals) take() map[string]File {
	r.mu.Lock()
	defer r.mu.Unlock()
	renewed := r.renewed
	r.renewed = map[string]File{}
	return renewed
}

// moveExpiries applies the renewals that have come, in memory.
func (s *session) moveExpiries() {
	for path, f := range s.renewals.take() {
		rel := s.desired.Relative(path)
		s.desired.Renew(rel, f.Version, f.Expires)
		s.j.Renew(rel, f.Version, f.Expires)
	}
}

// adoptRenewals gives files the version under which the source shows their renewal, before a plan could take that for a change.
func (s *session) adoptRenewals(ctx context.Context) error {
	asked := map[string]record.Version{}
	for path := range s.todo.marked() {
		b, _ := s.j.Base(path)
		d, _ := s.desired.At(path)
		bothExpire := !b.Expires.IsZero() && !d.Expires.IsZero()
		if bothExpire && b.Version != d.Version && b.Left == nil {
			asked[s.desired.Absolute(path)] = b.Version
		}
	}
	lifetimes, err := s.fetcher.Lifetimes(ctx, asked)
	var n journal.Record
	for abs, l := range lifetimes {
		path := s.desired.Relative(abs)
		if d := s.desired.Files[path]; l.RenewedAs == d.Version {
			b, _ := s.j.Base(path)
			b.Version, b.Expires = d.Version, d.Expires
			s.noteRenewedAs(path, d)
			n.Base = append(n.Base, journal.NewFile(path, "", b))
		}
	}
	if len(n.Base) == 0 {
		return err
	}
	s.saveLeases()
	return s.j.Append(n)
}

// saveExpiries records the renewals of a session that ends.
func (s *session) saveExpiries() error {
	s.moveExpiries()
	return s.j.SaveRenewals()
}
