package source

import (
	"context"
	"io"
	"maps"
	"slices"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
	"syncagent/sync/template"
)

// agentReader is the template.Reader that asks the agent for the values that the cache lacks, during one rendering of a template. It
// records their versions for viewOverHTTP: if two renderings in a row begin with an empty cache and read the same versions, those
// values are all of one state of the store.
type agentReader struct {
	// ctx limits all reads. The methods of template.Reader take no context.
	ctx context.Context
	// store makes the calls to the agent.
	store Source
	// seen has the version that was read, by path. The zero version says that the path had no value.
	seen map[string]record.Version

	// areas has the lists that were read, by prefix. They answer later reads, see template_ahead.go.
	areas map[string]*area
	// readable has the agent's answers on whether a prefix may be read with all below it.
	readable map[string]bool
	// demands counts the reads that have needed a request, by each prefix above them.
	demands map[string]demand
	// listed is the number of paths in the lists that the template has asked for.
	listed int
	// ahead is the number of bytes that were read ahead.
	ahead int
}

// newAgentReader returns the reader for one rendering.
func newAgentReader(ctx context.Context, s Source) *agentReader {
	return &agentReader{
		ctx: ctx, store: s, seen: map[string]record.Version{},
		areas: map[string]*area{}, readable: map[string]bool{}, demands: map[string]demand{},
	}
}

// valueOf converts a value and its content to the type that templates use.
func valueOf(f mirror.File, text []byte) template.Value {
	return template.Value{
		Path: f.Path, Version: f.Version, Mode: f.Mode, Text: string(text),
		Expires: !f.Expires.IsZero(), ExpiresAt: f.Expires, Renewed: f.Renewed, Reload: f.Reload,
	}
}

// Get implements template.Reader. It reads the current value of a path.
func (r *agentReader) Get(path string) (v template.Value, there bool, err error) {
	v, there, known := r.getFromAreas(path)
	if !known && r.readAhead(path) {
		v, there, known = r.getFromAreas(path)
	}
	if !known {
		return r.fetch(path)
	}
	r.seen[path] = v.Version
	return v, there, nil
}

// getFromAreas is Get by the lists that were read. Known is false if they do not have the answer.
func (r *agentReader) getFromAreas(path string) (v template.Value, there, known bool) {
	a := r.areaOf(path)
	if a == nil {
		return v, false, false
	}
	v, there = a.find(path)
	if !there {
		return v, false, r.mayRead(path)
	}
	return v, true, a.texts && !a.large[path]
}

// fetch asks the agent for one value. It stops one byte beyond template.MaxText, which is enough for the template to see that the value
// is too large.
func (r *agentReader) fetch(path string) (v template.Value, there bool, err error) {
	r.seen[path] = record.Version{}
	err = r.store.Fetch(r.ctx, map[string]record.Version{path: {}}, func(f mirror.File, content io.Reader) error {
		r.seen[path] = f.Version
		text, err := io.ReadAll(io.LimitReader(content, template.MaxText+1))
		v, there = valueOf(f, text), true
		return err
	})
	return v, there, r.store.markDenial(r.ctx, path, err)
}

// List implements template.Reader. It calls fn for each value below a prefix, with its content if texts is set. Values over 256 KiB then
// come last, because each needs a download of its own.
func (r *agentReader) List(prefix string, texts bool, fn func(template.Value) error) error {
	deliver := func(v template.Value) error {
		if !texts {
			v.Text = ""
		}
		r.seen[v.Path] = v.Version
		r.listed++
		return fn(v)
	}
	a, values := r.listFromAreas(prefix, texts)
	if a == nil && r.readAhead(prefix) {
		a, values = r.listFromAreas(prefix, texts)
	}
	if a == nil && !texts && r.listWithSmallTexts(prefix) {
		a = r.areas[prefix]
		values = a.values
	}
	var large []string
	for _, v := range values {
		if texts && a.large[v.Path] {
			large = append(large, v.Path)
		} else if err := deliver(v); err != nil {
			return err
		}
	}
	if a == nil {
		fetched, err := r.fetchArea(prefix, texts, deliver)
		if err != nil {
			return r.store.markDenial(r.ctx, prefix, err)
		}
		r.keep(fetched)
		large = slices.Sorted(maps.Keys(fetched.large))
	}
	for _, path := range large {
		v, there, err := r.fetch(path)
		if there && err == nil {
			err = deliver(v)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// listFromAreas returns the values at and below a prefix, and the list that has them. That is nil if no list has the answer.
func (r *agentReader) listFromAreas(prefix string, texts bool) (*area, []template.Value) {
	a := r.areaOf(prefix)
	if a == nil || (texts && !a.texts) {
		return nil, nil
	}
	values := a.below(prefix)
	if len(values) == 0 && !r.mayRead(prefix) {
		return nil, nil
	}
	return a, values
}

// fetchArea asks the agent for a list. It calls fn for each value as it arrives, except for those whose text is wanted and too large.
func (r *agentReader) fetchArea(prefix string, texts bool, fn func(template.Value) error) (*area, error) {
	a := &area{prefix: prefix, texts: texts, large: map[string]bool{}}
	_, err := r.store.agent().Entries(r.ctx, &apiv1.ListRequest{Prefix: prefix, Values: texts}, func(e *apiv1.Entry) error {
		f, err := fileOf(e)
		if err != nil {
			return err
		}
		v := valueOf(f, e.GetValue())
		a.values = append(a.values, v)
		if texts && e.GetLarge() {
			a.large[v.Path] = true
			return nil
		}
		return fn(v)
	})
	return a, err
}
