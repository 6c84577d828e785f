package client

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/sys/pause"
)

const (
	followRetry    = 200 * time.Millisecond // doubled up to followRetryMax
	followRetryMax = 3 * time.Second
	// refusedWithin is how long an agent takes to refuse a watch. A later refusal comes from the next agent, after a failover.
	refusedWithin = time.Second
	// behindFor is how long an agent may show less than the one before it until its state is reported all the same.
	// Agents that reach each other are equal long before.
	behindFor = 30 * time.Second
	// maxDeletes is how many deletes are remembered. Beyond it, an agent that is behind can report a deleted value as new.
	maxDeletes = 100_000
)

// Follow is KV.Watch, but continues when the connection is lost: with the same agent when it comes back, else with the
// next that the client knows. It calls fn for every event, and returns when ctx ends, fn fails, or the first connection
// cannot be made.
//
// A cursor is valid for one agent only. After a change of agents Follow compares the new agent's state with the events
// that fn got, and reports the difference as one write. An agent that is behind takes nothing back: what it does not have
// yet is not reported as deleted, nor an older version as a change, unless it stays so for 30 seconds. For that Follow
// keeps path and version of everything it watches. A watch that began with a cursor does not know the state, so the first
// change of agents gives EVENT_TYPE_RESET.
//
// An agent that may not read all that fn knows is left for the next one. If no other takes its place within 30 seconds, Follow
// fails with CodeDenied.
func (c *Client) Follow(ctx context.Context, r *apiv1.WatchRequest, fn func(*apiv1.Event) error) error {
	f := &follower{client: c, fn: fn, deletes: map[string]string{}, request: proto.CloneOf(r)}
	if r.GetSince() == "" {
		f.known = map[string]string{}
	}
	var reached atomic.Bool // a watch from a cursor gets no message until something changes
	if r.GetSince() != "" {
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { reached.Store(true) }})
	}
	for wait := followRetry; ; wait = min(2*wait, followRetryMax) {
		began := time.Now()
		err := f.stream(ctx)
		lost := retryable(ctx, err) && api.CodeOf(err) != api.CodeBusy
		if reached.Load() && (lost || time.Since(began) > refusedWithin) {
			f.connected = true
		}
		if f.less == nil && f.received {
			f.lessSince = time.Time{} // an agent has served the watch since then
		}
		if f.connected && api.CodeOf(err) == api.CodeReadsLess { // the agent that had all of it may come back
			f.less = api.Errorf(api.CodeDenied, "%w", api.ErrorOf(err))
			f.lessSince = cmp.Or(f.lessSince, time.Now())
		}
		switch {
		case f.failed != nil:
			return f.failed
		case f.less != nil && time.Since(f.lessSince) > behindFor:
			return f.less
		case f.less != nil:
			f.client.from.switchFrom(f.client.from.now.Load())
		case f.connected && api.CodeOf(err) == api.CodeNoPolicy && c.agents > 1: // the agent that had one may come back
		case !f.connected || !retryable(ctx, err):
			return err
		case f.received:
			wait = followRetry
		}
		if !pause.For(ctx, wait/2+rand.N(wait/2)) {
			return ctx.Err()
		}
	}
}

// follower is a watch over several streams.
type follower struct {
	client    *Client
	request   *apiv1.WatchRequest // with the cursor to continue from
	fn        func(*apiv1.Event) error
	failed    error // of fn
	connected bool  // once
	received  bool  // on this stream
	moved     bool  // this stream has brought nothing yet but the state of what may be another agent
	synced    bool  // fn got the whole state

	less      error     // the agent may not read a path that fn knows; nobody deleted that
	lessSince time.Time // of this and the agents before it

	known   map[string]string       // version of each path as fn knows it; nil: not known
	deletes map[string]string       // version of each delete that fn got, for agents that do not know it yet
	write   []*apiv1.Event          // events of the write that is arriving
	replay  map[string]*apiv1.Event // the state of another agent, as far as it has arrived; nil: none is arriving
	behind  map[string]*apiv1.Event // what this agent shows where fn knows a later version
}

