package disk

import (
	"bytes"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4/y"
)

// Zeros in the middle of a log are either a page that a power cut left unwritten, or a sector that the disk has lost. The log itself
// tells which: a transaction that begins when all earlier ones are synced deletes the row syncMark. No view ever shows that row.

var syncMark = []byte("md")

// syncs has the timestamps of the last transaction that was written, and of the last one that is known to be synced.
type syncs struct{ written, synced atomic.Uint64 }

// wasSynced reports whether the flaw at byte at of a log lies in a transaction that was synced. last is the timestamp of the entry
// before the flaw, or 0.
func wasSynced(log []byte, at int, last uint64) bool {
	if !bytes.Contains(log[at:], syncMark) { // mostly zeros, which this passes fastest
		return false
	}
	end := len(bytes.TrimRight(log, "\x00"))
	var flawed uint64 // the flaw begins in this transaction or an earlier one; 0: not known yet
	if last != 0 {
		flawed = last + 1
	}
	for at < end {
		e := readLogEntry(log[at:])
		if !e.good {
			at = nextLogEntry(log, at, end)
			continue
		}
		ts := y.ParseTs(e.key)
		if flawed == 0 || ts < flawed {
			flawed = ts
		}
		if ts > flawed && bytes.Equal(y.ParseKey(e.key), syncMark) {
			return true
		}
		at += e.size
	}
	return false
}
