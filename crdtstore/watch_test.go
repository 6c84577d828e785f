package crdtstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/schema"
)

// watcher collects what a watch tells.
type watcher struct {
	t      *testing.T
	events chan Event
	cancel context.CancelFunc
	done   chan error
}

func (nd *node) watch(t *testing.T, since string, prefixes ...string) *watcher {
	return nd.watchWith(t, WatchOptions{Prefixes: prefixes, Since: since, Values: true})
}

func (nd *node) watchWith(t *testing.T, o WatchOptions) *watcher {
	ctx, cancel := context.WithCancel(context.Background())
	w := &watcher{t: t, events: make(chan Event, 10_000), cancel: cancel, done: make(chan error, 1)}
	go func() {
		w.done <- nd.Watch(ctx, o, func(e Event) error {
			w.events <- e
			return nil
		})
	}()
	t.Cleanup(func() { w.stop() })
	return w
}

func (w *watcher) stop() {
	w.cancel()
}

func (w *watcher) next() Event {
	w.t.Helper()
	select {
	case e := <-w.events:
		return e
	case <-time.After(time.Minute):
		w.t.Fatal("no event")
		return Event{}
	}
}

func (w *watcher) want(kind EventType, path, value string) Event {
	w.t.Helper()
	e := w.next()
	if e.Type != kind || e.Item.Path != path || string(e.Item.Value) != value {
		w.t.Fatalf("got event %d of %s=%q, want %d of %s=%q", e.Type, e.Item.Path, e.Item.Value, kind, path, value)
	}
	return e
}

func TestWatchTellsStateThenChanges(t *testing.T) {
	t.Parallel()
	_, a, b, _ := three(t, 1)
	a.put("/w/1", "one")
	a.put("/other", "x")
	w := a.watch(t, "", "/w")
	w.want(EventPut, "/w/1", "one")
	w.want(EventSynced, "", "")
	a.put("/w/2", "two")
	a.put("/other", "y")
	w.want(EventPut, "/w/2", "two")
	if _, err := a.Write(context.Background(), []Op{{Path: "/w/1", Delete: true}, {Path: "/w/3", Value: []byte("three")}}); err != nil {
		t.Fatal(err)
	}
	first := w.want(EventDelete, "/w/1", "")
	second := w.want(EventPut, "/w/3", "three")
	if !first.More || second.More || first.Item.Version.Write != second.Item.Version.Write {
		t.Fatalf("the events of one write are not marked as such: %v %v", first.More, second.More)
	}
	b.put("/w/4", "from b")
	a.pull(b)
	w.want(EventPut, "/w/4", "from b")
}

func TestG12_ResumeMissesNothing(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	dir := t.TempDir()
	a := n.startOn("a", nil, dir)
	a.apply(n.openPolicy())
	w := a.watch(t, "", "/")
	cursor := w.next().Cursor
	w.stop()
	for i := range 20 {
		a.put(fmt.Sprintf("/p/%d", i), "v")
	}
	a.stop()
	a = n.startOn("a", nil, dir)
	a.put("/p/last", "v")
	w = a.watch(t, cursor, "/p")
	for i := range 20 {
		e := w.want(EventPut, fmt.Sprintf("/p/%d", i), "v")
		cursor = e.Cursor
	}
	w.want(EventPut, "/p/last", "v")
	w = a.watch(t, cursor, "/p")
	w.want(EventPut, "/p/last", "v")
}

func TestG12_CursorOfALostPastStartsOver(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	a.put("/p", "1")
	n.clock.advance(time.Millisecond)
	// What came from others is not synced at once: a power cut takes the feed rows with it.
	b.put("/p", "2")
	b.put("/q", "2")
	a.pull(b)
	sn, err := a.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	cursor := sn.Cursor()
	sn.Close()
	cut := n.start("a", a.disk.powerCut(0))
	if cut.get("/p") != "1" {
		t.Fatal("the foreign write was synced already")
	}
	cut.put("/p", "3") // takes the same number in the feed
	again := cut.watch(t, cursor, "/p")
	again.want(EventReset, "", "")
	again.want(EventPut, "/p", "3")
	// A cursor of another agent, and rubbish.
	other := b.watch(t, cursor, "/p")
	other.want(EventReset, "", "")
	if err := b.Watch(context.Background(), WatchOptions{Prefixes: []string{"/"}, Since: "rubbish"}, nil); !errors.Is(err, ErrBadCursor) {
		t.Fatalf("rubbish as a cursor: %v", err)
	}
}

func TestG4_WhatADurableWatchToldSurvivesAPowerCut(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	w := a.watchWith(t, WatchOptions{Prefixes: []string{"/p"}, Values: true, Durable: true})
	w.next()
	b.put("/p", "told")
	a.pull(b)
	w.want(EventPut, "/p", "told")
	if cut := n.start("a", a.disk.powerCut(0)); cut.get("/p") != "told" {
		t.Fatal("a watcher was told of what the power cut took")
	}
}

func TestWatchTellsOfPolicyChanges(t *testing.T) {
	t.Parallel()
	n, a, _, _ := three(t, 1)
	a.put("/p/1", "v")
	w := a.watch(t, "", "/p")
	w.want(EventPut, "/p/1", "v")
	w.next()
	a.apply(n.policy(hosts, "a peer", "a /q rw"))
	w.want(EventPolicy, "", "")
	w.want(EventDelete, "/p/1", "")
	a.apply(n.openPolicy())
	w.want(EventPolicy, "", "")
	w.want(EventPut, "/p/1", "v") // a made it, so a kept it
}

