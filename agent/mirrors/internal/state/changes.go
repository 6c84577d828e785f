package state

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// Changes are the values that the files of a mirror lack.
type Changes struct {
	Waiting    []mirror.Planned // for other hosts
	Aside      []mirror.Planned // the same, behind a stopped change
	Refused    []mirror.Planned
	Unrendered []mirror.Planned // they stay out of the text until the template can be rendered again
	Good       LastGood         // a mirror in the agent does not tell its gates
}

// LastGood is where the last good state of a mirror differs from the store, with the version that ran well in Had.
type LastGood struct {
	Behind []mirror.Planned
	Known  bool
}

// PlannedPaths returns the paths of a change.
func PlannedPaths(change []mirror.Planned) (paths []string) {
	for _, p := range change {
		paths = append(paths, p.Path)
	}
	return paths
}

// SortNewestFirst sorts a change by version, and the paths of one write by name.
func SortNewestFirst(change []mirror.Planned) {
	slices.SortFunc(change, func(a, b mirror.Planned) int {
		return cmp.Or(b.Version.Compare(a.Version), strings.Compare(a.Path, b.Path))
	})
}

// Remembered returns the versions that stand for a change in the memory, the newest first. Of a large one it has one for each write.
func Remembered(change []mirror.Planned) []mirror.Planned {
	if len(change) <= MaxPaths {
		return change
	}
	writes := slices.CompactFunc(slices.Clone(change), func(a, b mirror.Planned) bool { return a.Version.Write == b.Version.Write })
	return writes[:min(len(writes), MaxPaths)]
}

// WrittenAt returns the time of a version, and now for a removal.
func WrittenAt(v record.Version, now time.Time) time.Time {
	if v.IsZero() {
		return now
	}
	return v.HLC.Time()
}

// MaxPaths is the most paths in one question to a host. A larger change takes several questions.
const MaxPaths = 256
