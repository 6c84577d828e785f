package crdtstore

import (
	"slices"

	"syncagent/crdtstore/internal/schema"
)

// recentRows is how many rows of the feed Recent reads at most. Many may name versions that were superseded in between.
const recentRows = 1000

// Recent returns the last changes, newest first, without values, as far as the feed still has them.
func (n *Snapshot) Recent(limit int) (changes []Event, err error) {
	w := watch{s: n.s, o: WatchOptions{Prefixes: []string{"/"}}}
	for number := n.counters.Feed; number > 0 && n.counters.Feed-number < recentRows && len(changes) < limit; number-- {
		raw, ok, err := n.view.Get(schema.FeedKey(number))
		if err != nil || !ok {
			return changes, err // what comes before was dropped
		}
		_, items, err := schema.DecodeFeed(raw)
		if err != nil {
			return changes, err
		}
		events, err := w.events(n, items[max(0, len(items)-limit+len(changes)):])
		if err != nil {
			return changes, err
		}
		slices.Reverse(events)
		changes = append(changes, events...)
	}
	return changes, nil
}
