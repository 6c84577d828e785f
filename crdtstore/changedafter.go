package crdtstore

import (
	"fmt"
	"slices"
)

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
