package memory

import (
	"os"
	"runtime/debug"
	"sync/atomic"
)

const (
	usualPercent = 100 // the runtime's default, with which the first collection is due at 4 MB
	firstPercent = 200 // at 8 MB
)

// postponed says that firstPercent is in force.
var postponed atomic.Bool

// Postpone lets a short command end without a garbage collection. The initialisation of packages and a first call of the agent fill
// most of the usual 4 MB, and collecting them takes a sixth of the command's CPU time. The first collection ends the postponement, so
// large jobs need no more memory. The operator's own GOGC wins.
func Postpone() {
	if os.Getenv("GOGC") != "" {
		return
	}
	postponed.Store(true)
	debug.SetGCPercent(firstPercent)
	afterCollection(Resume)
}

// Resume ends the postponement, if there is one. A process that stays calls it before anything else here.
func Resume() {
	if postponed.Swap(false) {
		debug.SetGCPercent(usualPercent)
	}
}
