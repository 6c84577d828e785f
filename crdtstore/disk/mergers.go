package disk

import (
	"slices"
	"time"
	_ "unsafe" // for go:linkname

	"github.com/dgraph-io/badger/v4"

	"syncagent/internal/sys/pause"
)

// badger merges tables on two goroutines, each of which looks for work twenty times a second. That would be more than half of the
// processor time of an idle agent, and no option changes it. So these *mergers* run only while tables change or a merge is due. They are
// stopped and started by the two functions that badger's own Flatten uses.

//go:linkname stopMergers github.com/dgraph-io/badger/v4.(*DB).stopCompactions
func stopMergers(*badger.DB)

//go:linkname startMergers github.com/dgraph-io/badger/v4.(*DB).startCompactions
func startMergers(*badger.DB)

const (
	mergersLook   = time.Second      // a merge is due at 16 new tables, and commits wait only at 30
	mergersLinger = 10 * time.Second // after their last work: a new merger takes up to a second to begin
	mergersIdle   = time.Minute      // between looks without a commit, for a table whose writing was held up
)

// tendMergers stops and starts the mergers until the DB is closed.
func (db *DB) tendMergers() {
	var size int64
	var hadWork, written time.Time
	for idle := false; ; {
		every, wake := mergersLook, pause.Signal(nil)
		if idle { // only a write makes tables
			every, wake = mergersIdle, db.written
		}
		select {
		case <-pause.Beat(every):
		case <-wake:
			written = time.Now()
		case <-db.guard.failures.noted:
		case <-db.closed:
			return
		}
		select {
		case db.merging <- struct{}{}:
		case <-db.closed:
			return
		}
		if now := db.Size(); now != size || db.mergeIsDue() {
			size, hadWork = now, time.Now()
		}
		lacksWork := time.Since(hadWork) > mergersLinger
		db.restMergers(lacksWork || db.guard.failures.isRecent())
		<-db.merging
		idle = lacksWork && time.Since(written) > mergersLinger
	}
}

func (db *DB) mergeIsDue() bool {
	return slices.ContainsFunc(db.badger.Levels(), func(l badger.LevelInfo) bool { return l.Score >= 1 })
}

// restMergers stops or starts the mergers. It waits for a merge that is under way. The caller holds db.merging.
func (db *DB) restMergers(rest bool) {
	switch {
	case rest == db.mergersRest:
	case rest:
		stopMergers(db.badger)
	default:
		startMergers(db.badger)
	}
	db.mergersRest = rest
}
