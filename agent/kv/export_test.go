package kv

import (
	"context"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore"
)

// The internals that tests need. The tests are in package kv_test, because package fake imports this one.

// NewWatcher returns the function by which a watcher receives the events of a store.
func NewWatcher(ctx context.Context, s Store, out func(*apiv1.WatchResponse) error) func(crdtstore.Event) error {
	return newWatcher(ctx, s, out).event
}
