package client

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
)

// fillingUp refuses writes for lack of space, but does not know that before.
func fillingUp(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == apiv1connect.KVClockProcedure {
		http.NotFound(w, r)
		return
	}
	w.Header().Set(api.WholeHeader, api.WholeUnfit)
	_ = connect.NewErrorWriter().Write(w, r, refusal(api.CodeDiskFull))
}

func TestWriteThatWasSentOnIsNotRepeatedAfterABreak(t *testing.T) {
	var calls atomic.Int32
	third := newFakeAgent()
	c := dial(t, Target{Address: serve(t, counted(&calls, fillingUp))}, Target{Address: serve(t, counted(&calls, hangUp))},
		Target{Address: serve(t, third.handler())})
	if _, err := c.Put(t.Context(), "/x", nil); !errors.Is(err, ErrUnreachable) || len(third.state) > 0 {
		t.Errorf("the put returns %v, and the third agent has %v", err, third.state)
	}
}

// hookedTransport calls a function before each request.
type hookedTransport struct {
	http.RoundTripper
	before func(*http.Request)
}

func (h hookedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	h.before(r)
	return h.RoundTripper.RoundTrip(r)
}

func (h hookedTransport) CloseIdleConnections() {
	(&http.Client{Transport: h.RoundTripper}).CloseIdleConnections()
}

// A transport may still look for the end of a body when it has returned the answer.
func TestLateReadTakesNothingFromARepeatedWrite(t *testing.T) {
	next := newFakeAgent()
	c := dial(t, Target{Address: serve(t, http.HandlerFunc(fillingUp))}, Target{Address: serve(t, next.handler())})
	var first io.Reader
	c.from.all[0].transport = hookedTransport{c.from.all[0].transport, func(r *http.Request) {
		first = r.Body
		message, _ := io.ReadAll(first)
		r.Body = io.NopCloser(bytes.NewReader(message))
	}}
	c.from.all[1].transport = hookedTransport{c.from.all[1].transport, func(*http.Request) { _, _ = io.ReadAll(first) }}
	if _, err := c.Put(t.Context(), "/x", nil); err != nil || len(next.state) != 1 {
		t.Errorf("the put returns %v, and the next agent has %v", err, next.state)
	}
}

// fullWrites refuses the second of two shared writes.
type fullWrites struct{}

func (fullWrites) Many(context.Context, *connect.Request[apiv1.ManyRequest]) (*connect.Response[apiv1.ManyResponse], error) {
	return connect.NewResponse(&apiv1.ManyResponse{Results: []*apiv1.WriteResult{
		{Result: &apiv1.WriteResult_Written{Written: &apiv1.WriteResponse{}}},
		{Result: &apiv1.WriteResult_Error{Error: &apiv1.ErrorInfo{Code: string(api.CodeDiskFull)}}},
	}}), nil
}

func TestOnlyTheRefusedOfSharedWritesGoOn(t *testing.T) {
	full, next := http.NewServeMux(), newFakeAgent()
	full.Handle(apiv1connect.NewWritesHandler(fullWrites{}))
	full.HandleFunc("/", fillingUp)
	c := dial(t, Target{Address: serve(t, full)}, Target{Address: serve(t, next.handler())})
	var batch []*queued
	for _, path := range []string{"/stored", "/refused"} {
		ops := []*apiv1.Op{{Op: &apiv1.Op_Put{Put: &apiv1.PutRequest{Path: path}}}}
		batch = append(batch, &queued{ctx: t.Context(), write: &apiv1.BatchRequest{Ops: ops}, done: make(chan struct{})})
	}
	c.queue.share(c, batch)
	if err := errors.Join(batch[0].err, batch[1].err); err != nil || len(next.state) != 1 || next.state["/refused"] == "" {
		t.Errorf("the writes return %v, and the next agent has %v", err, next.state)
	}
}

func TestUploadThatFillsADiskGoesToTheNextAgent(t *testing.T) {
	var calls atomic.Int32
	next := newFakeAgent()
	c := dial(t, Target{Address: serve(t, counted(&calls, fillingUp))}, Target{Address: serve(t, next.handler())})
	if _, err := c.PutFrom(t.Context(), "/x", strings.NewReader("value")); err != nil || len(next.state) != 1 {
		t.Errorf("the upload returns %v, and the next agent has %v", err, next.state)
	}
}
