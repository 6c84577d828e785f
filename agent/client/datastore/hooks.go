package datastore

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/internal/sys/pause"
)

const retry = time.Second // after a watch has failed

// hooks turns a watch into calls of the hooks. A watch begins with the whole state, and may do so again later. So hooks keeps the
// version of every path, and reports only what differs.
type hooks struct {
	Options
	d        *Datastore
	versions map[string]string // by path, as the hooks know them
	missing  map[string]bool   // while the whole state arrives: known paths that it has not named yet
	started  bool              // the first state is complete; it is no change
	start    chan error        // gets nil when started is set, or why it never will be
}

// startHooks returns when no later change can be missed.
func startHooks(ctx context.Context, d *Datastore, o Options) (stop func(), err error) {
	o.Log = cmp.Or(o.Log, slog.Default())
	h := &hooks{Options: o, d: d, versions: map[string]string{}, start: make(chan error, 1)}
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan struct{})
	go func() {
		defer close(done)
		h.run(running)
	}()
	stop = func() {
		cancel()
		<-done
	}
	select {
	case err = <-h.start:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		stop()
		return nil, client.ErrorOf(err)
	}
	return stop, nil
}

// run watches until ctx ends. Follow outlasts an agent that is away, but not a right that is taken away for a while.
func (h *hooks) run(ctx context.Context) {
	request := &apiv1.WatchRequest{Prefixes: []string{cmp.Or(h.d.root, "/")}, Values: h.PutHook != nil}
	for {
		h.reset()
		err := h.d.client.Follow(ctx, request, func(e *apiv1.Event) error { return h.take(ctx, e) })
		if !h.started {
			h.start <- err
			return
		}
		if ctx.Err() == nil {
			h.Log.Warn("the hooks of a datastore are delayed", "namespace", request.GetPrefixes()[0], "error", err)
		}
		if !pause.For(ctx, retry) {
			return
		}
	}
}

func (h *hooks) reset() {
	h.missing = make(map[string]bool, len(h.versions))
	for path := range h.versions {
		h.missing[path] = true
	}
}

func (h *hooks) take(ctx context.Context, e *apiv1.Event) error {
	switch e.GetType() {
	case apiv1.EventType_EVENT_TYPE_PUT:
		return h.put(ctx, e.GetEntry())
	case apiv1.EventType_EVENT_TYPE_DELETE:
		h.delete(e.GetEntry().GetPath())
	case apiv1.EventType_EVENT_TYPE_RESET:
		h.reset()
	case apiv1.EventType_EVENT_TYPE_SYNCED:
		for _, path := range slices.Sorted(maps.Keys(h.missing)) {
			h.delete(path)
		}
		if !h.started {
			h.started = true
			h.start <- nil
		}
	}
	return nil
}

func (h *hooks) put(ctx context.Context, e *apiv1.Entry) error {
	path := e.GetPath()
	delete(h.missing, path)
	k, ok := h.d.key(path)
	if !ok || h.versions[path] == e.GetVersion() {
		return nil
	}
	if h.started && h.PutHook != nil {
		value, err := h.d.value(ctx, e)
		switch code := api.CodeOf(err); {
		case code == api.CodeNotFound, code == api.CodeCorrupt: // one lost value must not hold up all others
			h.Log.Warn("PutHook of a datastore is not called", "error", err)
			return nil
		case err != nil:
			return err
		}
		h.PutHook(k, value)
	}
	h.versions[path] = e.GetVersion()
	return nil
}

func (h *hooks) delete(path string) {
	if _, known := h.versions[path]; !known {
		return
	}
	delete(h.versions, path)
	delete(h.missing, path)
	if k, ok := h.d.key(path); ok && h.started && h.DeleteHook != nil {
		h.DeleteHook(k)
	}
}
