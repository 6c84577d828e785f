package source

import (
	"cmp"
	"context"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

// This file remembers deletes for the type failover. That transport serves a client with several agents, and hides the values that an
// agent still shows although another agent has reported their delete.
//
// Rollouts need extra care. A rollout deploys values in steps, and may end by deleting a path. Watches start over at that moment, and
// never report this delete. So failover notes which paths are in a rollout, and asks about them before it lists.

// byRollout is the version that the record of deletes has for a path in a rollout, so that a restart does not forget the path. It is
// older than any value, and therefore hides nothing: the file returns at once if the rollout is taken back.
var byRollout = record.Version{HLC: 1}

// start loads the deletes and revocations that earlier runs have seen, and moves the client to an agent that has the newest of those
// deletes, or else the revocations. Only its first call does anything.
func (t *failover) start(ctx context.Context) {
	t.started.Do(func() {
		t.mu.Lock()
		if err := t.deletes.load(); err != nil {
			t.log.Warn("cannot read which values were deleted", "error", err)
		}
		if err := t.revoked.load(); err != nil {
			t.log.Warn("cannot read which values were revoked", "error", err)
		}
		for path, v := range t.deletes.last {
			if v == byRollout {
				t.inRollout[path] = true
			}
		}
		newest := t.deletes.newest()
		t.mu.Unlock()
		t.move(survey(ctx, t.Client, newest).better)
		t.leaveOutdatedAgent(ctx)
	})
}

// noteDelete remembers the entry of a delete. It skips three kinds: the expiry of a value, which happens on all agents alike; a removal
// by a policy change, which has no version; and an operator's confirmation, which is stored as a delete but has no file.
func (t *failover) noteDelete(e *apiv1.Entry) {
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
func (t *failover) noteRollout(path string, decides bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if decides {
		t.inRollout[path] = true
		t.deletes.set(path, cmp.Or(t.deletes.last[path], byRollout))
		return
	}
	delete(t.inRollout, path)
	if t.deletes.last[path] == byRollout {
		t.deletes.set(path, record.Version{})
	}
}

// askAboutRollouts asks the agent about all paths that are in a rollout. Known remembers the deletes among the answers.
func (t *failover) askAboutRollouts(ctx context.Context) {
	asked := map[string]record.Version{}
	t.mu.Lock()
	for path := range t.inRollout {
		asked[path] = byRollout
	}
	t.mu.Unlock()
	if len(asked) > 0 {
		_, _ = t.Known(ctx, knownRequest(asked)) // the list that follows reports any error
	}
}

// outdated reports whether a value is older than the remembered delete of its path.
func (t *failover) outdated(e *apiv1.Entry) bool {
	t.mu.Lock()
	deleted, found := t.deletes.last[e.GetPath()]
	t.mu.Unlock()
	if !found {
		return false
	}
	v, _, err := record.ParseVersion(e.GetVersion())
	return err == nil && v.Compare(deleted) < 0
}

// forget drops the deletes of some paths, and stops hiding their values. Asked has the deletes about which the agents were asked.
// If a later delete of a path has come since then, that one stays.
func (t *failover) forget(asked map[string]record.Version, paths []string) {
	defer t.save()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, path := range paths {
		delete(t.hidden, path)
		if t.deletes.last[path] == asked[path] {
			t.deletes.set(path, record.Version{})
		}
	}
}

// save writes the deletes and revocations to disk. It only warns if that fails, because a mirror must still remove files on a full disk.
func (t *failover) save() {
	if t.isPreview != nil && t.isPreview() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.deletes.save(); err != nil {
		t.log.Warn("cannot record which values were deleted", "error", err)
	}
	if err := t.revoked.save(); err != nil {
		t.log.Warn("cannot record which values were revoked", "error", err)
	}
}
