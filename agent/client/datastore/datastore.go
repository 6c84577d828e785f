// Package datastore is a go-datastore whose values are those of a syncagent network. It takes the place of go-ds-crdt in a program: the
// agent stores and replicates, so the program needs no broadcaster, DAG service or datastore below.
//
// The key /a of the namespace /app is the path /app/a. A key has to make a valid path; otherwise every call fails with
// client.ErrBadPath. Errors of the agent are those of package client, except that a missing value is ErrNotFound of go-datastore.
// A value that the agent knows of and does not have yet is client.ErrNotArrived, also for Has.
//
// It differs from go-ds-crdt in three ways:
//   - Of two writes of one key the later one wins, also if it is a delete.
//   - A batch is one atomic write. It is never split, so it has limits: see Batch.
//   - Hooks run after a change, and may call the datastore.
//
// Every call is a request to the agent, and ends with its context. A write returns when it is on the agent's disk.
package datastore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"connectrpc.com/connect"
	ds "github.com/ipfs/go-datastore"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/internal/record"
)

// Options are optional. The hooks report changes after New, by this program or any other. They are called one at a time, in the
// order of the changes, and must not call Close. If the agent was away for long, they get the difference instead of every change.
type Options struct {
	// PutHook is called when a key has a new value.
	PutHook func(k ds.Key, v []byte)
	// DeleteHook is called when a key is gone: it was deleted, has expired, or may not be read any more.
	DeleteHook func(k ds.Key)
	// Log gets the errors that delay the hooks. The default is slog.Default.
	Log *slog.Logger
}

// Datastore has the values below a namespace. It is safe for concurrent use.
type Datastore struct {
	client *client.Client
	root   string // the namespace without a slash at its end, so empty for "/"
	stop   func() // ends the hooks, and waits for them
}

var _ ds.Batching = (*Datastore)(nil)

// New returns the datastore of the values below a namespace. Options may be nil. With hooks, New returns when it watches the
// namespace; ctx limits only that wait.
func New(ctx context.Context, c *client.Client, namespace ds.Key, o *Options) (*Datastore, error) {
	prefix, err := record.CleanPrefix(namespace.String())
	if err != nil {
		return nil, api.Errorf(api.CodeBadPath, "namespace: %w", err)
	}
	d := &Datastore{client: c, root: strings.TrimSuffix(prefix, "/"), stop: func() {}}
	if o != nil && (o.PutHook != nil || o.DeleteHook != nil) {
		d.stop, err = startHooks(ctx, d, *o)
		if err != nil {
			return nil, err
		}
	}
	return d, nil
}

// path returns the path of a key.
func (d *Datastore) path(k ds.Key) (string, error) {
	key := k.String()
	if key == "" || key == "/" {
		return "", api.Errorf(api.CodeBadPath, "the key is empty: the namespace itself has no value")
	}
	if err := record.CheckPath(d.root + key); err != nil {
		return "", api.Errorf(api.CodeBadPath, "the key makes no valid path: %w", err)
	}
	if record.HiddenBelow(d.root, d.root+key) { // queries and hooks would leave it out
		return "", api.Errorf(api.CodeBadPath, "the key %q is in a directory that rollouts use", key)
	}
	return d.root + key, nil
}

// key undoes path. It returns false for a value at the namespace itself, which has no key.
func (d *Datastore) key(path string) (ds.Key, bool) {
	if path == d.root {
		return ds.Key{}, false
	}
	return ds.RawKey(strings.TrimPrefix(path, d.root)), true
}

// readFailure returns the error of a read. Callers of a datastore compare ErrNotFound with ==, so it is not wrapped.
func readFailure(err error) error {
	e := client.ErrorOf(err)
	if e.Code == api.CodeNotFound {
		return ds.ErrNotFound
	}
	return e
}

// Get returns the value of a key.
func (d *Datastore) Get(ctx context.Context, k ds.Key) ([]byte, error) {
	path, err := d.path(k)
	if err != nil {
		return nil, err
	}
	e, err := d.client.Get(ctx, path)
	if err != nil {
		return nil, readFailure(err)
	}
	return e.Value, nil
}

// GetSize returns the size of a key's value, without fetching it.
func (d *Datastore) GetSize(ctx context.Context, k ds.Key) (int, error) {
	path, err := d.path(k)
	if err != nil {
		return -1, err
	}
	r, err := d.client.KV.Get(ctx, connect.NewRequest(&apiv1.GetRequest{Path: path, WithoutValue: true}))
	if err != nil {
		return -1, readFailure(err)
	}
	return int(r.Msg.GetEntry().GetSize()), nil
}

// Has reports whether a key has a value.
func (d *Datastore) Has(ctx context.Context, k ds.Key) (bool, error) {
	_, err := d.GetSize(ctx, k)
	if errors.Is(err, ds.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// value returns the value of an entry of a list or a watch, which leave large ones out.
func (d *Datastore) value(ctx context.Context, e *apiv1.Entry) ([]byte, error) {
	if !e.GetLarge() {
		return e.GetValue(), nil
	}
	_, r, err := d.client.Download(ctx, e.GetPath(), e.GetVersion())
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", e.GetPath(), client.ErrorOf(err))
	}
	defer r.Close() //nolint:errcheck // read only
	value, err := io.ReadAll(r)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", e.GetPath(), client.ErrorOf(err))
	}
	return value, nil
}

// Put writes a value of any size that the agent accepts.
func (d *Datastore) Put(ctx context.Context, k ds.Key, value []byte) error {
	path, err := d.path(k)
	if err == nil {
		_, err = d.client.Put(ctx, path, value)
	}
	return err
}

// Delete deletes a key. It succeeds if there is none.
func (d *Datastore) Delete(ctx context.Context, k ds.Key) error {
	path, err := d.path(k)
	if err == nil {
		_, err = d.client.Delete(ctx, path, client.AllowMissing())
	}
	return err
}

// Sync has nothing to wait for: every write that has returned is on the agent's disk.
func (d *Datastore) Sync(context.Context, ds.Key) error { return nil }

// Close ends the hooks, and waits for one that runs. The client stays open.
func (d *Datastore) Close() error {
	d.stop()
	return nil
}