// stream follows one stream to its end.
func (f *follower) stream(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	f.received, f.write, f.replay, f.moved, f.less = false, nil, nil, true, nil
	if f.connected && f.known != nil && f.request.GetSince() == "" {
		f.replay = map[string]*apiv1.Event{} // the first state broke off in the middle
	}
	request := connect.NewRequest(f.request)
	request.Header().Set(api.KeepAliveHeader, "true")
	s, err := f.client.KV.Watch(ctx, request)
	if err != nil {
		return err
	}
	messages := make(chan *apiv1.WatchResponse)
	go func() {
		defer close(messages)
		for s.Receive() {
			select {
			case messages <- s.Msg():
			case <-ctx.Done():
				return
			}
		}
	}()
	defer func() {
		cancel()
		for range messages { // until the goroutine is gone
		}
		_ = s.Close() // its error is s.Err
	}()
	var late <-chan time.Time
	for {
		select {
		case m, ok := <-messages:
			if !ok {
				return s.Err()
			}
			f.connected, f.received = true, true
			for _, e := range m.GetEvents() {
				f.failed = f.event(ctx, e)
				if f.failed != nil || f.less != nil {
					return f.failed
				}
				f.moved = f.moved && f.replay != nil
			}
			if len(f.behind) > 0 && late == nil {
				late = time.After(behindFor)
			}
		case <-late:
			late = nil
			f.failed = f.reportBehind()
			if f.failed != nil {
				return f.failed
			}
		}
	}
}

// unchanged stands for the events of paths that fn knows already: a state may be large.
var unchanged = &apiv1.Event{}

// event handles the next event of a stream.
func (f *follower) event(ctx context.Context, e *apiv1.Event) error {
	switch {
	case e.GetType() == apiv1.EventType_EVENT_TYPE_RESET && f.known != nil && f.connected:
		f.replay = map[string]*apiv1.Event{}
		return nil
	case e.GetType() == apiv1.EventType_EVENT_TYPE_RESET:
		f.known = map[string]string{} // all of the state follows
	case f.replay != nil && e.GetType() == apiv1.EventType_EVENT_TYPE_PUT:
		path := e.GetEntry().GetPath()
		if f.known[path] == e.GetEntry().GetVersion() {
			e = unchanged
		}
		f.replay[path] = e
		return nil
	case f.replay != nil && e.GetType() == apiv1.EventType_EVENT_TYPE_SYNCED:
		if err := f.compare(ctx, e.GetCursor()); err != nil || f.synced || f.less != nil {
			return err
		}
	}
	f.synced = f.synced || e.GetType() == apiv1.EventType_EVENT_TYPE_SYNCED
	f.write = append(f.write, e)
	if e.GetMore() {
		return nil
	}
	return f.report(e.GetCursor())
}

// report calls fn with the events of the write, except those that it knows.
func (f *follower) report(cursor string) error {
	events := f.write[:0]
	for _, e := range f.write {
		if f.isNew(e) {
			events = append(events, e)
		}
	}
	f.write = nil
	for i, e := range events {
		e.More = i+1 < len(events)
		if !e.More {
			e.Cursor = cursor
		}
		if err := f.fn(e); err != nil {
			return err
		}
	}
	if cursor != "" {
		f.request.Since = cursor
	}
	return nil
}

// isNew notes what an event says of its path, and reports whether that is new. It is not while the agent is behind.
func (f *follower) isNew(e *apiv1.Event) bool {
	path, version, put := e.GetEntry().GetPath(), e.GetEntry().GetVersion(), e.GetType() == apiv1.EventType_EVENT_TYPE_PUT
	if path == "" || f.known == nil {
		return true
	}
	if f.behind[path] != nil {
		if version != "" && version < max(f.known[path], f.deletes[path]) {
			f.behind[path] = e
			return false
		}
		delete(f.behind, path)
		if put && version == f.known[path] || !put && version != "" && version == f.deletes[path] {
			return false // it has caught up
		}
	}
	delete(f.deletes, path)
	if put {
		f.known[path] = version
		return true
	}
	delete(f.known, path)
	if len(f.deletes) >= maxDeletes {
		clear(f.deletes)
	}
	f.deletes[path] = version
	return true
}

