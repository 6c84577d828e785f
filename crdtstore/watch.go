package crdtstore

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"syncagent/crdtstore/internal/feed"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// WatchOptions say what to watch.
type WatchOptions struct {
	Prefixes []string // at least one
	Since    string   // cursor of an earlier event; empty: begin with the present state
	Values   bool     // include values
	Durable  bool     // report a change only when it survives a power cut, for callers that store it elsewhere, such as in a file
	Rollouts bool     // report changes of rollouts below the prefixes, too

	// Reached, if set, is called when everything up to a Snapshot with this number was reported. Such a watch is woken
	// briefly by every write. Others cost nothing until a path below their prefixes changes.
	Reached func(number uint64)
}

// midRow in the number of a cursor says that only a part of the row was reported. The row comes again, unless it was lost meanwhile:
// then nobody could take back what was reported of it.
const midRow = 1 << 63

// cursor returns a place in this agent's change feed: agent, store, run and number.
func (s *Store) cursor(number, run uint64) string {
	b := append([]byte(nil), s.self[:8]...)
	b = binary.BigEndian.AppendUint64(b, s.Incarnation())
	b = binary.BigEndian.AppendUint64(b, run)
	b = binary.BigEndian.AppendUint64(b, number)
	return base64.RawURLEncoding.EncodeToString(b)
}

// parseCursor returns the number and run of a cursor. mine is false for a cursor of another agent or store.
func (s *Store) parseCursor(text string) (number, run uint64, mine bool, err error) {
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) != 32 || base64.RawURLEncoding.EncodeToString(b) != text { // DecodeString ignores line ends and spare bits
		return 0, 0, false, fmt.Errorf("%w: %q was not given out by an agent", ErrBadCursor, text)
	}
	mine = string(b[:8]) == string(s.self[:8]) && binary.BigEndian.Uint64(b[8:]) == s.Incarnation()
	return binary.BigEndian.Uint64(b[24:]), binary.BigEndian.Uint64(b[16:]), mine, nil
}

// Watch calls fn for every change below the prefixes until ctx ends or fn fails. First comes the present state, then
// EventSynced, then changes. With Since, only the changes after it come, or EventReset and the present state if that is
// no longer possible.
//
// The events of one write come together, all but the last with More. Intermediate versions of a path may be left out,
// the last one never. Changes by others are reported up to a second before they survive a power cut, unless Durable is
// set: then renewals come up to a second later. A cursor of a lost change leads to EventReset. One goroutine calls fn. If fn is
// slow, nobody else is delayed.
func (s *Store) Watch(ctx context.Context, o WatchOptions, fn func(Event) error) error {
	subscribers := &s.loop.Subscribers
	if o.Durable {
		subscribers = &s.loop.Durables.Subscribers
	}
	subscription := subscribers.Add(o.Prefixes, o.Reached != nil)
	defer subscription.Cancel()
	w := &watch{s: s, o: o, fn: fn}
	if o.Since != "" {
		if err := w.resume(); err != nil {
			return err
		}
	}
	if !w.resumed {
		if err := w.present(ctx, o.Since != ""); err != nil {
			return err
		}
	}
	w.reach()
	for {
		more, err := w.next(ctx) // before any row is skipped: it checks the cursor
		if err != nil {
			return err
		}
		if more {
			w.reach()
		} else if err := w.await(ctx, subscription); err != nil {
			return err
		}
	}
}

// watch is one caller's place in the feed.
type watch struct {
	s       *Store
	o       WatchOptions
	fn      func(Event) error
	number  uint64 // last row that was reported
	run     uint64 // run that wrote it
	stated  uint64 // last row whose changes the reported state had; it is after number if its turn was not concluded then
	resumed bool
	tags    []record.Tag // of the prefixes; nil: not needed yet
}

func (w *watch) reach() {
	if w.o.Reached != nil {
		w.o.Reached(w.number)
	}
}

