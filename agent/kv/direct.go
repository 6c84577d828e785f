package kv

import (
	"context"
	"io"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// Direct makes calls of the service KV inside the agent, for its own mirrors. Its methods match the ones in package client.
//
// It needs no server and no listener. Limits and rules for callers do not apply, and nothing is counted or logged. The store alone
// judges: what the agent may not read is absent, not denied. ErrorOf says what the errors mean. It is safe for concurrent use.
type Direct struct{ service *Service }

// NewDirect returns a Direct for a store.
func NewDirect(s Store) *Direct {
	return &Direct{&Service{Store: s, Files: true, stop: context.Background(), direct: true}}
}

// Entries calls fn for each entry that KV.List would return, and returns the cursor of the list.
func (d *Direct) Entries(ctx context.Context, r *apiv1.ListRequest, fn func(*apiv1.Entry) error) (cursor string, err error) {
	return d.CheckedEntries(ctx, r, func(*apiv1.Gaps) error { return nil }, fn)
}

// CheckedEntries is Entries for a request with a check. It first calls judge with what the list lacks, and ends if that fails.
func (d *Direct) CheckedEntries(ctx context.Context, r *apiv1.ListRequest, judge func(*apiv1.Gaps) error, fn func(*apiv1.Entry) error) (cursor string, err error) {
	err = d.service.ListTo(access.WithCaller(ctx, access.AsAgent("agent")), r, func(m *apiv1.ListResponse) error {
		if m.GetCursor() != "" {
			cursor = m.GetCursor()
		}
		if m.GetGaps() != nil {
			if err := judge(m.GetGaps()); err != nil {
				return err
			}
		}
		for _, e := range m.GetEntries() {
			if err := fn(e); err != nil {
				return err
			}
		}
		return nil
	})
	return cursor, err
}

// Download reads a path, or a version of it.
func (d *Direct) Download(ctx context.Context, path, version string) (*apiv1.Entry, io.ReadCloser, error) {
	item, err := d.service.version(ctx, path, version)
	if err != nil {
		return nil, nil, err
	}
	return EntryOf(&item, nil), d.service.Store.Content(&item), nil
}

// Known reports whether the agent knows each of the versions. Unlike KV.Known, it takes any number of them.
func (d *Direct) Known(ctx context.Context, versions []*apiv1.KnownRequest_Version) ([]*apiv1.KnownResponse_Answer, error) {
	return d.service.known(ctx, d.service.Store.Policy(), versions)
}

// Registered returns the given paths that belong to a registration.
func (d *Direct) Registered(ctx context.Context, paths []string) ([]string, error) {
	return d.service.registered(ctx, d.service.Store.Policy(), paths)
}

// PathModes returns what puts without a mode would keep. Keyed are the paths whose new values have a private key.
func (d *Direct) PathModes(ctx context.Context, paths []string, keyed ...string) (modes []*apiv1.PathMode, err error) {
	all, err := d.service.Store.ModesOf(ctx, paths, keyed...)
	for _, before := range all {
		modes = append(modes, api.PathModeOf(before))
	}
	return modes, err
}

// Write makes one atomic write. Content is nil, or the value of the only op. A delete without if_version requires that the path
// shows nothing, which the API cannot say: a mirror deletes only what it has seen.
func (d *Direct) Write(ctx context.Context, messages []*apiv1.Op, content io.Reader) (*apiv1.WriteResponse, error) {
	ops, err := opsOfBatch(&apiv1.BatchRequest{Ops: messages}, time.Now())
	if err != nil {
		return nil, err
	}
	for i := range ops {
		ops[i].Mirrored = true
		if ops[i].Delete && ops[i].IfVersion == nil {
			ops[i].IfVersion = new(record.Version)
		}
	}
	if content != nil {
		ops[0].Upload, err = d.service.Store.Upload(ctx, ops[0].Path, content)
		if err != nil {
			return nil, err
		}
		defer ops[0].Upload.Close()
	}
	warnings := d.service.Warnings(ops)
	v, err := d.service.Store.Write(ctx, ops)
	if err != nil {
		return nil, err
	}
	return warnings.Response(v, len(ops)), nil
}

// Watch calls fn for the events of KV.Watch. Between them it calls reached, as in crdtstore.WatchOptions; the API has no such numbers.
func (d *Direct) Watch(ctx context.Context, r *apiv1.WatchRequest, fn func(*apiv1.Event) error, reached func(state uint64)) error {
	var l Labels
	o := crdtstore.WatchOptions{Prefixes: r.GetPrefixes(), Since: r.GetSince(), Values: r.GetValues(), Durable: r.GetDurable(), Reached: reached}
	return d.service.Store.Watch(ctx, o, func(e crdtstore.Event) error {
		event := l.event(&e)
		event.Incoming = o.Durable && d.service.Store.AnyIncoming()
		return fn(event)
	})
}

// View calls fn with a Direct whose reads are all of one state of the store, and returns the cursor of that state. Fn may make one
// call at a time.
func (d *Direct) View(fn func(*Direct) error) (cursor string, err error) {
	unsynced := d.service.Store.Unsynced() // a sync that ends later does not fill this snapshot
	snap, err := d.service.Store.Snapshot()
	if err != nil {
		return "", err
	}
	defer snap.Close()
	cursor = snap.Cursor()
	return cursor, fn(NewDirect(oneState{d.service.Store, sharedSnapshot{snap, cursor}, unsynced}))
}

// oneState is a store whose snapshots are all the same one.
type oneState struct {
	Store
	snap     sharedSnapshot
	unsynced bool
}

func (s oneState) Snapshot() (Snapshot, error) { return s.snap, nil }
func (s oneState) Unsynced() bool              { return s.unsynced }

// AwaitFirstSync does not wait, because the state cannot change.
func (oneState) AwaitFirstSync(context.Context) {}

// sharedSnapshot stays open until View ends.
type sharedSnapshot struct {
	Snapshot
	cursor string // each list asks for it, and a template may make thousands
}

func (s sharedSnapshot) Cursor() string { return s.cursor }
func (sharedSnapshot) Close()           {}
