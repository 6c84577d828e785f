package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/kv"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// A list of more than one message gives every entry once, in order, with its own value.
func TestListStream(t *testing.T) {
	s, ctx := startServer(t), t.Context()
	const n = 2500
	for i := range n {
		path := fmt.Sprintf("/l/%05d", i)
		s.fake.Items[path] = crdtstore.Item{Path: path, Version: record.Version{HLC: 1}, Value: []byte(path + strings.Repeat("x", 300)), Size: 308}
	}
	s.fake.Items["/.sys/hidden"] = crdtstore.Item{Path: "/.sys/hidden", Version: record.Version{HLC: 1}}
	stream, err := s.client.KV.List(ctx, connect.NewRequest(&apiv1.ListRequest{Values: true}))
	if err != nil {
		t.Fatal(err)
	}
	i, messages, cursor := 0, 0, ""
	for stream.Receive() {
		messages++
		cursor += stream.Msg().GetCursor()
		for _, e := range stream.Msg().GetEntries() {
			want := fmt.Sprintf("/l/%05d", i)
			if e.GetPath() != want || !strings.HasPrefix(string(e.GetValue()), want) {
				t.Fatalf("entry %d is %s with %.10q", i, e.GetPath(), e.GetValue())
			}
			i++
		}
	}
	if stream.Err() != nil || i != n || messages < 3 || cursor != "0" {
		t.Errorf("%d entries in %d messages, cursor %q, %v", i, messages, cursor, stream.Err())
	}
	count, err := s.client.KV.Count(ctx, connect.NewRequest(&apiv1.CountRequest{}))
	if err != nil || count.Msg.GetCount() != n {
		t.Errorf("count %v %v", count, err)
	}
}

func TestListOfNames(t *testing.T) {
	s := startServer(t)
	s.fake.Items["/a"] = crdtstore.Item{Path: "/a", Version: record.Version{HLC: 1}, Value: []byte("secret"), Size: 6}
	stream, err := s.client.KV.List(t.Context(), connect.NewRequest(&apiv1.ListRequest{Names: true}))
	if err != nil || !stream.Receive() {
		t.Fatal(err, stream.Err())
	}
	if e := stream.Msg().GetEntries(); len(e) != 1 || e[0].GetPath() != "/a" || e[0].GetVersion() == "" || e[0].GetAuthor() != "" || e[0].GetValue() != nil {
		t.Errorf("%v", e)
	}
	stream, err = s.client.KV.List(t.Context(), connect.NewRequest(&apiv1.ListRequest{Names: true, Deleted: true}))
	if err != nil || stream.Receive() || kv.ErrorOf(stream.Err()).Code != api.CodeBadRequest {
		t.Errorf("names of what was deleted: %v, %v", err, stream.Err())
	}
}

// events reads a watch until it has n events.
func events(t *testing.T, stream *connect.ServerStreamForClient[apiv1.WatchResponse], n int) (list []*apiv1.Event, messages int) {
	t.Helper()
	for len(list) < n {
		if !stream.Receive() {
			t.Fatalf("stream ended after %d of %d events: %v", len(list), n, stream.Err())
		}
		messages++
		list = append(list, stream.Msg().GetEvents()...)
	}
	return list, messages
}

