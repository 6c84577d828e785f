package hostlock

import (
	"context"
	"sync"

	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/internal/restartlock"
)

// This file writes and deletes the values by which this host takes part in restart locks.

// writer makes all writes of the locks to the store, one at a time. It is safe for concurrent use.
type writer struct {
	// store gets the writes.
	store Store
	// ledger lists the locks of the host, and knows whether the host is leaving the network.
	ledger *ledger
	// mu is locked for each write and the check before it, so that no write follows the deletes of leave.
	mu sync.Mutex
}

// write sets this host's value for a lock, and returns the new version.
func (w *writer) write(ctx context.Context, path string, v restartlock.Value) (record.Version, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.ledger.prepareWrite(); err != nil {
		return record.Version{}, err
	}
	return w.store.Write(ctx, []crdtstore.Op{{Path: path, Value: []byte(v.String()), Mode: crdtstore.NoMode}})
}

// withdraw deletes this host's values for a lock that it no longer needs. If all are deleted, the ledger forgets the lock, unless a mirror
// or a user has come meanwhile.
func (w *writer) withdraw(ctx context.Context, prefix string) (deleted, forgotten bool, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	deleted, err = w.deleteValues(ctx, prefix)
	if err != nil || !deleted {
		return false, false, err
	}
	return true, w.ledger.forget(prefix), nil
}

// leave deletes this host's values for all locks. Even after an error, write fails until ledger.endLeave is called.
func (w *writer) leave(ctx context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, prefix := range w.ledger.beginLeave() {
		if _, err := w.deleteValues(ctx, prefix); err != nil {
			return err
		}
	}
	return nil
}

// deleteValues deletes this host's value for a lock, and the marks that operators have put beside it, such as for maintenance. It reports
// whether nothing is left to delete. The caller has locked mu.
func (w *writer) deleteValues(ctx context.Context, prefix string) (deleted bool, err error) {
	rights, self := w.store.Policy(), w.store.Self()
	if !isNamedMember(rights, self) { // other hosts ignore the values of such a host; without a policy, it is too early to tell
		return rights != nil, nil
	}
	snap, err := w.store.Snapshot()
	if err != nil {
		return false, err
	}
	defer snap.Close()
	name := rights.Alias(self)
	path := restartlock.Path(prefix, name)
	own, err := readValue(snap, self, path)
	if err != nil || !rights.MayWritePath(self, path) {
		return !own.registered, err
	}
	var ops []crdtstore.Op
	if own.registered {
		ops = append(ops, crdtstore.Op{Path: path, Delete: true})
	}
	err = snap.Names(restartlock.HostPrefix(prefix, name), func(i crdtstore.Item) error {
		if i.Path != path && rights.MayWritePath(self, i.Path) && len(ops) < record.MaxSlots {
			ops = append(ops, crdtstore.Op{Path: i.Path, Delete: true})
		}
		return nil
	})
	if err == nil && len(ops) > 0 {
		_, err = w.store.Write(ctx, ops)
	}
	return err == nil && len(ops) < record.MaxSlots, err // a full write may have left some values for the next call
}
