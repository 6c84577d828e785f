package changelog

import (
	"context"
	"encoding/hex"
	"maps"
	"slices"
	"strings"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/crdtstore"
	"syncagent/internal/deployrecord"
	"syncagent/internal/record"
)

// Find returns the change that has a write or a policy whose ID begins with these hex digits.
func (l *Log) Find(ctx context.Context, id string) (*Change, error) {
	start, _ := hex.DecodeString(id[:api.ShortID-1]) // the caller has checked it
	begins := func(of record.ID) bool {
		return slices.Equal(of[:len(start)], start) && strings.HasPrefix(of.String(), id)
	}
	related, err := l.related(ctx, begins)
	if err != nil {
		return nil, err
	}
	writes, err := l.Snapshot.FindWrites(ctx, func(of record.ID) bool { return begins(of) || related[of] })
	if err != nil {
		return nil, err
	}
	g := l.newGrouper("/", true)
	for _, w := range writes {
		_ = g.add(w) // it never fails
	}
	found := slices.DeleteFunc(g.finish(), func(c *Change) bool {
		hasWrite := slices.ContainsFunc(c.writes, func(v record.Version) bool { return begins(v.Write) })
		return !begins(c.id) && !hasWrite && !slices.ContainsFunc(c.policies, begins)
	})
	if len(found) > 1 { // a heartbeat is not what the user means
		found = slices.DeleteFunc(found, func(c *Change) bool { return c.own })
	}
	switch {
	case len(found) == 0:
		return nil, api.Errorf(api.CodeNotFound, "no change %s that this caller may read", id).
			WithHint("an old one may have left the history, and a new one may not have arrived")
	case len(found) > 1:
		return nil, api.Errorf(api.CodeBadRequest, "%s is the beginning of %d IDs", id, len(found)).
			WithHint("name one of them in full: %s, %s", found[0].id, found[1].id)
	}
	c := found[0]
	for claim, by := range g.claims {
		_, came := g.authors[claim.what] // then it is another author's
		c.incomplete = c.incomplete || (by == c && !came)
	}
	c.incomplete = c.incomplete || (c.run != nil && c.run.WritesOmitted > 0)
	return c, nil
}

// related returns the IDs of all that belongs to a run which claims one of some IDs, and of the records that claim the same.
func (l *Log) related(ctx context.Context, begins func(record.ID) bool) (map[record.ID]bool, error) {
	runs := map[string][]record.ID{} // by the path of their record
	err := l.Snapshot.Writes(ctx, crdtstore.WriteQuery{Prefixes: []string{deployrecord.Root}}, func(w crdtstore.Logged) error {
		if r := l.runIn(w); r != nil {
			runs[r.path] = append(runs[r.path], r.ids()...)
		}
		return nil
	})
	related := map[record.ID]bool{}
	for _, named := range []func(record.ID) bool{begins, func(id record.ID) bool { return related[id] }} {
		found := map[record.ID]bool{}
		for _, ids := range runs {
			if slices.ContainsFunc(ids, named) {
				for _, id := range ids {
					found[id] = true
				}
			}
		}
		maps.Copy(related, found)
	}
	return related, err
}

// EachPath calls fn for the paths of a change that the caller sees, in ascending order.
func (l *Log) EachPath(c *Change, fn func(*apiv1.LoggedPath) error) error {
	versions := map[string][]record.Version{}
	for _, p := range c.paths {
		versions[p.Path] = append(versions[p.Path], p.Version)
	}
	labels := kv.Labels{Policy: l.Store.Policy()}
	for _, path := range slices.Sorted(maps.Keys(versions)) {
		a, err := l.Snapshot.Around(path, versions[path])
		if err != nil {
			return err
		}
		m := &apiv1.LoggedPath{
			After: labels.Past(&a.After), Before: labels.Past(&a.Before),
			IsBefore: a.IsBefore, IsAfter: a.IsAfter, SameContent: a.SameContent, BeforeIsOwn: a.BeforeIsOwn,
		}
		for i := range a.Later {
			m.Later = append(m.Later, labels.Past(&a.Later[i]))
		}
		if err := fn(m); err != nil {
			return err
		}
	}
	return nil
}
