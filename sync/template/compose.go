package template

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// While the change of a file is held, its mirror may need a text of earlier values: to bring back a file that was lost, or to take
// a value out that has expired.

// archive is a Store that has earlier versions of values; Fetch is that of a mirror.Source.
type archive interface {
	Fetch(ctx context.Context, versions map[string]record.Version, fn func(mirror.File, io.Reader) error) error
}

// values returns what a rendering was made of.
func (u *Used) values() mirror.Values {
	values := make(mirror.Values, len(u.versions)+len(u.prefixes))
	maps.Copy(values, u.versions)
	for prefix := range u.prefixes {
		values.AddListed(prefix)
	}
	return values
}

// TrackValues implements mirror.Composer.
func (s *Source) TrackValues() { s.tracks.Store(true) }

// Explain implements mirror.Composer.
func (s *Source) Explain(ctx context.Context, versions map[string]record.Version) (map[string]mirror.Absence, error) {
	absences, err := s.store.Absences(ctx, versions)
	if err != nil {
		return nil, err
	}
	lifetimes, err := s.Lifetimes(ctx, versions)
	explained, used := make(map[string]mirror.Absence, len(absences)), s.latest().Used.versions
	maps.Copy(explained, absences)
	for path, l := range lifetimes {
		ended := absences[path] == mirror.Expired || absences[path] == mirror.Gone
		if ended && !l.RenewedAs.IsZero() && l.RenewedAs == used[path] {
			explained[path] = mirror.Renewed
		}
	}
	return explained, err
}

// Lifetimes implements mirror.Renewer, for the values in the text.
func (s *Source) Lifetimes(ctx context.Context, versions map[string]record.Version) (map[string]mirror.Lifetime, error) {
	store, ok := s.store.(mirror.Renewer)
	if !ok || len(versions) == 0 {
		return map[string]mirror.Lifetime{}, nil
	}
	lifetimes, err := store.Lifetimes(ctx, versions)
	return s.superseded.withExpiries(versions, lifetimes), err
}

// Compose implements mirror.Composer.
func (s *Source) Compose(ctx context.Context, values mirror.Values) (f mirror.File, ok bool, err error) {
	earlier, ok := s.store.(archive)
	if !ok {
		return f, false, nil
	}
	edition, templates := values.Edition(), s.editions.find(values.Edition())
	if templates == nil && !edition.IsZero() {
		return f, false, nil
	}
	limited, cancel := context.WithTimeout(ctx, maxTime)
	defer cancel()
	next, kept := &rendering{}, s.expiring.stillKept()
	s.superseded.update(s.goodText(), s.latest(), s.latest()) // a text may have passed since the last rendering
	_, err = s.store.View(limited, func(now Reader) error {
		now, next.read = s.noting(s.denialsOf(now))
		next.Result, next.err = s.from(limited, earlierReader{s.keeping(now, kept), limited, earlier, values, templates, s.superseded.usable(s.latest())})
		next.noteKeptAsRead()
		return ctx.Err()
	})
	if err != nil {
		return f, false, fmt.Errorf("render %s: %w", s.o.From, err)
	}
	if next.err != nil && s.latest().failed != nil { // what it has read says nothing about the values of the text that is shown
		return f, false, nil
	}
	if edition.IsZero() {
		edition = s.editionOf(next)
	}
	next.file, next.edition = s.fileOf(next, edition), edition
	s.mu.Lock()
	defer s.mu.Unlock()
	s.composed = next
	return next.file, next.err == nil, nil
}

// earlierReader reads the given versions of values, and the present ones of paths on which these do not depend.
type earlierReader struct {
	*keepingReader // of the present values
	ctx            context.Context
	store          archive
	values         mirror.Values
	templates      map[string]templateFile // of their edition
	fetched        map[string]Value        // from the store so far, by path
}

var errNotKept = errors.New("the store does not have an earlier version any more")

// Get implements Reader.
func (r earlierReader) Get(path string) (value Value, there bool, err error) {
	v, pinned := r.values.Get(path)
	if kept, _ := findListed(r.emptied, path); !pinned || (!v.IsZero() && v == kept.Version) {
		return r.keepingReader.Get(path)
	}
	if v.IsZero() {
		return value, false, nil
	}
	err = r.read(map[string]record.Version{path: v}, func(found Value) error { value = found; return nil })
	return value, err == nil, err
}

// List implements Reader.
func (r earlierReader) List(prefix string, texts bool, fn func(Value) error) error {
	return r.list(prefix, texts, false, fn)
}

// list implements keeper.
func (r earlierReader) list(prefix string, texts, safe bool, fn func(Value) error) error {
	left := map[string]record.Version{}
	for path, v := range r.values.Shown() {
		if record.Covers(prefix, path) {
			left[path] = v
		}
	}
	if !safe && !r.allSafe { // the values may name a version that has expired, and that only a safe list still has
		for c := range r.candidatesIn(prefix) {
			if left[c.Path] == c.Version {
				delete(left, c.Path)
			}
		}
	}
	for _, kept := range r.emptied { // only an empty safe list gets it
		if left[kept.Path] == kept.Version {
			delete(left, kept.Path)
		}
	}
	err := r.keepingReader.list(prefix, texts, safe, func(value Value) error {
		if v, pinned := r.values.Get(value.Path); pinned && v != value.Version {
			if !v.IsZero() {
				left[value.Path] = v
			}
			return nil
		}
		delete(left, value.Path)
		return fn(value)
	})
	if err != nil {
		return err
	}
	return r.read(left, fn)
}

// read calls fn for each of the versions.
func (r earlierReader) read(versions map[string]record.Version, fn func(Value) error) error {
	missing := map[string]record.Version{}
	for path, v := range versions {
		value := r.fetched[path]
		if value.Version != v {
			missing[path] = v
		} else if err := fn(value); err != nil {
			return err
		}
	}
	if len(missing) == 0 {
		return nil
	}
	left := len(missing)
	err := r.store.Fetch(r.ctx, missing, func(f mirror.File, content io.Reader) error {
		if f.Version != missing[f.Path] {
			return nil
		}
		text, err := io.ReadAll(io.LimitReader(content, MaxText+1))
		if err != nil {
			return err
		}
		left--
		r.fetched[f.Path] = Value{Path: f.Path, Version: f.Version, Mode: f.Mode, Text: string(text), Reload: f.Reload}
		return fn(r.fetched[f.Path])
	})
	if err == nil && left > 0 {
		return errNotKept
	}
	return err
}
