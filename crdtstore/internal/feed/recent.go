// Package feed keeps the end of the change feed in memory, so that the cost of a write does not depend on the number of watches.
//
// The stored feed names paths by their hashes, so a watch has to read a slot to find out whether a change concerns it. Recent has the
// last rows with their paths. Subscribers wakes only the watches that a row concerns, and tells the others which rows they can skip.
// Both only save work: the stored feed remains the truth, and a watch that falls behind reads it.
//
// All types are safe for concurrent use, and nothing blocks.
package feed

import (
	"slices"
	"sync"

	"syncagent/crdtstore/internal/schema"
)

// recentItems is how many changes Recent holds, some 1.5 MB. It holds the last row even if that has more.
const recentItems = 8192

// Place is a row of the feed, and the run that wrote it.
type Place struct{ Number, Run uint64 }

// Row is what one turn has changed. Nobody may modify its items. An item without a path may concern any path.
type Row struct {
	Place
	Items []schema.FeedItem
}

// Recent is the last rows of the feed. The zero value is empty.
type Recent struct {
	mu    sync.RWMutex
	rows  []Row // numbered consecutively
	items int
}

// Add notes a row before it is committed, so that it is there for every snapshot that has it.
func (r *Recent) Add(row Row) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := len(r.rows); n > 0 && r.rows[n-1].Number+1 != row.Number { // the last commit failed
		r.rows, r.items = nil, 0
	}
	row.Items = slices.Clone(row.Items) // without spare capacity, which is not counted
	r.rows = append(r.rows, row)
	r.items += len(row.Items)
	for r.items > recentItems && len(r.rows) > 1 {
		r.items -= len(r.rows[0].Items)
		r.rows[0] = Row{}
		r.rows = r.rows[1:]
	}
}

// Row returns a row, or false if it is too old. The caller must know from a snapshot that the row was committed.
func (r *Recent) Row(number uint64) (Row, bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if len(r.rows) == 0 || number < r.rows[0].Number || number > r.rows[len(r.rows)-1].Number {
		return Row{}, false
	}
	return r.rows[number-r.rows[0].Number], true
}
