package source

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"sync/atomic"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
	"syncagent/sync/template"
)

// This file gives a template one consistent state of the store. A rendering reads many values, one after the other, and must not mix
// values from before and after a write. Inside the agent it reads a snapshot. Over HTTP there are no snapshots, so the template is
// rendered again until its values are known to be of one state.
//
// A cursor is the agent's name for a state of the store. The template watches for changes from the cursor of its last rendering.

// maxRenderings is how often viewOverHTTP renders a template before it gives up.
const maxRenderings = 20

// View implements template.Store. It calls fn, perhaps several times, with a reader of the store. The reads of the last call are all of
// one state, whose cursor it returns. It keeps no values for the next View; see WithCache for that.
func (s Source) View(ctx context.Context, fn func(template.Reader) error) (cursor string, err error) {
	var cache valueCache
	err = s.view(ctx, &cache, fn)
	return cache.cursor, err
}

// cachingSource is the Source of one template. It keeps the values of the last rendering, so that the next one asks the agent only for
// those that have changed.
type cachingSource struct {
	Source
	// idle has the cache between two calls of View. A View takes it out, so that a concurrent one starts with an empty cache and need
	// not wait for a template that hangs.
	idle atomic.Pointer[valueCache]
}

// Templates find these methods by type assertions, which would fail silently.
var (
	_ mirror.Source    = (*cachingSource)(nil) // templates fetch earlier versions through it
	_ mirror.Renewer   = (*cachingSource)(nil)
	_ template.Awaiter = (*cachingSource)(nil)
	_ template.Censor  = (*cachingSource)(nil)
)

// WithCache returns s as the store of one template, with a cache of the values that it reads. HasText reports whether that template has
// been rendered from values before. It may be nil, which means no.
func WithCache(s Source, hasText func() bool) template.Store {
	s.hasText = hasText
	return &cachingSource{Source: s}
}

// View is Source.View with the cache of the last successful call.
func (s *cachingSource) View(ctx context.Context, fn func(template.Reader) error) (cursor string, err error) {
	cache := s.idle.Swap(nil)
	if cache == nil {
		cache = &valueCache{}
	}
	if err := s.view(ctx, cache, fn); err != nil {
		return "", err
	}
	cursor, cache.denied = cache.cursor, nil
	s.idle.Store(cache)
	return cursor, nil
}

// view calls fn with one state of the store. Afterwards the cache has the cursor of that state, and the values that fn has read.
// Inside the agent fn is called once, however fast the values change.
func (s Source) view(ctx context.Context, cache *valueCache, fn func(template.Reader) error) error {
	if s.direct == nil {
		return s.viewOverHTTP(ctx, cache, fn)
	}
	cursor, err := s.direct.View(func(state *kv.Direct) error {
		cache.update(ctx, state)
		_, _, err := cache.render(newAgentReader(ctx, Source{direct: state}), func(r template.Reader) error {
			return fn(s.withDenials(r))
		})
		return err
	})
	cache.cursor = cursor
	return err
}

// viewOverHTTP is view without a snapshot. It calls fn again until one of these proves that the last rendering was of one state:
//   - It has read only from the cache, whose values are all of one state.
//   - The update of the cache after it changes nothing that it has read.
//   - It has read the same versions from the agent as the rendering before it, and both began with an empty cache. Then each path had
//     its version all the time between the two. This is the only proof if the agent cannot name the changes.
func (s Source) viewOverHTTP(ctx context.Context, cache *valueCache, fn func(template.Reader) error) error {
	var before map[string]record.Version // what the last rendering has read, if it began with an empty cache
	verifiable := false                  // the cache has all that the last rendering has read
	for range maxRenderings {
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
		r := newAgentReader(ctx, s)
		asked, complete, err := cache.render(r, fn)
		readTheSame := empty && before != nil && maps.Equal(before, r.seen)
		if err != nil || !asked || readTheSame {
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

// cursor returns the cursor of the present state, which comes with the start of any list.
//
// It lists the template's prefix. If the host may no longer read that prefix, a template that has been rendered before must still run,
// to find out which values it has lost. The cursor then comes from a list of the whole store.
func (s Source) cursor(ctx context.Context) (string, error) {
	head := &apiv1.ListRequest{Prefix: cmp.Or(s.Prefix, "/"), NoEntries: true}
	cursor, err := s.agent().Entries(ctx, head, func(*apiv1.Entry) error { return errStopList })
	if errors.Is(err, errStopList) {
		err = nil
	}
	if kv.CodeOf(err) == api.CodeDenied && s.Prefix != "" && s.hasText != nil && s.hasText() {
		s.Prefix = ""
		return s.cursor(ctx)
	}
	return cursor, err
}
