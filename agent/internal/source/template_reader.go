package source

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/internal/kv"
	"syncagent/crdtstore/record"
	"syncagent/sync/mirror"
	"syncagent/sync/template"
)

// maxReadings is how often View reads until nothing changes meanwhile.
const maxReadings = 20

// View implements template.Store.
func (s Source) View(ctx context.Context, fn func(template.Reader) error) (cursor string, err error) {
	var cache valueCache
	err = s.view(ctx, &cache, fn)
	return cache.cursor, err
}

// view calls fn with one state of the store, and leaves its cursor and the values that fn has read in the cache. The agent reads one
// snapshot, however fast values change.
func (s Source) view(ctx context.Context, cache *valueCache, fn func(template.Reader) error) error {
	if s.direct == nil {
		return s.viewOverHTTP(ctx, cache, fn)
	}
	cursor, err := s.direct.View(func(state *kv.Direct) error {
		cache.update(ctx, state)
		_, _, err := cache.render(newReader(ctx, Source{direct: state}), fn)
		return err
	})
	cache.cursor = cursor
	return err
}

// viewOverHTTP is view for a transport on which no state outlives a call. A rendering is of one state in three cases:
//   - It has read only from the cache.
//   - An update after it changes nothing that it has read.
//   - It has read the same versions from the agent as the rendering before it, and neither has used the cache. Then each path had its
//     version from the first reading to the second. This is the only way with agents of earlier releases.
func (s Source) viewOverHTTP(ctx context.Context, cache *valueCache, fn func(template.Reader) error) error {
	var before map[string]record.Version
	verifiable := false // the cache has all that the last rendering has read
	for range maxReadings {
		changed := cache.update(ctx, s.agent())
		if verifiable && !changed {
			return nil
		}
		empty := cache.cursor == ""
		if empty {
			cursor, err := s.cursor(ctx)
			if err != nil {
				return err
			}
			cache.cursor = cursor
		}
		r := newReader(ctx, s)
		asked, complete, err := cache.render(r, fn)
		if err != nil || !asked || empty && before != nil && maps.Equal(before, r.seen) {
			return err
		}
		before, verifiable = nil, complete
		if empty {
			before = r.seen
		}
		if !complete {
			cache.values, cache.lists = nil, nil
		}
	}
	return errors.New("the values change all the time")
}

// cursor returns the cursor of the present state.
func (s Source) cursor(ctx context.Context) (string, error) {
	cursor, err := s.agent().Entries(ctx, &apiv1.ListRequest{Prefix: cmp.Or(s.Prefix, "/")}, func(*apiv1.Entry) error { return errFirst })
	if errors.Is(err, errFirst) {
		err = nil
	}
	if codeOf(err) == api.CodeDenied && s.Prefix != "" && s.hasText != nil && s.hasText() { // its reads find out what it has lost
		s.Prefix = ""
		return s.cursor(ctx)
	}
	return cursor, err
}

var errFirst = errors.New("the cursor comes with the first entry")

// reader reads values for a template, and notes what it saw.
type reader struct {
	ctx   context.Context
	store Source
	seen  map[string]record.Version // zero: there was nothing
}

func newReader(ctx context.Context, s Source) *reader {
	return &reader{ctx: ctx, store: s, seen: map[string]record.Version{}}
}

func valueOf(f mirror.File, text []byte) template.Value {
	return template.Value{
		Path: f.Path, Version: f.Version, Mode: f.Mode, Text: string(text),
		Expires: !f.Expires.IsZero(), ExpiresAt: f.Expires, Renewed: f.Renewed,
	}
}

// Get implements template.Reader.
func (r *reader) Get(path string) (v template.Value, there bool, err error) {
	r.seen[path] = record.Version{}
	err = r.store.Fetch(r.ctx, map[string]record.Version{path: {}}, func(f mirror.File, content io.Reader) error {
		r.seen[path] = f.Version
		text, err := io.ReadAll(io.LimitReader(content, template.MaxText+1))
		v, there = valueOf(f, text), true
		return err
	})
	return v, there, r.store.markDenial(r.ctx, path, err)
}

// List implements template.Reader.
func (r *reader) List(prefix string, texts bool, fn func(template.Value) error) error {
	var large []string // their texts are not in the list
	_, err := r.store.agent().Entries(r.ctx, &apiv1.ListRequest{Prefix: prefix, Values: texts}, func(e *apiv1.Entry) error {
		if texts && e.GetLarge() {
			large = append(large, e.GetPath())
			return nil
		}
		f, err := fileOf(e)
		if err != nil {
			return err
		}
		r.seen[f.Path] = f.Version
		return fn(valueOf(f, e.GetValue()))
	})
	if err != nil {
		return r.store.markDenial(r.ctx, prefix, err)
	}
	for _, path := range large {
		v, there, err := r.Get(path)
		if there && err == nil {
			err = fn(v)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
