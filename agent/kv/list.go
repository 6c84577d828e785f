package kv

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"connectrpc.com/connect"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// Reading is one snapshot of the store, narrowed to a prefix and to the rights of a caller. It must be closed.
type Reading struct {
	Snapshot
	Prefix string
	sees   func(path string) bool
	caller *access.Caller // may be nil with all
	all    bool           // the caller sees everything that the snapshot shows
}

func newReading(snap Snapshot, clean string, c *access.Caller, p *acl.Policy) *Reading {
	return &Reading{Snapshot: snap, Prefix: clean, caller: c, all: c.MayRead(p, clean), sees: func(path string) bool { return c.MayRead(p, path) }}
}

var errFound = errors.New("found")

// Open checks a prefix and opens a snapshot for reading below it. A prefix that may not be read is denied unless the
// caller sees something below it: rights may begin further down.
func (s *Service) Open(ctx context.Context, prefix string) (*Reading, error) {
	clean, err := record.CleanPrefix(prefix)
	if err != nil {
		return nil, err
	}
	if err := s.checkFiles(ctx, clean); err != nil {
		return nil, err
	}
	if s.direct {
		snap, err := s.Store.Snapshot()
		return &Reading{Snapshot: snap, Prefix: clean, all: true}, err
	}
	p := s.Store.Policy()
	if p == nil {
		return nil, crdtstore.ErrNoPolicy
	}
	c := access.CallerOf(ctx)
	denied := c.Denied("read " + clean)
	if record.Reserved(clean) {
		return nil, denied
	}
	snap, err := s.Store.Snapshot()
	if err != nil {
		return nil, err
	}
	p = s.Store.Policy() // not older than the cursor: a watch from there would not learn of the newer one
	b := newReading(snap, clean, c, p)
	if err := s.checkWhole(ctx, b, p); err != nil {
		b.Close()
		return nil, err
	}
	if clean == "/" || b.all && p.MayReadPath(s.Self, clean) {
		return b, nil
	}
	err = b.Names(b.Prefix, b.seen(ctx, func(crdtstore.Item) error { return errFound }))
	if c, chooses := choiceOf(ctx); chooses && err == nil && b.all {
		c.refused() // to this agent, an empty prefix is a denied one
	}
	if errors.Is(err, errFound) {
		return b, nil
	}
	b.Close()
	return nil, cmp.Or(err, s.withHosts(ctx, denied, toRead, clean))
}

// hidden reports whether the caller does not see a path of the snapshot.
func (b *Reading) hidden(path string) bool {
	return record.Reserved(path) || !b.all && !b.sees(path)
}

// Each calls fn for every entry that the caller sees, until ctx ends: the caller has left, or the store closes.
func (b *Reading) Each(ctx context.Context, values bool, fn func(crdtstore.Item) error) error {
	return b.List(b.Prefix, values, b.seen(ctx, fn))
}

// named calls fn for each of the paths that has a value which the caller may read.
func (b *Reading) named(paths []string, values bool, fn func(crdtstore.Item) error) error {
	for _, path := range paths {
		if err := b.checkNamed(path); err != nil {
			return err
		}
		item, err := b.Get(path, values)
		if err != nil {
			continue // a Get of this path says why
		}
		if err := fn(item); err != nil {
			return err
		}
	}
	return nil
}

