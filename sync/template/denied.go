package template

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// A read that the policy denies is an error. But a host that has lost a right must be able to get rid of the values, so a denial counts
// as absence for the paths and lists of the last text, and the file reports it as its fault:
//
//   - If there is a text without the values, it is held until Accept; see memory.go.
//   - If there is none, the mirror offers to remove the file; see NeedsWithdrawn.
//
// Any other denied path is an error, so a new template without its rights still fails.

var errWithdrawn = errors.New("the policy no longer lets this host read it, and nobody deleted it")

// denials reads a store, and takes the denial of what the last text depends on for absence.
type denials struct {
	store Reader
	had   mirror.Values

	first  error // of those denials
	failed bool  // such a read has failed for another reason
}

// denialsOf returns the reader for one rendering.
func (s *Source) denialsOf(store Reader) *denials {
	if s.o.Once {
		return &denials{store: store}
	}
	return &denials{store: store, had: s.remembered()}
}

// Get implements Reader.
func (d *denials) Get(path string) (Value, bool, error) {
	v, there, err := d.store.Get(path)
	return v, there, d.judge(path, err)
}

// List implements Reader.
func (d *denials) List(prefix string, texts bool, fn func(Value) error) error {
	return d.judge(prefix, d.store.List(prefix, texts, fn))
}

// judge returns what remains of the error of a read.
func (d *denials) judge(path string, err error) error {
	if err == nil {
		return nil
	}
	if _, had := d.had.Get(path); !had {
		return err
	}
	if !errors.Is(err, mirror.ErrDenied) {
		d.failed = true
		return err
	}
	d.first = cmp.Or(d.first, fmt.Errorf("%s: the policy does not let this host read it, so the file is made without it", path))
	return nil
}

// checkGranted returns an error that wraps errHeld if the host has just been given a right, and the values have not followed yet. They
// would look like an empty list.
func (s *Source) checkGranted(ctx context.Context, r *rendering) error {
	s.mu.Lock()
	granted := s.denied && !s.accepted && r.failed == nil
	s.mu.Unlock()
	if !granted {
		return nil
	}
	return s.checkArrived(ctx, &r.Used)
}

// explainWithdrawn returns the error of a failed rendering. It wraps errWithdrawn if the last text has values that the host may no
// longer read.
func (s *Source) explainWithdrawn(ctx context.Context, r *rendering) error {
	if s.o.Once || r.isHeld() || r.denials.failed {
		return r.err
	}
	lacking := s.remembered().Shown()
	maps.DeleteFunc(lacking, func(path string, _ record.Version) bool { return !r.Used.versions[path].IsZero() })
	if len(lacking) == 0 {
		return r.err
	}
	absences, _ := s.store.Absences(ctx, lacking) // a failed rendering is repeated
	first := ""
	for path := range lacking {
		if absences[path] == mirror.Withdrawn && (first == "" || path < first) {
			first = path
		}
	}
	if first == "" {
		return r.err
	}
	return fmt.Errorf("%s: %w, but there is no text without it: %w", first, errWithdrawn, r.err)
}

// HasWithdrawn reports whether the last text has values that the host may no longer read, and nobody has agreed to drop them.
func (s *Source) HasWithdrawn() bool { return errors.Is(s.latest().err, errWithdrawn) }

// NeedsWithdrawn reports whether the template cannot be rendered without such values. Only the removal of its file ends them then.
func (s *Source) NeedsWithdrawn() bool {
	last := s.latest()
	return errors.Is(last.err, errWithdrawn) && !last.isHeld()
}
