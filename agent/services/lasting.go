//go:build linux && !client

package services

import (
	"bytes"
	"context"
	"os"

	"syncagent/agent/api"
	"syncagent/agent/mirrors"
	"syncagent/sync/spec"
	"syncagent/sync/template"
)

// retireTemplate takes the values with a TTL out of the file of a template that ends. The file gets the text that it would have had after
// their expiry, since an application may not start without it. It is removed if there is no such text, or if the store has moved on:
// the new text would then have a change that this host has not tested.
func (h *host) retireTemplate(ctx context.Context, d *Definition) error {
	state := stateOf(d.To)
	if !template.RemembersTTL(string(state)) { // the record comes first: a host that has left its group may not be allowed to ask
		expiring, err := anyHasTTL(ctx, h.env, template.RememberedIn(string(state))) // earlier releases have recorded less
		if err != nil || !expiring {
			return err
		}
	}
	inPlace, _ := os.ReadFile(d.To)
	present, unrendered := d.source(d.store(h.env)).Render(ctx)
	lasting, failed := d.lastingText(ctx, h.env)
	if err := ctx.Err(); err != nil {
		return err
	}
	for _, err := range []error{unrendered, failed} {
		if code := api.CodeOf(err); code == api.CodeUnreachable || code == api.CodeTimeout { // there may well be such a text
			return err
		}
	}
	if err := template.RemoveCopies(string(state)); err != nil {
		return err
	}
	if failed == nil && bytes.Equal(present, inPlace) {
		return state.RewriteLeftover(lasting)
	}
	return state.RemoveLeftovers(func(string, bool) bool { return true })
}

// store returns what a template is rendered from.
func (d *Definition) store(env *Env) namedStore {
	return mirrors.Source{Client: env.Agent, Prefix: d.Prefix()}
}

// source returns the text of a template, for one rendering.
func (d *Definition) source(store template.Store) *template.Source {
	t := *d.template()
	t.Prefix, t.FileMode, t.StrictExpiry = d.Prefix(), 0, spec.Unset // only the text counts
	return mirrors.TemplateSource(&t, d.To, store)
}

// lastingText renders a template as if all values with a TTL had expired.
func (d *Definition) lastingText(ctx context.Context, env *Env) ([]byte, error) {
	return d.source(lastingStore{d.store(env)}).Render(ctx)
}

// lastingStore shows only the values without a TTL.
type lastingStore struct{ namedStore }

// View implements template.Store.
func (s lastingStore) View(ctx context.Context, fn func(template.Reader) error) (string, error) {
	return s.namedStore.View(ctx, func(r template.Reader) error { return fn(lastingReader{r}) })
}

type lastingReader struct{ all template.Reader }

// Get implements template.Reader.
func (r lastingReader) Get(path string) (template.Value, bool, error) {
	v, there, err := r.all.Get(path)
	if v.Expires {
		return template.Value{}, false, err
	}
	return v, there, err
}

// List implements template.Reader.
func (r lastingReader) List(prefix string, texts bool, fn func(template.Value) error) error {
	return r.all.List(prefix, texts, func(v template.Value) error {
		if v.Expires {
			return nil
		}
		return fn(v)
	})
}

// namedStore is a store for templates that may ask for the name of their host.
type namedStore interface {
	template.Store
	template.Namer
}
