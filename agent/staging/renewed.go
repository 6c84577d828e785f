package staging

import (
	"context"
	"errors"
	"slices"
	"time"

	"syncagent/agent/renewal"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// For files, a renewal only moves the expiry. So their view of the store shows a renewed value under the first version that this host
// saw of it, with the expiry of the last. Mirrors, journals, templates and waves know only that version. This file translates in both
// directions. Hosts may have seen different first versions, so their questions name the last one and a hash of the content.

// tracks reports whether renewals of a path are recognised. A rollout needs the true versions of its own paths.
func (s Store) tracks(path string) bool {
	if !s.steady || s.renewals == nil {
		return false
	}
	_, _, ofRollout := record.CutRollout(path)
	return !ofRollout && !record.Reserved(path)
}

func (s Store) hasSeries(path string) bool { return s.tracks(path) && s.renewals.Knows(path) }

// HasExpiringBelow reports whether files of this host have lately read a value with a TTL below one of some prefixes, and not at it.
func (s Store) HasExpiringBelow(prefixes []string) bool {
	return s.renewals != nil && s.renewals.KnowsAny(func(path string) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return prefix != path && record.Covers(prefix, path) })
	})
}

// observe notes what a path shows, and gives the item the version that files know. Read returns the item with its value.
func (s Store) observe(item *crdtstore.Item, read func() (crdtstore.Item, error)) {
	lasts := item.Expires.IsZero()
	if item.Version.IsZero() || item.Damaged || !s.tracks(item.Path) || lasts && !s.renewals.Knows(item.Path) {
		return
	}
	series, known := s.renewals.Find(item.Path, item.Version)
	switch {
	case known && series.Last == item.Version && !item.Deleted:
	case item.Deleted || lasts:
		s.recallRenewals(item)
		s.renewals.End(item.Path, item.Version)
		series, known = s.renewals.Find(item.Path, item.Version)
		known = known && !lasts
	default:
		whole, err := read()
		if err != nil || whole.Deleted { // it is damaged or has just expired, and the watch reports what follows
			return
		}
		content := renewal.ContentOf(&whole)
		if current, _ := s.renewals.Current(item.Path); current.Content != content {
			s.recallRenewals(item)
		}
		if !known || series.Content != content {
			series, known = s.renewals.Note(item.Path, item.Version, content, item.Expires), true
			if series.First == item.Version && s.mayRenew(&whole) {
				series = s.renewals.Resume(item.Path, series)
			}
		}
	}
	if known {
		item.Version, item.Renewed = series.First, series.MayBeRenewed()
	}
}

// mayRenew reports whether the first item of a series may be a renewal. It is true if the store cannot tell. The item has its value.
func (s Store) mayRenew(first *crdtstore.Item) bool {
	n, err := s.Store.Snapshot()
	if err != nil {
		return true
	}
	defer n.Close()
	before, err := n.Before(first.Path, first.Version)
	switch {
	case errors.Is(err, crdtstore.ErrNotFound):
		return false
	case err != nil || before.Size < 0:
		return true
	case !before.Expires.After(first.Version.HLC.Time()): // it had no TTL, or had expired by then
		return false
	}
	return before.Deleted || renewal.ContentOf(&before) == renewal.ContentOf(first) // the bytes of an expired version are gone
}

// recallRenewals finds the renewals that came while nobody read a path, before an item ends its series. Otherwise a mirror that holds the
// item back would remove its file too early. The bytes of an expired version are gone: it counts if the series had been renewed before.
func (s Store) recallRenewals(next *crdtstore.Item) {
	series, open := s.renewals.Current(next.Path)
	if !open || next.Version.Compare(series.Last) <= 0 {
		return
	}
	if next.Deleted && !next.Expires.IsZero() && !series.Renewed().IsZero() {
		s.renewals.Note(next.Path, next.Version, series.Content, next.Expires)
		return
	}
	if series.Expires.After(time.Now()) {
		return
	}
	n, err := s.Store.Snapshot()
	if err != nil {
		return // the agent stops
	}
	defer n.Close()
	history, _ := n.History(next.Path, true) // without one, the series ends where it was last seen
	last := slices.IndexFunc(history, func(i crdtstore.Item) bool {
		return i.Version.Compare(next.Version) < 0 && renews(&i, series)
	})
	if last >= 0 {
		s.renewals.Note(next.Path, history[last].Version, series.Content, history[last].Expires)
	}
}

