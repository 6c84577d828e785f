package mirrors

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// changes are the values that the files of a mirror lack.
type changes struct {
	waiting    []mirror.Planned // for other hosts
	aside      []mirror.Planned // the same, behind a stopped change
	refused    []mirror.Planned
	unrendered []mirror.Planned // see Mirror.unrendered
	good       lastGood
}

// lastGood is where the last good state of a mirror differs from the store, with the version that ran well in Had.
type lastGood struct {
	behind []mirror.Planned
	known  bool
}

func plannedPaths(change []mirror.Planned) (paths []string) {
	for _, p := range change {
		paths = append(paths, p.Path)
	}
	return paths
}

func sortNewestFirst(change []mirror.Planned) {
	slices.SortFunc(change, func(a, b mirror.Planned) int {
		return cmp.Or(b.Version.Compare(a.Version), strings.Compare(a.Path, b.Path))
	})
}

// remembered returns the versions that stand for a change in the memory, the newest first. Of a large one it has one for each write.
func remembered(change []mirror.Planned) []mirror.Planned {
	if len(change) <= wavesPaths {
		return change
	}
	writes := slices.CompactFunc(slices.Clone(change), func(a, b mirror.Planned) bool { return a.Version.Write == b.Version.Write })
	return writes[:min(len(writes), wavesPaths)]
}

// writtenAt returns the time of a version, and now for a removal.
func writtenAt(v record.Version, now time.Time) time.Time {
	if v.IsZero() {
		return now
	}
	return v.HLC.Time()
}

// wavesPaths is the most paths in one question to a host. A larger change takes several questions.
const wavesPaths = 256
