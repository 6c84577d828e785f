//go:build linux && !client

package services

import (
	"context"
	"errors"

	"syncagent/agent/services/unit"
	"syncagent/sync/template"
)

// A service is tried even if it has no values, so that the admin who publishes it learns of a typo. But nobody watches a host that comes
// to the file later, and its own values may not exist yet. There, such a service waits for them, and the others go into force.

// comesLateTo reports whether a file was published before this host opted in, or entered one of its groups.
func (h *host) comesLateTo(s *Signed) bool {
	return s.Serial < uint64(max(h.Since, h.Entered)) || s.Same(remembered(h.InForce))
}

// awaitsValues reports whether a mirror has no values, or a template needs one that is missing or lists an empty prefix.
func (d *Definition) awaitsValues(ctx context.Context, env *Env) bool {
	if d.Kind == unit.Mirror {
		var c Content
		c.addMirror(ctx, env, d)
		return c.Values == 0
	}
	lists := &emptyLists{namedStore: d.store(env)}
	_, err := d.source(lists).Render(ctx)
	_, missing := errors.AsType[*template.MissingError](err)
	return missing || lists.seen
}

// emptyLists is a store that notes whether a list had no value.
type emptyLists struct {
	namedStore
	seen bool
}

// View implements template.Store.
func (s *emptyLists) View(ctx context.Context, fn func(template.Reader) error) (string, error) {
	return s.namedStore.View(ctx, func(r template.Reader) error { return fn(emptyListReader{r, &s.seen}) })
}

type emptyListReader struct {
	template.Reader
	seen *bool
}

// List implements template.Reader.
func (r emptyListReader) List(prefix string, texts bool, fn func(template.Value) error) error {
	empty := true
	err := r.Reader.List(prefix, texts, func(v template.Value) error {
		empty = false
		return fn(v)
	})
	if err == nil && empty {
		*r.seen = true
	}
	return err
}