// renews reports whether an item has a TTL and the content of a series. The item has its value.
func renews(i *crdtstore.Item, series renewal.Series) bool {
	return !i.Deleted && !i.Expires.IsZero() && renewal.ContentOf(i) == series.Content
}

// watchRenewed is the watch of the store, with the versions that files know.
func (s Store) watchRenewed(ctx context.Context, o crdtstore.WatchOptions, fn func(crdtstore.Event) error) error {
	if !s.steady {
		return s.Store.Watch(ctx, o, fn)
	}
	values := o.Values
	o.Values = true // the store reads them in any case
	return s.Store.Watch(ctx, o, func(e crdtstore.Event) error {
		s.observe(&e.Item, func() (crdtstore.Item, error) { return e.Item, nil })
		if !values {
			e.Item.Value = nil
		}
		return fn(e)
	})
}

// Write is that of the store. A condition on the first version of a series holds for its last one.
func (s Store) Write(ctx context.Context, ops []crdtstore.Op) (record.Version, error) {
	if s.steady {
		ops = slices.Clone(ops)
		for i, op := range ops {
			if op.IfVersion != nil {
				last, _ := s.LastVersion(op.Path, *op.IfVersion)
				ops[i].IfVersion = &last
			}
		}
	}
	return s.Store.Write(ctx, ops)
}

// seriesOf returns the series that a version belongs to, with all renewals that the store has.
func (s Store) seriesOf(path string, v record.Version) (renewal.Series, bool) {
	s.steady = true
	if !s.hasSeries(path) {
		return renewal.Series{}, false
	}
	if n, err := s.Store.Snapshot(); err == nil { // else the agent stops
		_, _, _ = snapshot{n, s}.Shown(path) // it notes the last renewal; a reader of the path meets the error, too
		n.Close()
	}
	return s.renewals.Find(path, v)
}

// FirstVersion returns the version by which the files of this host know a version of the store. Content is that of LastVersion on the
// host that named the version, which may not have arrived here yet; zero if it is not known.
func (s Store) FirstVersion(path string, v record.Version, content record.ID) record.Version {
	series, known := s.seriesOf(path, v)
	if content != (record.ID{}) && series.Content != content && s.renewals != nil {
		series, known = s.renewals.Current(path)
		known = known && series.Content == content
	}
	if !known {
		return v
	}
	return series.First
}

// LastVersion undoes FirstVersion. Content is zero unless the value has a TTL.
func (s Store) LastVersion(path string, v record.Version) (last record.Version, content record.ID) {
	series, known := s.seriesOf(path, v)
	if !known || series.First != v {
		return v, content
	}
	return series.Last, series.Content
}

func (n snapshot) observe(item *crdtstore.Item) {
	path, v := item.Path, item.Version
	n.store.observe(item, func() (crdtstore.Item, error) { return n.Snapshot.Version(path, v) })
}

// Get implements kv.Snapshot.
func (n snapshot) Get(path string, value bool) (crdtstore.Item, error) {
	item, err := n.Snapshot.Get(path, value)
	if err == nil {
		n.observe(&item)
	}
	return item, err
}

// List implements kv.Snapshot.
func (n snapshot) List(prefix string, values bool, fn func(crdtstore.Item) error) error {
	if !n.store.steady {
		return n.Snapshot.List(prefix, values, fn)
	}
	return n.Snapshot.List(prefix, values, func(item crdtstore.Item) error {
		n.observe(&item)
		return fn(item)
	})
}

// Names implements kv.Snapshot.
func (n snapshot) Names(prefix string, fn func(crdtstore.Item) error) error {
	if !n.store.steady {
		return n.Snapshot.Names(prefix, fn)
	}
	return n.List(prefix, false, fn)
}

