package source

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// failover is the transport of a mirror or template whose client has several agents, and moves to another one when the agent in use
// fails. The next agent may be behind, and still show a value that the mirror has already seen deleted. The mirror's journal keeps a
// file from going back to an earlier version, but has no record of a file that is gone. So the file would return.
//
// To prevent that, failover remembers each delete that passes through it, and hides every value that is older than the delete of its
// path. This file wraps the calls to the agent. failover_deletes.go remembers the deletes, and failover_review.go decides when a value
// need not be hidden any more. failover_revoked.go refuses an agent that would bring a revoked value back.
//
// Several methods return mirror.ErrReset, which makes the mirror list all values again.
type failover struct {
	// overHTTP makes the calls, to whichever agent the client is using.
	overHTTP
	// log gets the warnings. It is never nil.
	log *slog.Logger
	// isPreview is FailoverOptions.IsPreview.
	isPreview func() bool
	// started lets the first call load the deletes and revocations of earlier runs.
	started sync.Once
	// mustRelist is set when a hidden value may count again. The agent reports no change for it, so the next list of changes is refused.
	mustRelist atomic.Bool

	// mu guards the fields below.
	mu sync.Mutex
	// deletes has the last known delete of each path.
	deletes deleteLog
	// hidden has, by path, the outdated version that an agent shows in spite of the delete.
	hidden map[string]string
	// inRollout has the paths whose value comes from a rollout at present. A rollout may end by deleting them.
	inRollout map[string]bool
	// lastMove is when failover last moved the client to an agent that has more of the deletes.
	lastMove time.Time
	// revoked has the versions that an agent has called revoked.
	revoked revocations
}

// FailoverOptions are the options of WithFailover.
type FailoverOptions struct {
	// StateDir is the directory for journals. The records of deletes and revocations are saved there.
	StateDir string
	// Target is the directory of the mirror, or the destination of the template. The records are named after it.
	Target string
	// Log gets warnings. It may be nil.
	Log *slog.Logger
	// IsPreview reports whether the mirror only shows what it would do, so that nothing may be saved. Nil means that it never does.
	IsPreview func() bool
}

// WithFailover returns a copy of s that keeps a deleted value away when its client moves to an agent that lacks the delete.
// It returns s itself unless s has a client with several agents.
func WithFailover(s Source, o FailoverOptions) Source {
	if s.Client == nil || s.Client.Agents() < 2 {
		return s
	}
	s.failover = &failover{
		overHTTP: overHTTP{s.Client}, log: cmp.Or(o.Log, slog.New(slog.DiscardHandler)), isPreview: o.IsPreview,
		deletes: newDeleteLog(o.StateDir, o.Target), hidden: map[string]string{}, inRollout: map[string]bool{},
		revoked: newRevocations(o.StateDir, o.Target),
	}
	return s
}

// Entries implements transport, and leaves out the hidden values. It first sets aside all values that are older than a delete, then
// asks the agents about those deletes, and delivers a value last if its delete turns out not to count.
func (t *failover) Entries(ctx context.Context, r *apiv1.ListRequest, fn func(*apiv1.Entry) error) (string, error) {
	t.start(ctx)
	changes := r.GetChangedAfter() != "" // the caller lists only what has changed since a cursor
	if changes && t.mustRelist.Swap(false) {
		return "", mirror.ErrReset
	}
	if len(r.GetPaths()) == 0 || changes {
		t.askAboutRollouts(ctx)
	}
	defer t.save() // a revocation may have ended
	var old []*apiv1.Entry
	checkRevoked := t.revocationCheck(ctx)
	cursor, err := t.overHTTP.Entries(ctx, r, func(e *apiv1.Entry) error {
		if err := checkRevoked(e); err != nil {
			return err
		}
		switch {
		case !t.outdated(e):
			return fn(e)
		case changes: // leaving it out would say that the path has not changed
			return mirror.ErrReset
		}
		old = append(old, e)
		return nil
	})
	if err != nil {
		return cursor, err
	}
	for _, e := range t.hide(ctx, old...) {
		if err := fn(e); err != nil {
			return cursor, err
		}
	}
	return cursor, nil
}

