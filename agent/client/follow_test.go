package client

import (
	"context"
	"net/http/httptest"
	"testing"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
)

// narrowAgent may read less than its client.
type narrowAgent struct {
	*fakeAgent
	asked chan string // what it was asked about
}

func (n narrowAgent) Known(_ context.Context, r *connect.Request[apiv1.KnownRequest]) (*connect.Response[apiv1.KnownResponse], error) {
	answer := &apiv1.KnownResponse{}
	for _, v := range r.Msg.GetVersions() {
		n.asked <- v.GetPath()
		answer.Answers = append(answer.Answers, &apiv1.KnownResponse_Answer{Known: true, Withdrawn: true})
	}
	return connect.NewResponse(answer), nil
}

// A client that moves to an agent which may read less reports no deletes: nobody made them. It looks for another agent.
func TestFollowReportsNoDeletesOfAnAgentThatMayReadLess(t *testing.T) {
	wide, narrow := newFakeAgent(), narrowAgent{newFakeAgent(), make(chan string, 100)}
	wide.put("/a")
	wide.put("/b")
	narrow.put("/a")
	events, stop := followToNext(t, wide, narrow)
	for range 2 { // it comes back, as no other agent is there
		if path := <-narrow.asked; path != "/b" {
			t.Errorf("asked about %s", path)
		}
	}
	stop()
	for len(events) > 0 {
		t.Errorf("event %v", <-events)
	}
}

// lateAgent gets a value between the state that it sends and the question whether it knows that value.
type lateAgent struct{ *fakeAgent }

func (l lateAgent) Known(context.Context, *connect.Request[apiv1.KnownRequest]) (*connect.Response[apiv1.KnownResponse], error) {
	l.put("/b")
	l.put("/c")
	return connect.NewResponse(&apiv1.KnownResponse{Answers: []*apiv1.KnownResponse_Answer{{Known: true}}}), nil
}

func (lateAgent) Get(context.Context, *connect.Request[apiv1.GetRequest]) (*connect.Response[apiv1.GetResponse], error) {
	return connect.NewResponse(&apiv1.GetResponse{}), nil
}

func TestG12_FollowReportsNoDeleteOfAValueThatJustArrived(t *testing.T) {
	ahead, late := newFakeAgent(), lateAgent{newFakeAgent()}
	ahead.put("/a")
	ahead.put("/b")
	late.put("/a")
	events, stop := followToNext(t, ahead, late)
	defer stop()
	if e := <-events; e.GetEntry().GetPath() != "/c" {
		t.Errorf("the first event is %v, want the put of /c", e)
	}
}

// followToNext follows one agent until it has its state, and then takes that agent away. It returns the later events.
func followToNext(t *testing.T, lost *fakeAgent, next apiv1connect.KVHandler) (later <-chan *apiv1.Event, stop func()) {
	t.Helper()
	first := httptest.NewServer(lost.handler())
	t.Cleanup(first.Close)
	_, second := apiv1connect.NewKVHandler(next)
	c := dial(t, Target{Address: first.URL}, Target{Address: serve(t, second)})
	ctx, cancel := context.WithCancel(t.Context())
	events, done := make(chan *apiv1.Event, 100), make(chan error, 1)
	go func() {
		done <- c.Follow(ctx, &apiv1.WatchRequest{Prefixes: []string{"/"}}, func(e *apiv1.Event) error { events <- e; return nil })
	}()
	for e := range events {
		if e.GetType() == apiv1.EventType_EVENT_TYPE_SYNCED {
			break
		}
	}
	_ = first.Listener.Close()
	first.CloseClientConnections()
	return events, func() { cancel(); <-done }
}