func TestWatchStream(t *testing.T) {
	s := startServer(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := s.client.KV.Put(ctx, put("/w/a", "1")); err != nil {
		t.Fatal(err)
	}
	stream, err := s.client.KV.Watch(ctx, connect.NewRequest(&apiv1.WatchRequest{Prefixes: []string{"/w/"}, Values: true}))
	if err != nil {
		t.Fatal(err)
	}
	list, _ := events(t, stream, 2)
	if list[0].GetType() != apiv1.EventType_EVENT_TYPE_PUT || string(list[0].GetEntry().GetValue()) != "1" ||
		list[1].GetType() != apiv1.EventType_EVENT_TYPE_SYNCED || list[1].GetEntry() != nil {
		t.Errorf("present state: %v", list)
	}
	ops := []*apiv1.Op{{Op: &apiv1.Op_Delete{Delete: &apiv1.DeleteRequest{Path: "/w/a"}}}}
	for i := range 99 {
		ops = append(ops, &apiv1.Op{Op: &apiv1.Op_Put{Put: &apiv1.PutRequest{Path: fmt.Sprintf("/w/%d", i), Value: []byte("v")}}})
	}
	if _, err := s.client.KV.Batch(ctx, connect.NewRequest(&apiv1.BatchRequest{Ops: ops})); err != nil {
		t.Fatal(err)
	}
	list, messages := events(t, stream, 100)
	if messages != 1 {
		t.Errorf("one write came in %d messages", messages)
	}
	for i, e := range list {
		if e.GetMore() != (i < 99) || e.GetEntry().GetDeleted() != (i == 0) {
			t.Fatalf("event %d: %v", i, e)
		}
	}
	again, err := s.client.KV.Watch(ctx, connect.NewRequest(&apiv1.WatchRequest{Prefixes: []string{"/w"}, Since: list[49].GetCursor()}))
	if err != nil {
		t.Fatal(err)
	}
	resumed, _ := events(t, again, 50)
	if len(resumed) != 50 || resumed[0].GetEntry().GetPath() != list[50].GetEntry().GetPath() || resumed[0].GetEntry().Value != nil {
		t.Errorf("resumed with %d events, first %v", len(resumed), resumed[0])
	}
}

// Open watches do not hold up a stop; they are told that the agent stops.
func TestStopWithOpenWatches(t *testing.T) {
	s := startServer(t)
	streams := make([]*connect.ServerStreamForClient[apiv1.WatchResponse], 20)
	for i := range streams {
		var err error
		streams[i], err = s.client.KV.Watch(context.Background(), connect.NewRequest(&apiv1.WatchRequest{Prefixes: []string{"/"}}))
		if err != nil {
			t.Fatal(err)
		}
		events(t, streams[i], 1)
	}
	s.stop()
	for _, stream := range streams {
		if stream.Receive() || kv.ErrorOf(stream.Err()).Code != api.CodeStopping {
			t.Errorf("a watch ended with %v", stream.Err())
		}
	}
}

// A watch ends when its caller leaves, even if nothing happens that would have to be told.
func TestWatchEndsWhenItsCallerLeaves(t *testing.T) {
	s := startServer(t)
	for name, client := range map[string]apiv1connect.KVClient{
		"connect": s.client.KV, "grpc": newKVClient(s.overHTTP2(t), connect.WithGRPC()),
	} {
		ctx, cancel := context.WithCancel(t.Context())
		stream, err := client.Watch(ctx, connect.NewRequest(&apiv1.WatchRequest{Prefixes: []string{"/"}}))
		if err != nil {
			t.Fatal(err)
		}
		events(t, stream, 1)
		if s.privileged.watches.inside.Load() != 1 {
			t.Errorf("%s: %d watches", name, s.privileged.watches.inside.Load())
		}
		cancel()
		waitUntil(t, name+": the watch ended", func() bool { return s.privileged.watches.inside.Load() == 0 })
	}
}

// A caller that never reads cannot hold up a stop either.
func TestStopWithStuckReader(t *testing.T) {
	s := startServer(t)
	for i := range 200 {
		path := fmt.Sprintf("/big/%d", i)
		s.fake.Items[path] = crdtstore.Item{Path: path, Version: record.Version{HLC: 1}, Value: make([]byte, 200<<10)}
	}
	stream, err := s.client.KV.List(context.Background(), connect.NewRequest(&apiv1.ListRequest{Values: true}))
	if err != nil {
		t.Fatal(err)
	}
	if !stream.Receive() {
		t.Fatal(stream.Err())
	}
	waitUntil(t, "the server is stuck in a write", func() bool {
		before := s.fake.Listed.Load()
		<-time.After(50 * time.Millisecond)
		return before > 2 && before == s.fake.Listed.Load()
	})
	start := time.Now()
	s.stop()
	if took := time.Since(start); took > 30*time.Second {
		t.Errorf("stopping took %v", took)
	}
}

// TestManyWatchesOnOneConnection holds that calls are answered beside more watches than Go's server lets a connection have.
func TestManyWatchesOnOneConnection(t *testing.T) {
	s := startServer(t, func(s *Server) { s.Use(Settings{Requests: 100, Watches: 1000}) })
	s.fake.Items["/x"] = crdtstore.Item{Path: "/x", Version: record.Version{HLC: 1}}
	client := newKVClient(s.overHTTP2(t), connect.WithGRPC())
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for range 300 {
		stream, err := client.Watch(ctx, connect.NewRequest(&apiv1.WatchRequest{Prefixes: []string{"/"}}))
		if err != nil {
			t.Fatal(err)
		}
		if !stream.Receive() {
			t.Fatal(stream.Err())
		}
	}
	if _, err := client.Get(ctx, connect.NewRequest(&apiv1.GetRequest{Path: "/x"})); err != nil {
		t.Error(err)
	}
}

// deadlineWriter notes the deadline that holds while something is written.
type deadlineWriter struct {
	http.ResponseWriter
	now, during time.Time
}

func (w *deadlineWriter) SetWriteDeadline(t time.Time) error { w.now = t; return nil }
func (w *deadlineWriter) Write(b []byte) (int, error)        { w.during = w.now; return len(b), nil }

// A caller has a minute to take each part of an answer, however long the answer pauses.
func TestAnswersHaveTimeOnlyWhileTheyAreWritten(t *testing.T) {
	w := &deadlineWriter{}
	if _, err := (answerWriter{w}).Write([]byte("part")); err != nil {
		t.Fatal(err)
	}
	if left := time.Until(w.during); left <= 0 || left > sendTimeout || !w.now.IsZero() {
		t.Errorf("%s to take it, and then a deadline at %v", left, w.now)
	}
}

// slowWriter takes so many bytes a second, and fails like a connection when its deadline has passed.
type slowWriter struct {
	http.ResponseWriter
	rate     int
	deadline time.Time
}

func (w *slowWriter) SetWriteDeadline(t time.Time) error { w.deadline = t; return nil }

func (w *slowWriter) Write(b []byte) (int, error) {
	time.Sleep(time.Duration(len(b)) * time.Second / time.Duration(w.rate))
	if !w.deadline.IsZero() && time.Now().After(w.deadline) {
		return 0, os.ErrDeadlineExceeded
	}
	return len(b), nil
}

// A phone may take several minutes for one answer, such as a history with values. A caller that takes next to nothing may not.
func TestLargeAnswersReachSlowCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answer := make([]byte, 1<<20)
		if n, err := (answerWriter{&slowWriter{rate: 2 * minRate}}).Write(answer); n != len(answer) || err != nil {
			t.Errorf("%d of %d bytes: %v", n, len(answer), err)
		}
		if _, err := (answerWriter{&slowWriter{rate: minRate / 2}}).Write(answer); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a caller that takes next to nothing: %v", err)
		}
	})
}
