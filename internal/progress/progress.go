// Package progress describes how far a host is with a version of a path: stored, mirrored, or seen by its triggers. It also has the
// verdict of a mirror on a change (verdict.go). The API, the mirrors and the network share these types.
// The package does no I/O, and nothing in it blocks.
package progress

import (
	"slices"
	"time"

	"syncagent/internal/holdup"
	"syncagent/internal/record"
)

// Stage is how far a host is with a version of a path. Its numbers are part of the protocol between agents.
type Stage byte

// The stages. Each includes the ones before it.
const (
	StageNone      Stage = iota
	StageStored          // the write is on the host's disk, with all its entries that the host may read
	StageMirrored        // every configured mirror of the path has this version or a later one
	StageTriggered       // every trigger of these mirrors has seen it in a run that succeeded
)

// PathVersion names one version of a path.
type PathVersion struct {
	Path    string
	Version record.Version
}

// Reached says how far a host is with one PathVersion.
type Reached struct {
	Stage      Stage
	Unmirrored bool           // no configured mirror holds the path
	Shown      record.Version // the version that decides what the host shows at the path; zero if there is none
}

// Progress says how far a host is with a list of versions.
type Progress struct {
	Of    []Reached     // in the order of the list
	Fault holdup.Reason // why one of them is stuck, such as a trigger that failed; zero if none is
}

// Done reports whether all versions have reached the stage. A path that no mirror holds only needs to be stored.
func (p Progress) Done(want Stage) bool {
	return !slices.ContainsFunc(p.Of, func(r Reached) bool {
		return r.Stage < want && !(r.Unmirrored && r.Stage >= StageStored)
	})
}

// Decided reports whether waiting is over: all versions have reached the stage, or one is stuck.
func (p Progress) Decided(want Stage) bool { return !p.Fault.IsZero() || p.Done(want) }

// The bounds of the pause between two looks at the progress.
const (
	MinPause = 2 * time.Millisecond
	MaxPause = 250 * time.Millisecond
)

// NextLook returns how long to pause before the progress of some paths is read again. The pause grows with the time that has passed,
// so a quick change is reported at once and a slow one costs little. It also grows with the number of paths, because each costs a
// read of the store and of the mirror's directory.
func NextLook(passed time.Duration, paths int) time.Duration {
	const perPath = 400 * time.Microsecond
	return min(max(passed/10, time.Duration(paths)*perPath, MinPause), MaxPause)
}
