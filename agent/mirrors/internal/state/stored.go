package state

import (
	"syncagent/agent/staging"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

// Stored is what the store of this host shows at a path.
type Stored struct {
	Version record.Version
	Deleted bool
}

// StoredAt returns what the store shows at some paths. It leaves out invalid ones.
func StoredAt(store staging.Store, paths []string) (map[string]Stored, error) {
	snap, err := store.Files().Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	states := make(map[string]Stored, len(paths))
	for _, path := range paths {
		if record.CheckPath(path) != nil {
			continue
		}
		shown, visible, err := snap.Shown(path)
		if err != nil {
			return nil, err
		}
		states[path] = Stored{shown, !visible}
	}
	return states, nil
}

// RolledOutAt returns what a rollout shows to the files of this host, where that differs from some states of the store. A removal has no version.
func RolledOutAt(store staging.Store, stored map[string]Stored) (map[string]Stored, error) {
	snap, err := store.Files().Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	rolled := map[string]Stored{}
	for path, now := range stored {
		v := VersionInFiles(snap.(*staging.View), path)
		bothAbsent := v.IsZero() && now.Deleted
		if v != now.Version && !bothAbsent {
			rolled[path] = Stored{v, v.IsZero()}
		}
	}
	return rolled, nil
}

// VersionInFiles returns the version of a value that the mirrors of this host should write to their files. If a rollout has reached
// this host, that is the rollout's version, and otherwise the stored one. It is zero if there should be no file.
func VersionInFiles(view *staging.View, path string) record.Version {
	item, _ := view.Get(path, false) // a value that cannot be read makes no file
	return item.Version
}

// DeletesOf returns the paths whose version is a delete that the store shows. A template cannot tell that from a value that has yet to come.
func DeletesOf(store staging.Store, of []progress.PathVersion) map[string]bool {
	deleted, paths := map[string]bool{}, make([]string, len(of))
	for i, p := range of {
		paths[i] = p.Path
	}
	stored, _ := StoredAt(store, paths) // it fails only when the agent stops
	for _, p := range of {
		deleted[p.Path] = stored[p.Path] == Stored{p.Version, true}
	}
	return deleted
}
