//go:build linux && !client

package services

import (
	"context"
	"errors"
	"maps"
	"path"
	"path/filepath"
	"slices"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/services/unit"
	"syncagent/internal/record"
	"syncagent/sync/template"
)

// Content is what the store has for a definition, as this host sees it.
type Content struct {
	Values  int
	Unknown string   // why there may be others; empty: there are none
	Problem string   // why a template has no text
	Missing bool     // the problem is a value that it needs
	Empty   []string // prefixes without a value; {self} makes one for each host

	Lasting, Expiring []string // the files, by whether they have a value with a TTL
	Shrinking         []string // in neither of them: rendered files that have such values, and a text without them
}

// Survey returns the content of a definition on the hosts with these names.
func Survey(ctx context.Context, env *Env, written *Definition, hosts []string) (c Content) {
	if !written.HasSelf() {
		hosts = []string{Self}
	}
	if len(hosts) == 0 {
		c.Unknown = "the group has no host yet"
	}
	surveyed := map[string]bool{} // hosts may differ only in their destinations
	for _, name := range hosts {
		d, err := written.On(name)
		if err != nil {
			continue // CheckAgainst refuses that in a new file
		}
		values := c.Values
		if d.Kind == unit.Render {
			c.addTemplate(ctx, env, &d)
		} else {
			c.addMirror(ctx, env, &d)
		}
		source := d.From + " " + d.template().Prefix
		if surveyed[source] {
			c.Values = values
		}
		surveyed[source] = true
	}
	for _, list := range []*[]string{&c.Empty, &c.Lasting, &c.Expiring, &c.Shrinking} {
		slices.Sort(*list)
		*list = slices.Compact(*list)
	}
	return c
}

func (c *Content) addMirror(ctx context.Context, env *Env, d *Definition) {
	takes, before := d.Takes(), c.Values
	for e, err := range env.Agent.ListAll(ctx, d.From) {
		if err != nil {
			c.Unknown = api.ErrorOf(err).Message
			return
		}
		below := record.Relative(d.From, e.Path)
		file := filepath.Join(d.To, below)
		switch {
		case e.Path == d.From && filepath.Base(d.To) == path.Base(d.From): // a single value
			file = d.To
		case e.Path == d.From:
			file = filepath.Join(d.To, path.Base(d.From))
		case !takes(below):
			continue
		}
		c.Values++
		c.addFile(file, !e.Expires.IsZero())
	}
	if c.Values == before && !d.Publishes() {
		c.Empty = append(c.Empty, d.From)
	}
}

func (c *Content) addFile(file string, expires bool) {
	if expires {
		c.Expiring = append(c.Expiring, file)
	} else {
		c.Lasting = append(c.Lasting, file)
	}
}

// addTemplate renders a template of the store, which sees nothing of the host that runs it. Its own value counts, too.
func (c *Content) addTemplate(ctx context.Context, env *Env, d *Definition) {
	prefix := d.Prefix()
	if prefix != "/" && isEmpty(ctx, env, prefix) {
		c.Empty = append(c.Empty, prefix)
	}
	if !d.FromStore() {
		c.Unknown = "the template is a file on the hosts"
		return
	}
	source := d.source(d.store(env))
	_, err := source.Render(ctx)
	if err != nil && api.CodeOf(err) != api.CodeInternal { // the agent has refused this caller or cannot answer, which says nothing of the hosts
		c.Unknown = api.ErrorOf(err).Message
		return
	}
	if err != nil {
		c.Problem, c.Unknown = oneLine(err), "it has no text on this host"
		_, c.Missing = errors.AsType[*template.MissingError](err)
		return
	}
	used, _ := source.Values()
	maps.DeleteFunc(used, func(_ string, v record.Version) bool { return v.IsZero() })
	expiring, err := anyHasTTL(ctx, env, mayHaveTTL(ctx, env, used))
	if err != nil {
		c.Unknown = api.ErrorOf(err).Message
	}
	c.Values += len(used)
	if expiring {
		if _, err := d.lastingText(ctx, env); err == nil {
			c.Shrinking = append(c.Shrinking, d.To)
			return
		}
	}
	c.addFile(d.To, expiring)
}

// isEmpty reports whether a prefix is known to have no value.
func isEmpty(ctx context.Context, env *Env, prefix string) bool {
	count, err := ask(ctx, env, env.Agent.KV.Count, &apiv1.CountRequest{Prefix: prefix})
	return err == nil && count.GetCount() == 0
}

// mayHaveTTL returns the values of a template without those that a list shows to have no TTL. anyHasTTL needs a request for each.
func mayHaveTTL(ctx context.Context, env *Env, used map[string]record.Version) map[string]record.Version {
	rest := maps.Clone(used)
	for paths := range slices.Chunk(slices.Sorted(maps.Keys(used)), api.MaxListed) {
		_, _ = env.Agent.Entries(ctx, &apiv1.ListRequest{Paths: paths}, func(e *apiv1.Entry) error { // anyHasTTL reports a lasting error
			if e.GetExpires() == nil {
				delete(rest, e.GetPath())
			}
			return nil
		})
	}
	return rest
}

// anyHasTTL reports whether one of the values of a template has a TTL, or has expired. One that this host may not read has none.
func anyHasTTL(ctx context.Context, env *Env, used map[string]record.Version) (bool, error) {
	for path := range used {
		r, err := ask(ctx, env, env.Agent.KV.History, &apiv1.HistoryRequest{Path: path, Limit: 1})
		if code := api.CodeOf(err); err != nil && code != api.CodeNotFound && code != api.CodeDenied {
			return false, err
		}
		if slices.ContainsFunc(r.GetEntries(), func(e *apiv1.Entry) bool { return e.GetExpires() != nil }) {
			return true, nil
		}
	}
	return false, nil
}
