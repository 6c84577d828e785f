package crdtstore

import (
	"encoding/binary"
	"time"

	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// A compaction removes versions without a trace, on all hosts. So the lack of a version proves nothing about a past moment, unless every
// host would still have kept it at its last compaction. This file says when that is in doubt.

// past is a moment, and the last compaction that may have removed versions of then. Both are in Unix milliseconds.
type past struct {
	at        int64
	compacted int64 // 0: there was none
}

// compactedSince finds the last compaction by an agent that had begun to write at a moment. Its time is when its mark came, which is
// never too early.
func (n *Snapshot) compactedSince(moment time.Time) past {
	p := past{at: moment.UnixMilli()}
	marks := n.s.loop.Chains.Load().Marks
	wrote := map[record.PublicKey]bool{}
	for id, mark := range marks {
		undated := id.Began() > mark.Came // chains of early releases have random numbers
		wrote[id.Origin] = wrote[id.Origin] || undated || id.Began() <= p.at
	}
	for id, mark := range marks { // a later chain repeats the writes of those before it
		if wrote[id.Origin] && mark.Came > p.at {
			p.compacted = max(p.compacted, mark.Came)
		}
	}
	return p
}

// forgotDeletes reports whether a path that was deleted after the moment may be gone altogether.
func (p past) forgotDeletes(kept time.Duration) bool {
	return p.compacted != 0 && p.compacted-p.at > kept.Milliseconds()
}

// outlived reports whether a version that next replaced was too old to be kept.
func (p past) outlived(next record.Version) bool {
	return p.compacted != 0 && p.compacted-next.HLC.Milli() >= view.Horizon.Milliseconds()
}

// thinnedOut reports whether a version of the moment may have been dropped because its path changed quickly. Next is the first
// version after the moment, and newer is the number of all those.
func (p past) thinnedOut(next record.Version, newer int) bool {
	at := record.Version{HLC: record.HLCFromMilli(p.at)}
	return p.compacted != 0 && newer > view.KeepNewest && !view.LastOfPeriod(at, next)
}

// mayLack reports whether a path may have had a version at the moment of which no slot is left. Then is the version that seems to be
// that of the moment, or nil. Newer are all slots after the moment, the highest first.
func (n *Snapshot) mayLack(p past, then *view.Slot, newer []*view.Slot) (bool, error) {
	if len(newer) == 0 {
		return false, nil
	}
	next := newer[len(newer)-1].Version
	if p.thinnedOut(next, len(newer)) {
		return true, nil
	}
	if !p.outlived(next) {
		return false, nil
	}
	if then == nil {
		return true, nil
	}
	// This host keeps a longer history, or was away. If it saw the next version in time, it has also seen all before it.
	hidden, recorded, err := n.view.Get(schema.HiddenKey(then.PathKey(), then.Version))
	if err != nil || !recorded || len(hidden) != 8 {
		return false, err
	}
	shownUntil := int64(binary.BigEndian.Uint64(hidden))
	if shownUntil < p.at { // it was kept for a stopped change, and the version that replaced it is gone
		return true, nil
	}
	late := shownUntil - next.HLC.Milli()
	return late > view.DueAhead.Milliseconds(), nil
}