// await skips the rows that do not concern the watch, and returns when there is one that may.
func (w *watch) await(ctx context.Context, subscription *feed.Subscription) error {
	for {
		to, due := subscription.Skip(feed.Place{Number: w.number, Run: w.run})
		w.number, w.run = to.Number, to.Run
		w.reach()
		if due {
			return nil
		}
		select {
		case <-subscription.Wakes():
		case <-ctx.Done():
			return ctx.Err()
		case <-w.s.loop.Stopped():
			return ErrClosed
		}
	}
}

// resume continues after WatchOptions.Since if that is a place of this store.
func (w *watch) resume() error {
	number, run, mine, err := w.s.parseCursor(w.o.Since)
	if err != nil {
		return err
	}
	w.number, w.run, w.resumed = number, run, mine
	if !mine || number&midRow == 0 {
		return nil
	}
	n, err := w.s.Snapshot()
	if err != nil {
		return err
	}
	defer n.Close()
	row := number &^ midRow
	w.number, w.run, w.resumed = row-1, n.runOf(row-1), n.runOf(row) == run
	return nil
}

func (w *watch) wanted(path string) bool {
	for _, p := range w.o.Prefixes {
		if record.Covers(p, path) && (w.o.Rollouts || !record.HiddenBelow(p, path)) {
			return true
		}
	}
	return false
}

// covers reports whether a slot lies below one of the prefixes. It spares reading the entry for its path.
func (w *watch) covers(s *view.Slot) bool {
	if w.tags == nil {
		for _, p := range w.o.Prefixes {
			w.tags = append(w.tags, w.s.network.TagOf(p))
		}
	}
	return slices.Contains(w.o.Prefixes, "/") || slices.ContainsFunc(s.Tags, func(t record.Tag) bool { return slices.Contains(w.tags, t) })
}

// present reports the present state, and continues from there.
func (w *watch) present(ctx context.Context, reset bool) error {
	n, err := w.s.Snapshot()
	if err != nil {
		return err
	}
	defer n.Close()
	if w.o.Durable {
		if err := w.s.loop.Durable(n.counters.Feed); err != nil {
			return err
		}
	}
	if reset {
		if err := w.fn(Event{Type: EventReset}); err != nil {
			return err
		}
	}
	for i, p := range w.o.Prefixes {
		err := n.List(p, w.o.Values, func(item Item) error {
			reported := record.AnyCovers(w.o.Prefixes[:i], item.Path)
			if reported || ctx.Err() != nil {
				return ctx.Err()
			}
			return w.fn(Event{Type: EventPut, Item: item})
		})
		if err != nil {
			return err
		}
	}
	w.number, w.run, w.stated = n.reported, n.runOf(n.reported), n.reported
	if !n.judge { // else the state may be that of the policy before
		w.stated = n.counters.Feed
	}
	return w.fn(Event{Type: EventSynced, Cursor: w.s.cursor(w.number, w.run)})
}

// inState reports whether an event is of a kind that the present state covers. Policies and the hidden paths of rollouts are not.
func (w *watch) inState(e Event) bool {
	return e.Type != EventPolicy && slices.ContainsFunc(w.o.Prefixes, func(p string) bool {
		return record.Covers(p, e.Item.Path) && !record.HiddenBelow(p, e.Item.Path)
	})
}

// next reports the next row of the feed. more is whether there may be another one.
func (w *watch) next(ctx context.Context) (bool, error) {
	if ctx.Err() != nil {
		return false, ctx.Err()
	}
	n, err := w.s.Snapshot()
	if err != nil {
		return false, err
	}
	events, more, lost, err := w.read(n)
	n.Close() // before fn, which may be slow
	if err != nil {
		return false, err
	}
	if lost {
		return true, w.present(ctx, true)
	}
	if len(events) > 0 && w.o.Durable {
		if err := w.s.loop.Durable(w.number); err != nil {
			return false, err
		}
	}
	for _, e := range events {
		if err := w.fn(e); err != nil {
			return false, err
		}
	}
	return more, nil
}

