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
	"syncagent/crdtstore/record"
	"syncagent/sync/mirror"
)

// forwardOnly is the transport of a mirror or template with several agents. The journal keeps a file from going back to an earlier
// version, but has nothing of a file that is gone. So this remembers the deletes that pass through it, and hides every value that is
// older than the delete of its path. failover_review.go decides when a delete stops counting.
type forwardOnly struct {
	overHTTP
	log       *slog.Logger
	isPreview func() bool // then nothing is saved
	started   sync.Once
	released  atomic.Bool // a hidden value counts again, which no list of changes would say

	mu      sync.Mutex
	deletes deleteLog
	hidden  map[string]string // by path, the version that an agent shows in spite of the delete
	staged  map[string]bool   // the paths that a rollout decides
	moved   time.Time         // to another agent
}

// byRollout stands in for the delete with which a rollout may end: watches start over then, and never report it. It hides nothing, so
// the file returns at once if the rollout is taken back.
var byRollout = record.Version{HLC: 1}

// Failover has the options of WithFailover.
type Failover struct {
	// StateDir is the directory for journals. The record of deletes is saved there.
	StateDir string
	// Target is the directory of the mirror, or the destination of the template. The record of deletes is named after it.
	Target string
	// Log gets warnings. It may be nil.
	Log *slog.Logger
	// IsPreview reports whether the mirror only shows what it would do, so that nothing may be saved. Nil means that it never does.
	IsPreview func() bool
}

// WithFailover returns a copy of s that keeps a deleted value away when its client moves to an agent that lacks the delete.
// It returns s itself unless s has a client with several agents.
func WithFailover(s Source, o Failover) Source {
	if s.Client == nil || s.Client.Agents() < 2 {
		return s
	}
	s.forward = &forwardOnly{
		overHTTP: overHTTP{s.Client}, log: cmp.Or(o.Log, slog.New(slog.DiscardHandler)), isPreview: o.IsPreview,
		deletes: newDeleteLog(o.StateDir, o.Target), hidden: map[string]string{}, staged: map[string]bool{},
	}
	return s
}

// start reads what earlier runs have seen, and begins with an agent that has the last of it.
func (t *forwardOnly) start(ctx context.Context) {
	t.started.Do(func() {
		t.mu.Lock()
		if err := t.deletes.load(); err != nil {
			t.log.Warn("cannot read which values were deleted", "error", err)
		}
		for path, v := range t.deletes.last {
			if v == byRollout {
				t.staged[path] = true
			}
		}
		newest := t.deletes.newest()
		t.mu.Unlock()
		t.move(survey(ctx, t.Client, newest).better)
	})
}

// note remembers an entry if it is a delete. A value expires on all agents alike, and one that a policy removes has no version.
func (t *forwardOnly) note(e *apiv1.Entry) {
	v, _, err := record.ParseVersion(e.GetVersion())
	if err != nil || e.GetExpires() != nil || record.Confirms(e.GetPath()) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if v.Compare(t.deletes.last[e.GetPath()]) > 0 {
		t.deletes.set(e.GetPath(), v)
	}
}

// noteRollout records whether a rollout decides what a path shows.
func (t *forwardOnly) noteRollout(path string, decides bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if decides {
		t.staged[path] = true
		t.deletes.set(path, cmp.Or(t.deletes.last[path], byRollout))
		return
	}
	delete(t.staged, path)
	if t.deletes.last[path] == byRollout {
		t.deletes.set(path, record.Version{})
	}
}

// save only warns if it fails: on a full disk, the removal of files must go on.
func (t *forwardOnly) save() {
	if t.isPreview != nil && t.isPreview() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.deletes.save(); err != nil {
		t.log.Warn("cannot record which values were deleted", "error", err)
	}
}

// outdated reports whether a value is older than the delete of its path.
func (t *forwardOnly) outdated(e *apiv1.Entry) bool {
	t.mu.Lock()
	deleted, found := t.deletes.last[e.GetPath()]
	t.mu.Unlock()
	if !found {
		return false
	}
	v, _, err := record.ParseVersion(e.GetVersion())
	return err == nil && v.Compare(deleted) < 0
}

// Entries leaves out hidden values. Those whose delete turns out not to count come last.
func (t *forwardOnly) Entries(ctx context.Context, r *apiv1.ListRequest, fn func(*apiv1.Entry) error) (string, error) {
	t.start(ctx)
	changes := r.GetChangedAfter() != ""
	if changes && t.released.Swap(false) {
		return "", mirror.ErrReset
	}
	if len(r.GetPaths()) == 0 || changes {
		t.askAboutRollouts(ctx)
	}
	var old []*apiv1.Entry
	cursor, err := t.overHTTP.Entries(ctx, r, func(e *apiv1.Entry) error {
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

// askAboutRollouts learns the deletes with which rollouts have ended.
func (t *forwardOnly) askAboutRollouts(ctx context.Context) {
	asked := map[string]record.Version{}
	t.mu.Lock()
	for path := range t.staged {
		asked[path] = byRollout
	}
	t.mu.Unlock()
	if len(asked) > 0 {
		_, _ = t.Known(ctx, knownRequest(asked)) // the list meets the error, too
	}
}

// Download hides a value unless the caller names its version.
func (t *forwardOnly) Download(ctx context.Context, path, version string) (*apiv1.Entry, io.ReadCloser, error) {
	t.start(ctx)
	e, content, err := t.overHTTP.Download(ctx, path, version)
	if err != nil || version != "" || !t.outdated(e) || len(t.hide(ctx, e)) > 0 {
		return e, content, err
	}
	_ = content.Close() // it is only read
	return nil, nil, api.Errorf(api.CodeNotFound, "%s was deleted on another agent", path)
}

// Known saves the deletes. Mirrors and templates ask it before they drop a value, so no file is ahead of that record.
func (t *forwardOnly) Known(ctx context.Context, versions []*apiv1.KnownRequest_Version) ([]*apiv1.KnownResponse_Answer, error) {
	t.start(ctx)
	answers, err := t.overHTTP.Known(ctx, versions)
	for i, a := range answers[:min(len(answers), len(versions))] {
		if a.GetDeleted() != nil {
			t.note(a.GetDeleted())
		}
		t.noteRollout(versions[i].GetPath(), a.GetRollout() && a.GetDeleted() == nil)
	}
	t.save()
	return answers, err
}

// Write remembers the mirror's own deletes, and lets a new file replace a hidden value.
func (t *forwardOnly) Write(ctx context.Context, ops []*apiv1.Op, content io.Reader) (*apiv1.WriteResponse, error) {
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
			t.note(&apiv1.Entry{Path: d.GetPath(), Version: v.String()})
		}
	}
	t.save()
	return w, nil
}

// Watch returns mirror.ErrReset when a list would hide other values, or come from a better agent.
func (t *forwardOnly) Watch(ctx context.Context, r *apiv1.WatchRequest, fn func(*apiv1.Event) error, reached func(state uint64)) error {
	t.start(ctx)
	var reviewing sync.WaitGroup
	defer reviewing.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	reviewing.Go(func() { cancel(t.review(ctx)) })
	err := t.overHTTP.Watch(ctx, r, func(e *apiv1.Event) error {
		if e.GetType() == apiv1.EventType_EVENT_TYPE_DELETE {
			t.note(e.GetEntry())
		} else if t.outdated(e.GetEntry()) {
			return mirror.ErrReset
		}
		return fn(e)
	}, reached)
	if errors.Is(context.Cause(ctx), mirror.ErrReset) {
		return mirror.ErrReset
	}
	return err
}
