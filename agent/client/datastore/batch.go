package datastore

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"sync"

	ds "github.com/ipfs/go-datastore"

	"syncagent/agent/api"
	"syncagent/agent/client"
	"syncagent/internal/record"
)

// Batch returns a batch that is committed as one atomic write: every host shows all of it or nothing. A write has at most 1,024 keys
// and 16 MiB, and a value over 256 KiB has to be its only one. Beyond that, Commit writes nothing and fails with client.ErrTooLarge.
func (d *Datastore) Batch(context.Context) (ds.Batch, error) {
	return &batch{d: d, changes: map[string]change{}}, nil
}

type batch struct {
	d *Datastore

	mu      sync.Mutex
	changes map[string]change // the last of each path
}

type change struct {
	value   []byte
	deleted bool
}

func (b *batch) Put(_ context.Context, k ds.Key, value []byte) error {
	return b.add(k, change{value: bytes.Clone(value)})
}

func (b *batch) Delete(_ context.Context, k ds.Key) error {
	return b.add(k, change{deleted: true})
}

func (b *batch) add(k ds.Key, c change) error {
	path, err := b.d.path(k)
	if err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.changes[path] = c
	return nil
}

// Commit writes the changes. The batch is empty afterwards; after an error it can be committed again.
func (b *batch) Commit(ctx context.Context) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.write(ctx); err != nil {
		return err
	}
	clear(b.changes)
	return nil
}

func (b *batch) write(ctx context.Context) error {
	var ops []client.Op
	size := 0
	for _, path := range slices.Sorted(maps.Keys(b.changes)) {
		c := b.changes[path]
		size += len(path) + len(c.value)
		switch {
		case c.deleted:
			ops = append(ops, client.Delete(path, client.AllowMissing()))
		case len(c.value) <= record.MaxInlineValue:
			ops = append(ops, client.Put(path, c.value))
		case len(b.changes) == 1:
			_, err := b.d.client.Put(ctx, path, c.value)
			return err
		default:
			return api.Errorf(api.CodeTooLarge, "the batch does not fit one write: %s has %d bytes, the limit is %d", path, len(c.value), record.MaxInlineValue).
				WithHint("put this value by itself")
		}
	}
	if len(ops) > record.MaxSlots || size > record.MaxWriteBytes {
		return api.Errorf(api.CodeTooLarge, "the batch does not fit one write: it has %d keys and %d bytes, the limits are %d and %d",
			len(ops), size, record.MaxSlots, record.MaxWriteBytes).WithHint("commit several smaller batches")
	}
	if len(ops) == 0 {
		return nil
	}
	_, err := b.d.client.Batch(ctx, ops...)
	return err
}
