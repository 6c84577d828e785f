package apply

import (
	"time"

	"syncagent/internal/test/fault"
)

// conclude ends a committed turn: it syncs the rows to disk if anybody relies on them, and only then lets others learn of the turn.
// Local writes that come while the disk syncs wait, and share the next block and the next sync: group commit.
//
// An error means that the turn may not be on disk. Nothing of it was published, and the process must start again.
func (t *Turn) conclude(ended ended) error {
	l := t.loop
	if t.mustSync() {
		if err := l.Sync(); err != nil {
			return err
		}
		fault.Point("turn.after-sync")
		l.noteSynced(l.counters.Feed)
	}
	if t.then != nil {
		t.then()
	}
	t.publishErasures()
	l.reported.Store(l.counters.Feed)
	l.Chains.Update(t.changes)
	l.stats.Store(l.newStats())
	l.alarmLost(t.now - lostAfter)
	l.alarmGivenUp()
	l.reportOverdue()
	fault.Point("turn.before-acknowledge")
	t.acknowledge()
	fault.Point("turn.after-acknowledge")
	for _, r := range ended.ingests {
		r.finish(nil)
	}
	for _, r := range ended.answers {
		r.Done <- r.result
	}
	if ended.task != nil {
		ended.task.Done <- t.refusal
	}
	if len(t.out) > 0 && l.Callbacks.OnCommit != nil {
		l.Callbacks.OnCommit(t.out)
		fault.Point("turn.after-publish")
	}
	t.notifyWatches()
	if l.Wants.AnyNew() && l.Callbacks.OnWants != nil {
		l.Callbacks.OnWants()
	}
	return nil
}

// notifyWatches wakes the watches that the turn concerns.
func (t *Turn) notifyWatches() {
	if len(t.feed) == 0 {
		return
	}
	l, row := t.loop, t.feedRow()
	l.Subscribers.Notify(row)
	if l.unsynced && t.onlyRenews() {
		l.Durables.Hold(row, holdAtMost)
	} else {
		l.Durables.Release(row)
	}
}

// mustSync reports whether the turn must be synced before it is published: if it made writes, or if the last sync was a while ago.
func (t *Turn) mustSync() bool {
	l := t.loop
	_, mono := l.Clock.Now()
	own := len(t.local) > 0 || t.made || t.then != nil || len(t.repeats) > 0
	if !own && mono-l.lastSync < syncWithin {
		return false
	}
	l.unsynced, l.lastSync = false, mono
	return true
}

// acknowledge answers the callers of local writes.
func (t *Turn) acknowledge() {
	for _, l := range t.local {
		l.req.answer(Written{Version: l.version})
	}
	for _, r := range t.repeats {
		r.req.answer(Written{Version: r.version})
	}
}

// syncWithin is how long blocks and entries of others may wait for their fsync.
const syncWithin = time.Second
