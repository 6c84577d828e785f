package apply

import (
	"cmp"
	"slices"
	"sync"

	"syncagent/crdtstore/fault"
	"syncagent/crdtstore/internal/schema"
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

// subscribers are the watches that wait for a change of the feed.
type subscribers struct {
	mu  sync.Mutex
	all map[chan struct{}]struct{}
}

// add returns a channel of size one that has a token after every change of the feed.
func (x *subscribers) add() (changed <-chan struct{}, cancel func()) {
	c := make(chan struct{}, 1)
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.all == nil {
		x.all = make(map[chan struct{}]struct{})
	}
	x.all[c] = struct{}{}
	return c, func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		delete(x.all, c)
	}
}

func (x *subscribers) notify() {
	x.mu.Lock()
	defer x.mu.Unlock()
	for c := range x.all {
		select {
		case c <- struct{}{}:
		default:
		}
	}
}

// Durable makes a row of the change feed, and all before it, survive a power cut. Watches that ask at the same time
// share one sync.
func (l *Loop) Durable(number uint64) error {
	if l.synced.Load() >= number {
		return nil
	}
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	reported := l.reported.Load()
	if l.synced.Load() >= number {
		return nil
	}
	if err := l.Sync(); err != nil {
		return err
	}
	fault.Point("watch.synced")
	l.noteSynced(reported)
	return nil
}

// noteSynced raises the number up to which the change feed is known to be synced.
func (l *Loop) noteSynced(number uint64) {
	for old := l.synced.Load(); old < number && !l.synced.CompareAndSwap(old, number); old = l.synced.Load() {
	}
}

// Reported returns the last number of the change feed that watches may report: its turn is concluded.
func (l *Loop) Reported() uint64 { return l.reported.Load() }

// Subscribe returns a channel of size one that has a token after every change of the feed.
func (l *Loop) Subscribe() (changed <-chan struct{}, cancel func()) { return l.subscribers.add() }
