package gates

import (
	"bytes"
	"slices"

	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/staging"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// This file has all that the waves read in the store.

// AwaitedOf returns those versions of a change in which other hosts can go first, the newest first. The others go live at once: what a
// rollout shows or ends, if the mirror is stepped by it, for somebody looks after it then; a return to an earlier version, since its
// author lost the right to write or a rollout was taken back; and what somebody confirmed for all hosts.
func AwaitedOf(store staging.Store, change []mirror.Planned, stepped bool) (of []mirror.Planned, err error) {
	if len(change) == 0 {
		return nil, nil
	}
	snap, err := store.Files().Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	view := snap.(*staging.View)
	for _, p := range change {
		shown, _, err := snap.Shown(p.Path)
		if err != nil {
			return nil, err
		}
		current := state.VersionInFiles(view, p.Path) == p.Version // else the mirror has yet to see the rollout, and may hold what that repairs
		if p.Version.IsZero() {
			p.Version = shown // of the delete
		}
		byRollout, err := view.ByRollout(p.Path, p.Version)
		if err != nil {
			return nil, err
		}
		confirmed, _, err := snap.Shown(record.Confirmation(p.Path, p.Version))
		if err != nil {
			return nil, err
		}
		lookedAfter := byRollout && stepped && current
		if !lookedAfter && p.Version.Compare(p.Had) > 0 && confirmed.IsZero() {
			of = append(of, p)
		}
	}
	state.SortNewestFirst(of)
	return of, nil
}

// skippedBy returns the versions that a change has replaced before the mirror had them. Their writes are still incomplete on this host: if
// a stopped site is replaced by another typo, its key must go on waiting. Values with a TTL are left out, for most of them are renewals.
// A mirror without a file lacks nothing up to the last delete of the path.
func skippedBy(store staging.Store, change []mirror.Planned) (skipped []mirror.Planned, err error) {
	snap, err := store.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	for _, p := range change {
		history, _ := snap.History(p.Path, false) // the newest first; a damaged history must not hold the change
		for _, item := range history {
			between := item.Version.Compare(p.Had) > 0 && item.Version.Compare(p.Version) < 0
			if between && item.Deleted && p.Had.IsZero() {
				break
			}
			if between && item.Expires.IsZero() {
				skipped = append(skipped, mirror.Planned{Path: p.Path, Version: item.Version, Had: p.Had})
			}
		}
	}
	return skipped, nil
}

// onlyRepeats reports whether all values of a change equal those that the mirror has, and force no reload; false if the store cannot
// tell any more.
func onlyRepeats(store staging.Store, change []mirror.Planned) bool {
	snap, err := store.Snapshot()
	if err != nil {
		return false
	}
	defer snap.Close()
	for _, p := range change {
		had, err := snap.Version(p.Path, p.Had)
		if err != nil || had.Deleted || had.Damaged || had.Awaited {
			return false
		}
		next, err := snap.Version(p.Path, p.Version)
		if err != nil || next.Deleted || next.Reload || next.Mode != had.Mode || next.Size != had.Size {
			return false
		}
		if !bytes.Equal(next.Value, had.Value) || !slices.Equal(next.Chunks, had.Chunks) {
			return false
		}
	}
	return true
}

// isDivisible reports whether a change, whose newest version is first, has several writes, and puts or deletes a value with a TTL.
func isDivisible(store staging.Store, change []mirror.Planned) bool {
	return change[0].Version.Write != change[len(change)-1].Version.Write && len(expiringOf(store, change)) > 0
}

// expiringOf returns the paths at which a change puts or deletes a value with a TTL. What cannot be read counts as lasting.
func expiringOf(store staging.Store, change []mirror.Planned) map[string]bool {
	snap, err := store.Files().Snapshot()
	if err != nil {
		return nil
	}
	defer snap.Close()
	paths := map[string]bool{}
	for _, p := range change {
		item, _ := snap.Version(p.Path, p.Version)
		if item.Deleted {
			item, _ = snap.Version(p.Path, p.Had)
		}
		if !item.Expires.IsZero() {
			paths[p.Path] = true
		}
	}
	return paths
}
