package source

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore/record"
	"syncagent/sync/mirror"
	"syncagent/sync/template"
)

// cachingSource is the Source of one template. It keeps the values of the last rendering, so that the next one asks the agent only for
// those that have changed.
type cachingSource struct {
	Source
	kept atomic.Pointer[valueCache] // nil while a View has it: another one must not wait for a template that hangs
}

// Callers find these methods by type assertions, which would fail silently.
var (
	_ mirror.Source    = (*cachingSource)(nil) // templates fetch earlier versions through it
	_ mirror.Renewer   = (*cachingSource)(nil)
	_ template.Awaiter = (*cachingSource)(nil)
)

// WithCache returns the store for one template. HasText reports whether that template has read values before; it may be nil.
func WithCache(s Source, hasText func() bool) template.Store {
	s.hasText = hasText
	return &cachingSource{Source: s}
}

// View implements template.Store.
func (s *cachingSource) View(ctx context.Context, fn func(template.Reader) error) (cursor string, err error) {
	cache := s.kept.Swap(nil)
	if cache == nil {
		cache = &valueCache{}
	}
	if err := s.view(ctx, cache, fn); err != nil {
		return "", err
	}
	cursor, cache.denied = cache.cursor, nil
	s.kept.Store(cache)
	return cursor, nil
}

// valueCache is what a rendering has read. Each value was read at the cursor or later, so after update all are of one state.
type valueCache struct {
	cursor string
	values map[string]template.Value // by path; a zero version says that there is no value
	lists  map[listing][]template.Value
	denied map[read]error // in this View: a right may come back without a change of any value
}

// read is a call of template.Reader: List if list is set, else Get.
type read struct {
	path string
	list bool
}

// listing is a call of template.Reader.List. Its values are kept in ascending order of their paths.
type listing struct {
	prefix string
	texts  bool
}

func byPath(v template.Value, path string) int { return strings.Compare(v.Path, path) }

var errLarge = errors.New("a list does not include large values")

// update brings the cache to the present state, and reports whether that has changed any value. If the agent cannot name the changes,
// as those of earlier releases never can, it empties the cache, cursor and all.
func (c *valueCache) update(ctx context.Context, agent transport) (changed bool) {
	prefixes := slices.Collect(maps.Keys(c.values))
	for l := range c.lists {
		prefixes = append(prefixes, l.prefix)
	}
	if len(prefixes) == 0 {
		*c = valueCache{}
		return true
	}
	r := &apiv1.ListRequest{ChangedAfter: c.cursor, Values: true}
	if len(prefixes) <= api.MaxListed { // else all changes come, and set picks from them
		r.Paths = prefixes
	}
	cursor, err := agent.Entries(ctx, r, func(e *apiv1.Entry) error {
		if e.GetLarge() {
			return errLarge
		}
		f, err := fileOf(e)
		if err != nil {
			return err
		}
		changed = c.set(valueOf(f, e.GetValue())) || changed
		return nil
	})
	if err != nil { // if it lasts, the rendering meets it again and reports it
		*c = valueCache{}
		return true
	}
	c.cursor = cursor
	return changed
}

// set puts a value wherever the cache has its path, and reports whether it differs from what was there.
func (c *valueCache) set(v template.Value) (changed bool) {
	if old, ok := c.values[v.Path]; ok {
		c.values[v.Path], changed = v, old != v
	}
	name := v
	name.Text = ""
	for prefix := range record.Prefixes(v.Path) {
		changed = c.setIn(listing{prefix, true}, v) || changed
		changed = c.setIn(listing{prefix, false}, name) || changed
	}
	return changed
}

func (c *valueCache) setIn(l listing, v template.Value) (changed bool) {
	list, kept := c.lists[l]
	i, there := slices.BinarySearchFunc(list, v.Path, byPath)
	switch gone := v.Version.IsZero(); {
	case !kept, gone && !there, there && list[i] == v:
		return false
	case gone:
		c.lists[l] = slices.Delete(list, i, i+1)
	case there:
		list[i] = v
	default:
		c.lists[l] = slices.Insert(list, i, v)
	}
	return true
}

// render calls fn with a reader of the cache, which asks the agent for what the cache lacks. Afterwards the cache has exactly what fn
// has read. Complete is false if a read failed, because it may succeed in a later state. A denial counts as an answer.
func (c *valueCache) render(agent *reader, fn func(template.Reader) error) (asked, complete bool, err error) {
	r := &cacheReader{agent: agent, old: *c, cache: c}
	c.values, c.lists = map[string]template.Value{}, map[listing][]template.Value{}
	if c.denied == nil {
		c.denied = map[read]error{}
	}
	err = fn(r)
	return r.asked, !r.failed, err
}

// cacheReader moves what a rendering reads from the old content of a cache to the new one.
type cacheReader struct {
	agent  *reader
	old    valueCache
	cache  *valueCache
	asked  bool // the agent
	failed bool // what the agent was asked is not in the cache
}

// Get implements template.Reader.
func (r *cacheReader) Get(path string) (v template.Value, there bool, err error) {
	v, ok := r.cache.values[path]
	if !ok {
		v, ok = r.old.values[path]
	}
	if !ok {
		err = r.ask(read{path: path}, func() (err error) {
			v, _, err = r.agent.Get(path)
			return err
		})
		if err != nil {
			return v, false, err
		}
		v.Path = path
	}
	r.cache.values[path] = v
	return v, !v.Version.IsZero(), nil
}

// List implements template.Reader.
func (r *cacheReader) List(prefix string, texts bool, fn func(template.Value) error) error {
	l := listing{prefix, texts}
	list, ok := r.cache.lists[l]
	if !ok {
		list, ok = r.old.lists[l]
	}
	if !ok {
		return r.ask(read{path: prefix, list: true}, func() error { return r.listAnew(l, fn) })
	}
	r.cache.lists[l] = list
	for _, v := range list {
		if err := fn(v); err != nil {
			return err
		}
	}
	return nil
}

// ask makes a call to the agent, unless that has denied it already. A denial is an answer like a value: otherwise one backend that names
// a forbidden path would keep a template from ever seeing one state of values that change.
func (r *cacheReader) ask(what read, call func() error) error {
	if err := r.cache.denied[what]; err != nil {
		return err
	}
	r.asked = true
	err := call()
	if codeOf(err) == api.CodeDenied {
		r.cache.denied[what] = err
	} else if err != nil {
		r.failed = true
	}
	return err
}

// listAnew lists what the cache lacks. Fn sees each value before it is kept, so the limits of a template bound the cache, too.
func (r *cacheReader) listAnew(l listing, fn func(template.Value) error) error {
	var list []template.Value
	err := r.agent.List(l.prefix, l.texts, func(v template.Value) error {
		list = append(list, v)
		return fn(v)
	})
	if err != nil {
		return err
	}
	slices.SortFunc(list, func(a, b template.Value) int { return byPath(a, b.Path) })
	r.cache.lists[l] = list
	return nil
}
