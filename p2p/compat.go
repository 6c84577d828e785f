package p2p

import (
	"time"

	"syncagent/internal/progress"
)

// This file keeps the names of earlier releases whose code is in other packages.

// Stage is how far a host is with a version of a path.
type Stage = progress.Stage

// The stages. Each includes the ones before it.
const (
	StageNone      = progress.StageNone
	StageStored    = progress.StageStored
	StageMirrored  = progress.StageMirrored
	StageTriggered = progress.StageTriggered
)

// Placed names one version of a path.
type Placed = progress.PathVersion

// Reached says how far a host is with one version.
type Reached = progress.Reached

// Progress says how far a host is with a list of versions.
type Progress = progress.Progress

// NextLook returns how long to pause before the progress of some paths is read again.
func NextLook(passed time.Duration, paths int) time.Duration { return progress.NextLook(passed, paths) }
