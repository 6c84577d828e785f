package mirror

import (
	"context"
	"sync"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
)

// A source reports a renewal as a change to the version that it showed before, with a later expiry. It starts no pass: the next one finds
// the new expiry. The journal gets it only when the session ends, so after a crash the mirror asks a Renewer before it lets a file expire.

// Renewer is a Source that shows a renewed value under one version.
type Renewer interface {
	// Lifetimes returns those of versions with a TTL, by path. They may have been replaced, or have expired.
	Lifetimes(ctx context.Context, versions map[string]record.Version) (map[string]Lifetime, error)
}

// Lifetime is that of a version with a TTL, with all its renewals.
type Lifetime struct {
	Expires time.Time
	Renewed time.Time // when the last renewal was written; zero: this host has seen none
}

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

// adoptEqual takes the writes out of a plan that would only give a file with a TTL another version with a TTL. The source cannot always
// show such a value under the version of the file: it may have had other bytes in between, or its agent may be of an earlier release.
func (s *session) adoptEqual(ctx context.Context, p *plan.Plan) error {
	var candidates []plan.Item
	for _, i := range p.Write {
		if i.MayBeRenewed() {
			candidates = append(candidates, i)
		}
	}
	same, err := s.fetcher.SameContent(ctx, candidates)
	if err != nil || len(same) == 0 {
		return err
	}
	var n journal.Record
	for _, i := range candidates {
		if same[i.Path] {
			i.Base.Version, i.Base.Expires = i.Desired.Version, i.Desired.Expires
			n.Base = append(n.Base, journal.NewFile(i.Path, "", i.Base))
			p.InSync = append(p.InSync, i.Path)
		}
	}
	p.DropChanges(func(i plan.Item) bool { return same[i.Path] })
	return s.j.Append(n)
}

// saveExpiries records the renewals of a session that ends.
func (s *session) saveExpiries() error {
	s.moveExpiries()
	return s.j.SaveRenewals()
}
