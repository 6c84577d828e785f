package source

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/internal/record"
	"syncagent/sync/template"
)

// valueCache has the values that the last rendering of a template has read, so that the next one need not ask the agent for them.
// Call update to bring it to the present state of the store, and then render. The zero value is an empty cache. It is not safe for
// concurrent use.
type valueCache struct {
	// cursor is the agent's name for a state of the store. Each value was read in that state or later, so the changes since the cursor
	// bring all of them to one state. It is empty if the cache has no such state. Source.view then sets it.
	cursor string
	// values has the results of Get, by path. A zero version says that the path has no value.
	values map[string]template.Value
	// lists has the results of List, each sorted by path.
	lists map[listing][]template.Value
	// denied has the errors of the reads that the agent has denied. cachingSource.View clears it when it has a consistent rendering,
	// because a permission can come back without a change of any value.
	denied map[read]error
}

// listing identifies a call of template.Reader.List.
type listing struct {
	// prefix is the part of the store that was listed.
	prefix string
	// texts says that the list has the contents of the values, and not only their names.
	texts bool
}

// read identifies a call of template.Reader.
type read struct {
	// path is the path of a Get, or the prefix of a List.
	path string
	// list says that the call is List.
	list bool
}

// byPath compares a value with a path, to sort and search the lists.
func byPath(v template.Value, path string) int { return strings.Compare(v.Path, path) }

// errLarge ends an update that meets a large value, whose content does not come with a list.
var errLarge = errors.New("a list does not include large values")

// update brings the cache to the present state by asking the agent for the changes since the cursor. It reports whether any cached value
// has changed. If the agent cannot name the changes, it empties the cache and reports true.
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
	if len(prefixes) <= api.MaxListed { // otherwise the agent lists all changes, and set ignores the others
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
	if err != nil { // a lasting error comes again in the rendering, which reports it
		*c = valueCache{}
		return true
	}
	c.cursor = cursor
	return changed
}

// set applies one change to all results that cover its path, and reports whether any of them has changed. A value with a zero version
// is a delete.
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

// setIn applies one change to one list, if the cache has that list. It reports whether the list has changed.
func (c *valueCache) setIn(l listing, v template.Value) (changed bool) {
	list, cached := c.lists[l]
	i, there := slices.BinarySearchFunc(list, v.Path, byPath)
	switch gone := v.Version.IsZero(); {
	case !cached, gone && !there, there && list[i] == v:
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

// render calls fn with a reader that answers from the cache, and asks the agent for what the cache lacks. Afterwards the cache has
// exactly what fn has read.
//
// Asked reports whether the agent was asked at all. Complete is false if a read has failed: the cache lacks that value, so update would
// not notice a change of it. A denied read does not count as failed.
func (c *valueCache) render(agent *agentReader, fn func(template.Reader) error) (asked, complete bool, err error) {
	r := &cacheReader{agent: agent, old: *c, cache: c}
	c.values, c.lists = map[string]template.Value{}, map[listing][]template.Value{}
	if c.denied == nil {
		c.denied = map[read]error{}
	}
	err = fn(r)
	return r.asked, !r.failed, err
}

// cacheReader is the template.Reader of one rendering. It copies each result that the rendering uses from the old content of the cache
// to the new one, so that values which the template no longer reads drop out.
type cacheReader struct {
	// agent reads what the cache lacks.
	agent *agentReader
	// old is the content of the cache before this rendering.
	old valueCache
	// cache is being filled with what this rendering reads.
	cache *valueCache
	// asked is set once a read has gone to the agent.
	asked bool
	// failed is set once such a read has failed for another reason than a denial.
	failed bool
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
		return r.ask(read{path: prefix, list: true}, func() error { return r.listFromAgent(l, fn) })
	}
	r.cache.lists[l] = list
	for _, v := range list {
		if err := fn(v); err != nil {
			return err
		}
	}
	return nil
}

// ask makes a call to the agent, unless the agent has already denied the same read. A denial is cached like a value. Otherwise a
// template that names one forbidden path would ask the agent in every rendering, and might never be known to have read one state.
func (r *cacheReader) ask(what read, call func() error) error {
	if err := r.cache.denied[what]; err != nil {
		return err
	}
	r.asked = true
	err := call()
	if kv.CodeOf(err) == api.CodeDenied {
		r.cache.denied[what] = err
	} else if err != nil {
		r.failed = true
	}
	return err
}

// listFromAgent reads a list that the cache lacks, and adds it. Fn sees each value as it arrives and can end the list, so the
// template's limits on what it reads also bound the cache.
func (r *cacheReader) listFromAgent(l listing, fn func(template.Value) error) error {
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