// Download implements transport. It reports a hidden value as not found, unless the caller names its version.
func (t *failover) Download(ctx context.Context, path, version string) (*apiv1.Entry, io.ReadCloser, error) {
	t.start(ctx)
	e, content, err := t.overHTTP.Download(ctx, path, version)
	if err != nil || version != "" {
		return e, content, err
	}
	err = t.revocationCheck(ctx)(e)
	if err == nil && t.outdated(e) && len(t.hide(ctx, e)) == 0 {
		err = api.Errorf(api.CodeNotFound, "%s was deleted on another agent", path)
	}
	if err != nil {
		_ = content.Close() // it is only read
		return nil, nil, err
	}
	return e, content, nil
}

// Known implements transport, and saves the deletes and revocations in the answers. Mirrors and templates make this call before they drop
// a value, so the reason is on disk before its file is removed.
func (t *failover) Known(ctx context.Context, versions []*apiv1.KnownRequest_Version) ([]*apiv1.KnownResponse_Answer, error) {
	t.start(ctx)
	answers, err := t.overHTTP.Known(ctx, versions)
	for i, a := range answers[:min(len(answers), len(versions))] {
		if a.GetDeleted() != nil {
			t.noteDelete(a.GetDeleted())
		}
		t.noteRollout(versions[i].GetPath(), a.GetRollout() && a.GetDeleted() == nil)
	}
	t.noteRevoked(ctx, versions, answers)
	t.save()
	return answers, err
}

// Write implements transport, and remembers the mirror's own deletes. The mirror takes the path of a hidden value for empty, and so
// requires that a new file replaces nothing. Write changes that condition, so that the file replaces the hidden value.
func (t *failover) Write(ctx context.Context, ops []*apiv1.Op, content io.Reader) (*apiv1.WriteResponse, error) {
	t.start(ctx)
	t.mu.Lock()
	for _, op := range ops {
		if put := op.GetPut(); put.GetIfAbsent() && t.hidden[put.GetPath()] != "" {
			put.IfAbsent = false
			put.IfVersion = t.hidden[put.GetPath()]
		}
	}
	t.mu.Unlock()
	w, err := t.overHTTP.Write(ctx, ops, content)
	if err != nil {
		return nil, err
	}
	v, _, err := record.ParseVersion(w.GetVersion())
	if err != nil {
		return nil, err
	}
	for i, op := range ops {
		if d := op.GetDelete(); d != nil {
			v.Index = uint16(i)
			t.noteDelete(&apiv1.Entry{Path: d.GetPath(), Version: v.String()})
		}
	}
	t.save()
	return w, nil
}

// Watch implements transport, and remembers the deletes that it sees. While it runs, it keeps asking the agents about the hidden
// values. It returns mirror.ErrReset when a new list would hide other values, or would come from an agent that has more deletes.
func (t *failover) Watch(ctx context.Context, r *apiv1.WatchRequest, fn func(*apiv1.Event) error, reached func(state uint64)) error {
	t.start(ctx)
	var reviewing sync.WaitGroup
	defer reviewing.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	reviewing.Go(func() { cancel(t.review(ctx)) })
	err := t.overHTTP.Watch(ctx, r, func(e *apiv1.Event) error {
		if e.GetType() == apiv1.EventType_EVENT_TYPE_DELETE {
			t.noteDelete(e.GetEntry())
		} else if t.outdated(e.GetEntry()) || t.wasRevoked(e.GetEntry().GetPath(), e.GetEntry().GetVersion()) {
			return mirror.ErrReset
		}
		return fn(e)
	}, reached)
	if errors.Is(context.Cause(ctx), mirror.ErrReset) {
		return mirror.ErrReset
	}
	return err
}
