package fleet

import apiv1 "syncagent/agent/api/v1"

// ConflictReporter is an optional part of Mirrors.
type ConflictReporter interface {
	// Conflicts returns notices of the recent conflicts of mirrors in mode both, which name paths, and the number of all so far.
	Conflicts() (notices []*apiv1.Alarm, total uint64)
}