// compare reports how the state of another agent differs from what fn knows, as one write.
func (f *follower) compare(ctx context.Context, cursor string) error {
	state := f.replay
	f.replay, f.behind = nil, map[string]*apiv1.Event{}
	if err := f.absent(ctx, state); err != nil || f.less != nil {
		return err
	}
	f.lessSince = time.Time{}
	for path, e := range state {
		switch {
		case e == unchanged:
		case e.GetEntry().GetVersion() < max(f.known[path], f.deletes[path]):
			f.behind[path] = e
		default:
			f.write = append(f.write, e)
		}
	}
	slices.SortFunc(f.write, func(a, b *apiv1.Event) int { return strings.Compare(a.GetEntry().GetPath(), b.GetEntry().GetPath()) })
	return f.report(cursor)
}

// absent adds the events of the paths that another agent does not show. It is behind where it does not even know the
// version that fn knows.
func (f *follower) absent(ctx context.Context, state map[string]*apiv1.Event) error {
	var asked []*apiv1.KnownRequest_Version
	for path, version := range f.known {
		if state[path] == nil {
			asked = append(asked, &apiv1.KnownRequest_Version{Path: path, Version: version})
		}
	}
	answers, err := f.client.Known(ctx, asked)
	if err != nil {
		return err
	}
	for i, a := range answers {
		if a.GetWithdrawn() && f.moved {
			f.less = &api.Error{Code: api.CodeDenied, Message: asked[i].GetPath() + " may not be read any more: the client has lost the right, or its next agent may read less",
				Hint: "name agents that may read all that the client follows"}
			if f.lessSince.IsZero() {
				f.lessSince = time.Now()
			}
			f.write, f.behind = nil, nil
			return nil
		}
		e := &apiv1.Event{Type: apiv1.EventType_EVENT_TYPE_DELETE, Entry: a.GetDeleted()}
		if e.Entry == nil {
			e.Entry = &apiv1.Entry{Path: asked[i].GetPath(), Deleted: true}
		}
		gone, err := f.gone(ctx, asked[i].GetPath(), a)
		if err != nil {
			return err
		}
		if gone {
			f.write = append(f.write, e)
		} else {
			f.behind[asked[i].GetPath()] = e
		}
	}
	return nil
}

// gone reports whether a path that the agent's state lacked was taken away. The answer is younger than that state: the value may
// have arrived in between, and then the stream is about to bring it.
func (f *follower) gone(ctx context.Context, path string, a *apiv1.KnownResponse_Answer) (bool, error) {
	if !a.GetKnown() || a.GetDeleted() != nil || a.GetWithdrawn() {
		return a.GetKnown(), nil
	}
	_, err := f.client.KV.Get(ctx, connect.NewRequest(&apiv1.GetRequest{Path: path, WithoutValue: true}))
	if code := connect.CodeOf(err); code == connect.CodeNotFound || code == connect.CodePermissionDenied {
		return true, nil
	}
	return false, err
}

// reportBehind reports the state of an agent that stayed behind: that is no delay, its policy differs.
func (f *follower) reportBehind() error {
	for _, e := range f.behind {
		f.write = append(f.write, e)
	}
	f.behind = nil
	return f.report("")
}

// Known asks the agent whether it knows versions, of any number.
func (c *Client) Known(ctx context.Context, versions []*apiv1.KnownRequest_Version) ([]*apiv1.KnownResponse_Answer, error) {
	answers := make([]*apiv1.KnownResponse_Answer, 0, len(versions))
	for some := range slices.Chunk(versions, api.MaxKnown) {
		r, err := c.KV.Known(ctx, connect.NewRequest(&apiv1.KnownRequest{Versions: some}))
		if err != nil {
			return nil, err
		}
		answers = append(answers, r.Msg.GetAnswers()...)
	}
	return answers, nil
}
