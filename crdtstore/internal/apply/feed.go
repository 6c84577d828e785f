package apply

import (
	"cmp"
	"slices"

	"syncagent/crdtstore/internal/feed"
	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/test/fault"
)

const (
	feedKept   = 100_000 // rows
	feedPruned = 64      // rows dropped in a turn
)

// writeFeed adds the turn's row, grouped by write, and drops the oldest ones beyond what is kept.
func (t *Turn) writeFeed() error {
	if len(t.feed) == 0 {
		return nil
	}
	slices.SortFunc(t.feed, func(a, b schema.FeedItem) int {
		if a.Version == b.Version { // none
			return cmp.Compare(a.Path, b.Path)
		}
		return a.Version.Compare(b.Version)
	})
	c := &t.loop.counters
	c.AddFeed(t.rows, t.loop.run, t.feed)
	t.loop.Recent.Add(t.feedRow())
	for n := 0; n < feedPruned && c.Feed > c.FeedFirst && (c.Feed-c.FeedFirst >= feedKept || c.FeedBytes > t.loop.Sizes.FeedBytes); n++ {
		old, _, err := t.view.Get(schema.FeedKey(c.FeedFirst))
		if err != nil {
			return err
		}
		t.rows.Delete(schema.FeedKey(c.FeedFirst))
		c.FeedBytes -= min(uint64(len(old)), c.FeedBytes)
		c.FeedFirst++
	}
	return nil
}

// feedRow returns the row that writeFeed has added.
func (t *Turn) feedRow() feed.Row {
	return feed.Row{Number: t.loop.counters.Feed, Run: t.loop.run, Items: t.feed}
}

// Durable makes a row of the change feed, and all before it, survive a power cut. Watches that ask at the same time
// share one sync.
func (l *Loop) Durable(number uint64) error {
	if l.synced.Load() >= number {
		return nil
	}
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	if l.synced.Load() >= number {
		return nil
	}
	if err := l.Sync(); err != nil {
		return err
	}
	fault.Point("watch.synced")
	return nil
}

// noteSynced raises the number up to which the change feed is known to be synced.
func (l *Loop) noteSynced(number uint64) {
	for old := l.synced.Load(); old < number && !l.synced.CompareAndSwap(old, number); old = l.synced.Load() {
	}
}

// Reported returns the last number of the change feed that watches may report: its turn is concluded.
func (l *Loop) Reported() uint64 { return l.reported.Load() }
