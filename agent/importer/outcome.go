package importer

import (
	"context"
	"maps"
	"slices"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

// This file reads what the store has of some rehearsals, before or after their changes are written. Nothing in it writes.

func selectionsOf(all []*Rehearsal) (selections []Selection) {
	for _, r := range all {
		selections = append(selections, r.selection)
	}
	return selections
}

// Deletes returns for each rehearsal the deletes that the store has of paths without a file. A host may have refused one of them.
func Deletes(ctx context.Context, s Session, all []*Rehearsal) ([][]Version, error) {
	deletes := make([][]Version, len(all))
	err := s.list(ctx, selectionsOf(all), true, func(n int, e *apiv1.Entry) {
		_, hasFile := all[n].wanted[e.GetPath()]
		if !hasFile && e.GetExpires() == nil {
			deletes[n] = append(deletes[n], Version{e.GetPath(), e.GetVersion()})
		}
	})
	return deletes, err
}

// Differences returns for each rehearsal the paths at which the store differs from the files that it has read. Written has the versions
// that Write has given the paths. Differences waits for values that are on their way, for as long as its patience lasts.
func Differences(ctx context.Context, s Session, all []*Rehearsal, written map[string]string, patience time.Duration) ([][]string, error) {
	right := map[string]string{}
	for _, r := range all {
		for path, w := range r.wanted {
			right[path] = w.version
		}
	}
	maps.Copy(right, written)
	isRight := func(path, version string) bool { return right[path] == version }
	deadline := time.Now().Add(patience)
	for {
		stored, err := s.readStored(ctx, selectionsOf(all), func(path, version string) bool { return !isRight(path, version) })
		if err != nil {
			return nil, err
		}
		failed := slices.IndexFunc(stored, func(one Stored) bool { return one.Err != nil })
		if failed < 0 {
			paths := make([][]string, len(all))
			for n, r := range all {
				paths[n] = r.differences(stored[n], isRight)
			}
			return paths, nil
		}
		err = stored[failed].Err
		if api.CodeOf(err) != api.CodeNotArrived || time.Now().After(deadline) || !pause.For(ctx, arrivalPoll) {
			return nil, err
		}
	}
}

// differences ignores values that expire: they may be gone, or be renewed all the time.
func (r *Rehearsal) differences(stored Stored, isRight func(path, version string) bool) (paths []string) {
	for path, want := range r.wanted {
		has, exists := stored.values[path]
		same := exists && (isRight(path, has.version) || (has.sum == want.sum && has.mode == want.mode))
		if !same && want.expires == 0 {
			paths = append(paths, path)
		}
	}
	for path, has := range stored.values {
		_, hasFile := r.wanted[path]
		spared := has.registration || record.AnyCovers(r.skipped, path) || record.HiddenBelow(r.selection.prefix, path)
		if !hasFile && !spared && has.expires == 0 {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}