// read returns the events of the next row that has any. lost means that the row of the cursor is gone, or was written
// by another run than the cursor says.
func (w *watch) read(n *Snapshot) (events []Event, more, lost bool, err error) {
	if w.number > n.counters.Feed || n.runOf(w.number) != w.run {
		return nil, false, true, nil
	}
	last := n.reported
	if w.o.Durable {
		last = w.s.loop.Durables.Limit(last)
	}
	for w.number < last && len(events) == 0 {
		row, ok, err := n.feedRow(w.number + 1)
		if err != nil || !ok {
			return nil, false, err == nil, err
		}
		events, err = w.events(n, row.Items)
		if err != nil {
			return nil, false, false, err
		}
		if row.Number == w.stated {
			events = slices.DeleteFunc(events, w.inState)
		}
		w.number, w.run = row.Number, row.Run
		for i := range events {
			events[i].Cursor = w.s.cursor(w.number|midRow, w.run)
			if i+1 < len(events) {
				events[i].More = events[i].Item.Version.Write == events[i+1].Item.Version.Write &&
					events[i].Type != EventPolicy && events[i+1].Type != EventPolicy
			} else {
				events[i].Cursor = w.s.cursor(w.number, w.run)
			}
		}
	}
	return events, w.number < last, false, nil
}

// feedRow returns a row of the feed that the snapshot has, or false if it was dropped.
func (n *Snapshot) feedRow(number uint64) (row feed.Row, ok bool, err error) {
	if row, ok := n.s.loop.Recent.Row(number); ok {
		return row, true, nil
	}
	raw, ok, err := n.view.Get(schema.FeedKey(number))
	if err != nil || !ok {
		return row, false, err
	}
	row.Number = number
	row.Run, row.Items, err = schema.DecodeFeed(raw)
	return row, err == nil, err
}

func (w *watch) events(n *Snapshot, items []schema.FeedItem) ([]Event, error) {
	var events []Event
	for _, i := range items {
		switch i.Kind {
		case schema.FeedPolicy:
			events = append(events, Event{Type: EventPolicy})
		case schema.FeedGone:
			if w.wanted(i.Path) {
				events = append(events, Event{Type: EventDelete, Item: Item{Path: i.Path, Deleted: true}})
			}
		case schema.FeedShown:
			e, ok, err := w.shown(n, i)
			if err != nil {
				return nil, err
			}
			if ok {
				events = append(events, e)
			}
		}
	}
	return events, nil
}

// shown makes the event for a slot that was shown. If the slot's entry is gone, it was superseded, and a later row says
// what is shown now.
func (w *watch) shown(n *Snapshot, i schema.FeedItem) (Event, bool, error) {
	if i.Path != "" && !w.wanted(i.Path) {
		return Event{}, false, nil
	}
	s, err := n.readSlot(i.Key, i.Version)
	if err != nil {
		return Event{}, false, err
	}
	superseded := s == nil || !s.Holds()
	if superseded {
		return Event{}, false, nil
	}
	mayBeWanted := i.Path != "" || w.covers(s)
	if !mayBeWanted || !n.may(s) {
		return Event{}, false, nil
	}
	var item Item
	switch c, err := s.Read(n.read); {
	case err == nil:
		item = n.itemFrom(s, c, w.o.Values)
	case !errors.Is(err, ErrCorrupt):
		return Event{}, false, fmt.Errorf("read a watched path: %w", err)
	case s.Path == "":
		n.s.entryDamaged(s) // the turn that finds its name reports it again
		return Event{}, false, nil
	default:
		item, err = n.standIn(s.Path, s)
		if err != nil {
			return Event{}, false, err
		}
	}
	if !w.wanted(item.Path) {
		return Event{}, false, nil
	}
	if item.Deleted {
		return Event{Type: EventDelete, Item: item}, true, nil
	}
	return Event{Type: EventPut, Item: item}, true, nil
}