// Shown implements kv.Snapshot.
func (n snapshot) Shown(path string) (v record.Version, visible bool, err error) {
	v, visible, err = n.Snapshot.Shown(path)
	if err != nil {
		return v, visible, err
	}
	if of, first, ok := record.CutConfirmation(path); ok && v.IsZero() && n.store.hasSeries(of) {
		return n.confirmation(of, first)
	}
	if v.IsZero() || !n.store.hasSeries(path) {
		return v, visible, nil
	}
	item, err := n.Snapshot.Version(path, v)
	if err != nil { // it is damaged, or is being fetched; a read reports that
		return v, visible, nil //nolint:nilerr // its version is known
	}
	n.observe(&item)
	return item.Version, visible, nil
}

// confirmation is Shown for the confirmation of a series. Any of its versions may have been confirmed, also one before those seen here.
func (n snapshot) confirmation(path string, first record.Version) (by record.Version, visible bool, err error) {
	series, known := n.store.renewals.Find(path, first)
	if !known {
		return by, false, nil
	}
	confirmed, err := n.Confirmed(path)
	for _, v := range confirmed {
		its, _ := n.store.renewals.Find(path, v)
		item, _ := n.Snapshot.Version(path, v) // the history may have dropped it
		if its.First == series.First || renews(&item, series) {
			return n.Snapshot.Shown(record.Confirmation(path, v))
		}
	}
	return by, false, err
}

// stored returns the version of this state that stands behind one that files know, and its series. That is zero if it has none.
func (n snapshot) stored(path string, v record.Version) (record.Version, renewal.Series) {
	if !n.store.hasSeries(path) {
		return v, renewal.Series{}
	}
	first, _, _ := n.Shown(path) // the read that follows meets the error, too
	series, known := n.store.renewals.Find(path, v)
	switch {
	case !known || series.First != v:
		return v, renewal.Series{}
	case first == v: // the table may be ahead of this state
		shown, _, _ := n.Snapshot.Shown(path)
		return shown, series
	}
	return series.Last, series
}

// Version implements kv.Snapshot.
func (n snapshot) Version(path string, v record.Version) (crdtstore.Item, error) {
	stored, series := n.stored(path, v)
	read := n.Snapshot.Version
	if n.store.files != nil {
		read = n.VersionForFiles
	}
	item, err := read(path, stored)
	if err == nil {
		item.Version, item.Renewed = v, series.MayBeRenewed()
	}
	return item, err
}

// Revoked is that of the store.
func (n snapshot) Revoked(path string, v record.Version) (bool, error) {
	stored, _ := n.stored(path, v)
	return n.Snapshot.Revoked(path, stored)
}

// AuthorRemoved is that of the store.
func (n snapshot) AuthorRemoved(path string, v record.Version) (bool, error) {
	stored, _ := n.stored(path, v)
	return n.Snapshot.AuthorRemoved(path, stored)
}

// Lifetime returns when a version expires with all its renewals, and when the last of them was written. Zero is never, or not known. As is
// another version that the path shows and that renews this one; zero: none.
func (n snapshot) Lifetime(path string, v record.Version) (expires, renewed time.Time, as record.Version) {
	if !n.store.tracks(path) {
		return expires, renewed, as
	}
	_, _, _ = n.Shown(path) // it notes the last renewal; a reader of the path meets the error, too
	series, known := n.store.renewals.Find(path, v)
	if !known { // it was never renewed, or is older than the table
		item, _ := n.Snapshot.Version(path, v) // the history may have dropped it
		if item.Deleted || item.Expires.IsZero() {
			return item.Expires, renewed, as
		}
		series = renewal.Series{Expires: item.Expires, Content: renewal.ContentOf(&item)}
	}
	if shown := n.store.renewals.RenewedAs(path, series.Content); shown != v {
		as = shown
	}
	return series.Expires, series.Renewed(), as
}

// Extends reports whether the series of a version has replaced a value that had not expired yet, and expires later.
func (n snapshot) Extends(path string, v record.Version) bool {
	if !n.store.tracks(path) {
		return false
	}
	series, known := n.store.renewals.Find(path, v)
	if !known {
		return false
	}
	before, err := n.Before(path, series.First)
	return err == nil && before.Expires.After(series.First.HLC.Time()) && series.Expires.After(before.Expires)
}
