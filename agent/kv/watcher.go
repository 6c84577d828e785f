package kv

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// watcher gathers events for one caller into messages: one message a write once the present state is through.
type watcher struct {
	ctx     context.Context //nolint:containedctx // lives as long as the one call it serves
	caller  *access.Caller
	all     bool // the caller sees whatever this agent does
	store   Store
	out     func(*apiv1.WatchResponse) error
	synced  bool
	durable bool
	labels  Labels
	message *apiv1.WatchResponse
	size    int

	checkWhole func() error // ends the watch if the agent has lost rights that the caller has; may be nil

	prefixes []string
	policy   *acl.Policy // the last one by which the caller's rights were judged
	outdated bool        // what the caller has may have been chosen by other rights than that policy gives
}

func newWatcher(ctx context.Context, s Store, out func(*apiv1.WatchResponse) error) *watcher {
	c := access.CallerOf(ctx)
	return &watcher{ctx: ctx, caller: c, all: c.Unrestricted(), store: s, out: out, message: &apiv1.WatchResponse{}}
}

// errOtherRights ends a watch of the store when its caller may see something else from here on.
var errOtherRights = errors.New("rights changed")

// run watches until the context ends or out fails. The store's events are of what this agent sees. A caller that sees less
// gets the present state anew when a policy changes its rights below the prefixes, or its cursor may be from other rights.
func (w *watcher) run(o crdtstore.WatchOptions) error {
	cursor, mark, _ := strings.Cut(o.Since, ".")
	o.Since, w.synced = cursor, cursor != ""
	w.durable = o.Durable
	again := o.Since != "" && mark != w.caller.Mark
	w.prefixes, w.policy = o.Prefixes, w.store.Policy()
	w.outdated = !w.all && o.Since != "" && !w.samePolicySince(o.Since)
	for {
		if again {
			o.Since, w.policy, w.outdated = "", w.store.Policy(), false
			if err := w.event(crdtstore.Event{Type: crdtstore.EventReset}); err != nil {
				return err
			}
		}
		if err := w.store.Watch(w.ctx, o, w.event); !errors.Is(err, errOtherRights) {
			return err
		}
		again = true
	}
}

// samePolicySince reports whether it is known that no policy came into force after a cursor.
func (w *watcher) samePolicySince(cursor string) bool {
	snap, err := w.store.Snapshot()
	if err != nil {
		return false
	}
	defer snap.Close()
	_, err = snap.ChangedAfter(cursor)
	return err == nil
}

// inForce returns the policy in force, which may be ahead of the events, and notes whether it changes what the caller sees.
func (w *watcher) inForce() *acl.Policy {
	p := w.store.Policy()
	if p != w.policy {
		differs := func(prefix string) bool { return !w.caller.ReadsAlike(w.policy, p, prefix) }
		w.outdated = w.outdated || slices.ContainsFunc(w.prefixes, differs)
		w.policy = p
	}
	return p
}

// cursorFor returns a cursor of the store with the mark of a caller.
func cursorFor(c *access.Caller, cursor string) string {
	if cursor == "" || c.Mark == "" {
		return cursor
	}
	return cursor + "." + c.Mark
}

func (w *watcher) hidden(path string) bool {
	return path != "" && (record.Reserved(path) || !w.all && !w.caller.MayRead(w.inForce(), path))
}

func (w *watcher) event(e crdtstore.Event) error {
	// A policy comes before the deletes that it causes. A state may be of a new policy without such an event.
	if w.checkWhole != nil && (e.Type == crdtstore.EventPolicy || e.Type == crdtstore.EventSynced) {
		if err := w.checkWhole(); err != nil {
			return err
		}
	}
	if e.Type == crdtstore.EventPolicy || w.labels.Policy == nil {
		w.labels = Labels{Policy: w.inForce()}
	}
	hidden := w.hidden(e.Item.Path)
	if hidden && e.More {
		return nil
	}
	switch e.Type {
	case crdtstore.EventReset:
		w.synced = false
	case crdtstore.EventSynced:
		w.synced = true
	}
	if !hidden {
		e.Item.Value = bytes.Clone(e.Item.Value) // the store's until this returns
		e.Cursor = cursorFor(w.caller, e.Cursor)
		event := w.labels.event(&e)
		event.Incoming = w.durable && w.store.AnyIncoming()
		w.message.Events = append(w.message.Events, event)
		w.size += len(e.Item.Path) + len(e.Item.Value) + 320
	} else if n := len(w.message.Events); n > 0 { // the write's last event was not for this caller
		last := w.message.Events[n-1]
		last.More, last.Cursor = false, cursorFor(w.caller, e.Cursor)
	}
	n := len(w.message.Events)
	switch {
	case w.synced && !e.More || e.Type == crdtstore.EventReset:
		if err := w.flush(n); err != nil {
			return err
		}
	case w.size >= StreamBytes:
		return w.flush(n - 1) // whether more of the write follows the last one is not known yet
	}
	if e.Type == crdtstore.EventPolicy && w.outdated {
		return errOtherRights
	}
	return nil
}

// flush sends the first n events.
func (w *watcher) flush(n int) error {
	if n <= 0 {
		return nil
	}
	rest := w.message.Events[n:]
	w.message.Events = w.message.Events[:n:n]
	err := w.out(w.message)
	w.message, w.size = &apiv1.WatchResponse{Events: rest}, 0
	return err
}
