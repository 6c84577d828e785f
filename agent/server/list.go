package server

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/crdtstore/record"
)

// reading is what a caller sees at and below a prefix, in one state of the store.
type reading struct {
	Snapshot
	prefix string
	sees   func(path string) bool
	all    bool // the caller sees everything that the snapshot shows
}

var errFound = errors.New("found")

// open checks a prefix and opens a snapshot for reading below it. A prefix that may not be read is denied unless the
// caller sees something below it: rights may begin further down.
func (k *kv) open(ctx context.Context, prefix string) (*reading, error) {
	clean, err := record.CleanPrefix(prefix)
	if err != nil {
		return nil, err
	}
	if k.direct {
		snap, err := k.store.Snapshot()
		return &reading{Snapshot: snap, prefix: clean, all: true}, err
	}
	p := k.store.Policy()
	if p == nil {
		return nil, crdtstore.ErrNoPolicy
	}
	c := access.CallerOf(ctx)
	denied := c.Denied("read " + clean)
	if record.Reserved(clean) {
		return nil, denied
	}
	snap, err := k.store.Snapshot()
	if err != nil {
		return nil, err
	}
	b := &reading{Snapshot: snap, prefix: clean, all: c.MayRead(p, clean), sees: func(path string) bool { return c.MayRead(p, path) }}
	if clean == "/" || b.all && p.MayReadPath(k.Self, clean) {
		return b, nil
	}
	err = b.Names(b.prefix, b.seen(ctx, func(crdtstore.Item) error { return errFound }))
	if errors.Is(err, errFound) {
		return b, nil
	}
	b.Close()
	return nil, cmp.Or(err, denied)
}

// hidden reports whether the caller does not see a path of the snapshot.
func (b *reading) hidden(path string) bool {
	return record.Reserved(path) || !b.all && !b.sees(path)
}

// list calls fn for every entry that the caller sees, until ctx ends: the caller has left, or the store closes.
func (b *reading) list(ctx context.Context, values bool, fn func(crdtstore.Item) error) error {
	return b.List(b.prefix, values, b.seen(ctx, fn))
}

// named calls fn for those of the paths that are shown and can be read.
func (b *reading) named(paths []string, values bool, fn func(crdtstore.Item) error) error {
	for _, path := range paths {
		if err := record.CheckPath(path); err != nil {
			return err
		}
		if !record.Covers(b.prefix, path) {
			return badRequest("path %s is not below %s", path, b.prefix)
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

// seen returns fn for what the caller sees. It ends with ctx.
func (b *reading) seen(ctx context.Context, fn func(crdtstore.Item) error) func(crdtstore.Item) error {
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

// count returns the number of entries that list has. Without hidden ones the store knows it faster.
func (b *reading) count(ctx context.Context) (n int64, err error) {
	if !b.all {
		err = b.Names(b.prefix, b.seen(ctx, func(crdtstore.Item) error { n++; return nil }))
		return n, err
	}
	n, err = b.Count(b.prefix)
	if err != nil || b.prefix != "/" {
		return n, err
	}
	hidden, err := b.Count("/.sys")
	return n - hidden, err
}

// Count serves the number of entries below a prefix.
func (k *kv) Count(ctx context.Context, r *connect.Request[apiv1.CountRequest]) (*connect.Response[apiv1.CountResponse], error) {
	b, err := k.open(ctx, r.Msg.GetPrefix())
	if err != nil {
		return nil, err
	}
	defer b.Close()
	n, err := b.count(ctx)
	return respond(&apiv1.CountResponse{Count: n}, err)
}

// List serves the entries below a prefix.
func (k *kv) List(ctx context.Context, r *connect.Request[apiv1.ListRequest], stream *connect.ServerStream[apiv1.ListResponse]) error {
	return k.list(ctx, r.Msg, stream.Send)
}

// list answers a request by one message or more.
func (k *kv) list(ctx context.Context, r *apiv1.ListRequest, send func(*apiv1.ListResponse) error) error {
	name, value := r.GetIndex(), r.GetIndexValue()
	indexed := name != "" || value != ""
	if indexed {
		if err := k.Indexes.Wait(ctx, name); err != nil {
			return err
		}
	}
	since := r.GetChangedSince()
	kinds := 0
	for _, kind := range []bool{indexed, r.GetDeleted(), r.GetBeforeDelete(), since != 0, r.GetNames(), len(r.GetPaths()) > 0} {
		if kind {
			kinds++
		}
	}
	if kinds > 1 || r.GetNames() && r.GetValues() {
		return badRequest("deleted, before_delete, changed_since, index, names and paths exclude each other, and names has no values")
	}
	if len(r.GetPaths()) > api.MaxListed {
		return badRequest("paths: want at most %d, not %d", api.MaxListed, len(r.GetPaths()))
	}
	b, err := k.open(ctx, r.GetPrefix())
	if err != nil {
		return err
	}
	defer b.Close()
	ctx, cancel := k.streaming(ctx)
	defer cancel()
	l := labels{policy: k.store.Policy()}
	message, size := &apiv1.ListResponse{Cursor: cursorFor(access.CallerOf(ctx), b.Cursor())}, 0
	list, entry := b.list, l.past
	switch {
	case r.GetNames():
		entry = func(i *crdtstore.Item) *apiv1.Entry { return &apiv1.Entry{Path: i.Path, Version: i.Version.String()} }
		list = func(ctx context.Context, _ bool, fn func(crdtstore.Item) error) error {
			return b.Names(b.prefix, b.seen(ctx, fn))
		}
	case len(r.GetPaths()) > 0:
		list = func(ctx context.Context, values bool, fn func(crdtstore.Item) error) error {
			return b.named(r.GetPaths(), values, b.seen(ctx, fn))
		}
	case r.GetDeleted():
		list = func(ctx context.Context, _ bool, fn func(crdtstore.Item) error) error {
			return b.Deleted(b.prefix, b.seen(ctx, fn))
		}
	case r.GetBeforeDelete():
		list = func(ctx context.Context, _ bool, fn func(crdtstore.Item) error) error {
			return b.BeforeDelete(b.prefix, b.seen(ctx, fn))
		}
	case since != 0:
		list = func(ctx context.Context, _ bool, fn func(crdtstore.Item) error) error {
			return b.Changed(b.prefix, time.UnixMilli(since), b.seen(ctx, fn))
		}
	case indexed:
		list = func(ctx context.Context, values bool, fn func(crdtstore.Item) error) error {
			visible := func(path string) bool { return record.Covers(b.prefix, path) && !b.hidden(path) }
			return k.Indexes.List(ctx, name, value, b, visible, values, fn)
		}
	}
	err = list(ctx, r.GetValues(), func(i crdtstore.Item) error {
		if size >= streamBytes || len(message.Entries) >= streamEntries {
			if err := send(message); err != nil {
				return err
			}
			message, size = &apiv1.ListResponse{}, 0
		}
		i.Value = bytes.Clone(i.Value) // the store's until fn returns
		if !r.GetValues() {
			i.Value = nil
		}
		message.Entries = append(message.Entries, entry(&i))
		size += len(i.Path) + len(i.Value) + 256
		return nil
	})
	if err != nil {
		return streamError(ctx, err)
	}
	return send(message)
}