// namedChanges calls fn for each of the paths that has changed since a time, as it was then.
func (b *Reading) namedChanges(paths []string, since time.Time, fn func(crdtstore.Item) error) error {
	for _, path := range paths {
		if err := b.checkNamed(path); err != nil {
			return err
		}
		err := b.Changed(path, since, func(i crdtstore.Item) error {
			if i.Path != path {
				return nil
			}
			return fn(i)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (b *Reading) checkNamed(path string) error {
	if err := record.CheckPath(path); err != nil {
		return err
	}
	if !record.Covers(b.Prefix, path) {
		return BadRequest("path %s is not below %s", path, b.Prefix)
	}
	return nil
}

// seen returns fn for what the caller sees. It ends with ctx.
func (b *Reading) seen(ctx context.Context, fn func(crdtstore.Item) error) func(crdtstore.Item) error {
	return func(i crdtstore.Item) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		if b.hidden(i.Path) {
			return nil
		}
		return fn(i)
	}
}

// count returns the number of entries that Each visits, up to a limit unless that is 0. Without hidden ones the store knows it faster.
func (b *Reading) count(ctx context.Context, limit int64) (n int64, err error) {
	if limit > 0 {
		return b.countUpTo(ctx, limit)
	}
	if !b.all {
		err = b.Names(b.Prefix, b.seen(ctx, func(crdtstore.Item) error { n++; return nil }))
		return n, err
	}
	n, err = b.Count(b.Prefix)
	if err != nil || b.Prefix != "/" {
		return n, err
	}
	hidden, err := b.Count("/.sys")
	return n - hidden, err
}

// Count serves the number of entries below a prefix. It fails on a new host: unlike a list, a number cannot say that it is incomplete.
func (s *Service) Count(ctx context.Context, r *connect.Request[apiv1.CountRequest]) (*connect.Response[apiv1.CountResponse], error) {
	unknown := errIfUnsynced(s.Store, r.Msg.GetPrefix()) // before the snapshot
	b, err := s.Open(ctx, r.Msg.GetPrefix())
	if err != nil {
		return nil, err
	}
	defer b.Close()
	if unknown != nil {
		return nil, unknown
	}
	n, err := b.count(ctx, int64(r.Msg.GetLimit()))
	return Respond(&apiv1.CountResponse{Count: n}, err)
}

// List serves the entries below a prefix.
func (s *Service) List(ctx context.Context, r *connect.Request[apiv1.ListRequest], stream *connect.ServerStream[apiv1.ListResponse]) error {
	return s.ListTo(ctx, r.Msg, stream.Send)
}

// ListTo passes the answer to a request to send, in one message or more.
func (s *Service) ListTo(ctx context.Context, r *apiv1.ListRequest, send func(*apiv1.ListResponse) error) error {
	if isIndexed(r) {
		if err := s.Indexes.Wait(ctx, r.GetIndex()); err != nil {
			return err
		}
	}
	since, after := r.GetChangedSince(), r.GetChangedAfter()
	byPaths := len(r.GetPaths()) > 0 && since == 0
	kinds := 0
	for _, kind := range []bool{isIndexed(r), r.GetDeleted(), r.GetBeforeDelete(), since != 0, r.GetNames(), byPaths || after != ""} {
		if kind {
			kinds++
		}
	}
	if kinds > 1 || r.GetNames() && r.GetValues() {
		return BadRequest("deleted, before_delete, changed_since, index, names and paths or changed_after exclude each other, and names has no values")
	}
	if len(r.GetPaths()) > api.MaxListed {
		return BadRequest("paths: want at most %d, not %d", api.MaxListed, len(r.GetPaths()))
	}
	if _, known := apiv1.Check_name[int32(r.GetCheck())]; !known || after != "" && r.GetCheck() != apiv1.Check_CHECK_UNSPECIFIED {
		return BadRequest("check: want CHECK_ARRIVED or CHECK_ALL, and no changed_after")
	}
	if err := s.checkPartial(r); err != nil {
		return err
	}
	ctx, cancel := s.UntilStop(ctx)
	defer cancel()
	b, gaps, err := s.openChecked(ctx, r)
	if err != nil {
		return streamError(ctx, err)
	}
	defer b.Close()
	l := Labels{Policy: s.Store.Policy()}
	message, size := &apiv1.ListResponse{Cursor: cursorFor(access.CallerOf(ctx), b.Cursor()), Gaps: gaps}, 0
	add := func(e *apiv1.Entry) error {
		if size >= StreamBytes || len(message.Entries) >= StreamEntries {
			if err := send(message); err != nil {
				return err
			}
			message, size = &apiv1.ListResponse{}, 0
		}
		message.Entries = append(message.Entries, e)
		size += len(e.GetPath()) + len(e.GetValue()) + 256
		return nil
	}
	name := func(i crdtstore.Item) error { return add(&apiv1.Entry{Path: i.Path, Version: i.Version.String()}) }
	whole := func(i crdtstore.Item) error {
		if r.GetDepth() > 0 && record.Fold(b.Prefix, i.Path, int(r.GetDepth())) != "" {
			return name(i)
		}
		i.Value = bytes.Clone(i.Value) // the store's until fn returns
		if !r.GetValues() {
			i.Value = nil
		}
		e := l.Past(&i)
		if byPaths && after == "" {
			e.Outdated = gaps.GetOutdated() > 0 && notArrived(lookupError(b.Snapshot, i.Path))
		}
		return add(e)
	}
	switch {
	case r.GetNoEntries():
	case r.Details != nil:
		err = b.latestInDetail(ctx, r, name, whole)
	case r.GetNames():
		err = s.list(ctx, b, r, name)
	default:
		err = s.list(ctx, b, r, whole)
	}
	if err != nil {
		return streamError(ctx, err)
	}
	return send(message)
}

func isIndexed(r *apiv1.ListRequest) bool { return r.GetIndex() != "" || r.GetIndexValue() != "" }

// list calls fn for each item that a valid request asks for, and that the caller sees.
func (s *Service) list(ctx context.Context, b *Reading, r *apiv1.ListRequest, fn func(crdtstore.Item) error) error {
	seen, since := b.seen(ctx, fn), r.GetChangedSince()
	switch {
	case r.GetDepth() > 0:
		q := crdtstore.Selection{
			Depth: int(r.GetDepth()), StartsWith: r.GetStartsWith(), Deleted: r.GetDeleted(), Names: r.GetNames(), Values: r.GetValues(),
		}
		return b.selected(ctx, q, fn)
	case r.GetNames():
		return b.Names(b.Prefix, seen)
	case r.GetChangedAfter() != "":
		cursor, mark, _ := strings.Cut(r.GetChangedAfter(), ".")
		if mark != access.CallerOf(ctx).Mark {
			return errChangesUnknown
		}
		return b.changed(cursor, r.GetPaths(), r.GetValues(), seen)
	case since != 0 && len(r.GetPaths()) > 0:
		return b.namedChanges(r.GetPaths(), time.UnixMilli(since), seen)
	case len(r.GetPaths()) > 0:
		return b.named(r.GetPaths(), r.GetValues(), seen)
	case r.GetDeleted():
		return b.Deleted(b.Prefix, seen)
	case r.GetBeforeDelete():
		return b.BeforeDelete(b.Prefix, seen)
	case since != 0:
		return b.Changed(b.Prefix, time.UnixMilli(since), seen)
	case isIndexed(r):
		visible := func(path string) bool { return record.Covers(b.Prefix, path) && !b.hidden(path) }
		return s.Indexes.List(ctx, r.GetIndex(), r.GetIndexValue(), b, visible, r.GetValues(), fn)
	}
	return b.Each(ctx, r.GetValues(), fn)
}