func TestWatchEndsWithTheStore(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	a.apply(n.openPolicy())
	w := a.watch(t, "", "/")
	w.next()
	a.stop()
	if err := <-w.done; !errors.Is(err, ErrClosed) {
		t.Fatalf("watch of a stopped store: %v", err)
	}
}

func TestG12_CursorOlderThanTheFeedStartsOver(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	o := n.options("a")
	o.kv, o.chunks, o.sizes.FeedBytes = newMemKV(), newMemChunks(), 10_000
	a := n.run("a", o)
	a.apply(n.openPolicy())
	w := a.watch(t, "", "/p")
	cursor := w.next().Cursor
	w.stop()
	a.put("/p", "first")
	for i := range 300 { // until the first rows are dropped
		a.put(fmt.Sprintf("/p/%d", i), "v")
	}
	again := a.watch(t, cursor, "/p")
	again.want(EventReset, "", "")
	again.want(EventPut, "/p", "first")
}

// TestG12_ResumeWithinALostRow holds that a watch which broke off in the middle of a write gets it again, or has to start over if
// the write was lost meanwhile: it would keep what it had of it for ever.
func TestG12_ResumeWithinALostRow(t *testing.T) {
	t.Parallel()
	_, a, _, _ := three(t, 1)
	w := a.watch(t, "", "/w")
	w.want(EventSynced, "", "")
	if _, err := a.Write(context.Background(), []Op{{Path: "/w/1", Value: []byte("1")}, {Path: "/w/2", Value: []byte("2")}}); err != nil {
		t.Fatal(err)
	}
	first := w.next()
	w.stop()
	again := a.watch(t, first.Cursor, "/w")
	if e := again.next(); e.Type != EventPut || e.Item.Path != first.Item.Path || !e.More {
		t.Errorf("after a part of a write comes %+v", e)
	}
	number, run, _, err := a.parseCursor(first.Cursor)
	if err != nil {
		t.Fatal(err)
	}
	if e := a.watch(t, a.cursor(number, run+1), "/w").next(); e.Type != EventReset {
		t.Errorf("the write was lost, and the watch gets %+v", e)
	}
}

// A watch learns of a policy when it is in force, not when its turn is committed: what is read on that event has to follow it.
func TestWatchLearnsOfAPolicyInForce(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	s := n.openByHand("a")
	var events []Event
	begin := func() *watch {
		return &watch{s: s, o: WatchOptions{Prefixes: []string{"/"}}, fn: func(e Event) error {
			if e.Type == EventPolicy && s.Policy() == nil {
				t.Error("the policy is not in force yet")
			}
			events = append(events, e)
			return nil
		}}
	}
	before, amid := begin(), begin()
	policy, err := s.checkPolicy(n.openPolicy())
	if err != nil {
		t.Fatal(err)
	}
	if err := before.present(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	s.loop.DB = beforeSync{s.kv, func() error {
		_, err := before.next(t.Context())
		return errors.Join(err, amid.present(t.Context(), false))
	}}
	s.loop.Add(apply.PolicyTask(policy))
	if err := s.loop.Step(); err != nil {
		t.Fatal(err)
	}
	for _, w := range []*watch{before, amid} {
		events = nil
		if _, err := w.next(t.Context()); err != nil {
			t.Fatal(err)
		}
		if len(events) != 1 || events[0].Type != EventPolicy {
			t.Errorf("after the turn: %+v", events)
		}
	}
}

// beforeSync does something between the commit of a turn and its sync.
type beforeSync struct {
	schema.DB
	do func() error
}

func (b beforeSync) Sync() error { return errors.Join(b.do(), b.DB.Sync()) }

// A watch that sleeps through the writes of others keeps its place, although the feed has dropped the row that it read last.
func TestG12_WatchSleepsThroughOtherPaths(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	o := n.options("a")
	o.kv, o.chunks, o.sizes.FeedBytes = newMemKV(), newMemChunks(), 1000
	a := n.run("a", o)
	a.apply(n.openPolicy())
	w := a.watch(t, "", "/p")
	w.want(EventSynced, "", "")
	for i := range 50 {
		a.put(fmt.Sprintf("/pp/%d", i), "v")
	}
	a.put("/p/x", "1")
	cursor := w.want(EventPut, "/p/x", "1").Cursor
	a.put("/p", "2")
	a.watch(t, cursor, "/p").want(EventPut, "/p", "2")
}

// A watch that begins while a write is being synced has the write in its state, and does not get it again as a change.
func TestG12_StateIsNotRepeatedAsAChange(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	s := n.openByHand("a")
	policy, err := s.checkPolicy(n.openPolicy())
	if err != nil {
		t.Fatal(err)
	}
	turn := func(r apply.Request, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		s.loop.Add(r)
		if err := s.loop.Step(); err != nil {
			t.Fatal(err)
		}
	}
	var got []string
	w := &watch{s: s, o: WatchOptions{Prefixes: []string{"/"}}, fn: func(e Event) error {
		if e.Item.Path != "" {
			got = append(got, e.Item.Path)
		}
		return nil
	}}
	turn(apply.PolicyTask(policy), nil)
	turn(s.loop.NewWrite([]Op{{Path: "/gone", Value: []byte("v")}}))
	s.loop.DB = beforeSync{s.kv, func() error { return w.present(t.Context(), false) }}
	turn(s.loop.NewWrite([]Op{{Path: "/gone", Delete: true}, {Path: "/amid", Value: []byte("v")}}))
	s.loop.DB = s.kv
	turn(s.loop.NewWrite([]Op{{Path: "/later", Value: []byte("v")}}))
	for more := true; more; {
		more, err = w.next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
	}
	if want := []string{"/amid", "/later"}; !slices.Equal(got, want) {
		t.Errorf("events of %v, want %v", got, want)
	}
}
