package crdtstore

import (
	"fmt"
	"slices"
)

// recentRows is how many rows of the feed Recent reads at most. Many may name versions that were superseded in between.
const recentRows = 1000

// Recent returns the last changes, newest first, without values, as far as the feed still has them.
func (n *Snapshot) Recent(limit int) (changes []Event, err error) {
	w := watch{s: n.s, o: WatchOptions{Prefixes: []string{"/"}}}
	for number := n.counters.Feed; number > 0 && n.counters.Feed-number < recentRows && len(changes) < limit; number-- {
		row, ok, err := n.feedRow(number)
		if err != nil || !ok {
			return changes, err // what comes before was dropped
		}
		events, err := w.events(n, row.Items[max(0, len(row.Items)-limit+len(changes)):])
		if err != nil {
			return changes, err
		}
		slices.Reverse(events)
		changes = append(changes, events...)
	}
	return changes, nil
}

// ChangedAfter returns the paths that may show something else in the snapshot than at an earlier cursor, in ascending order and with
// those of rollouts. It knows only the last few thousand changes since the store was opened. It fails with ErrBadCursor if the
// cursor is older, or if any path may have changed, as with a new policy.
func (n *Snapshot) ChangedAfter(cursor string) (paths []string, err error) {
	number, run, mine, err := n.s.parseCursor(cursor)
	if err != nil {
		return nil, err
	}
	unknown := fmt.Errorf("%w: the changes after it are not known one by one", ErrBadCursor)
	if !mine || n.judge || number > n.counters.Feed || n.runOf(number) != run {
		return nil, unknown
	}
	for ; number < n.counters.Feed; number++ {
		row, ok := n.s.loop.Recent.Row(number + 1)
		if !ok {
			return nil, unknown
		}
		for _, item := range row.Items {
			if item.Path == "" {
				return nil, unknown
			}
			paths = append(paths, item.Path)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths), nil
}
