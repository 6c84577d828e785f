package source

import (
	"context"
	"io"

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
}

// newAgentReader returns the reader for one rendering.
func newAgentReader(ctx context.Context, s Source) *agentReader {
	return &agentReader{ctx: ctx, store: s, seen: map[string]record.Version{}}
}

// valueOf converts a value and its content to the type that templates use.
func valueOf(f mirror.File, text []byte) template.Value {
	return template.Value{
		Path: f.Path, Version: f.Version, Mode: f.Mode, Text: string(text),
		Expires: !f.Expires.IsZero(), ExpiresAt: f.Expires, Renewed: f.Renewed,
	}
}

// Get implements template.Reader. It reads the current value of a path. It stops one byte beyond template.MaxText, which is enough for
// the template to see that the value is too large.
func (r *agentReader) Get(path string) (v template.Value, there bool, err error) {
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
	var large []string // the paths whose contents are not in the list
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
