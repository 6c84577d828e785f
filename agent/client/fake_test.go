package client

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
)

// fakeAgent is an agent that holds paths and versions, but no values.
type fakeAgent struct {
	apiv1connect.UnimplementedKVHandler

	mu      sync.Mutex
	state   map[string]string // path -> version
	changed chan struct{}     // closed and replaced at every change
}

func newFakeAgent() *fakeAgent {
	return &fakeAgent{state: map[string]string{}, changed: make(chan struct{})}
}

func (f *fakeAgent) handler() http.Handler {
	_, h := apiv1connect.NewKVHandler(f)
	return h
}

func (f *fakeAgent) put(path string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state[path] = fmt.Sprintf("%04d", len(f.state)+1)
	close(f.changed)
	f.changed = make(chan struct{})
}

func (f *fakeAgent) Put(_ context.Context, r *connect.Request[apiv1.PutRequest]) (*connect.Response[apiv1.WriteResponse], error) {
	f.put(r.Msg.GetPath())
	return connect.NewResponse(&apiv1.WriteResponse{}), nil
}

func (f *fakeAgent) Upload(_ context.Context, s *connect.ClientStream[apiv1.UploadRequest]) (*connect.Response[apiv1.WriteResponse], error) {
	var path string
	for s.Receive() {
		path += s.Msg().GetPut().GetPath()
	}
	if s.Err() == nil {
		f.put(path)
	}
	return connect.NewResponse(&apiv1.WriteResponse{}), s.Err()
}

func (f *fakeAgent) Count(context.Context, *connect.Request[apiv1.CountRequest]) (*connect.Response[apiv1.CountResponse], error) {
	return connect.NewResponse(&apiv1.CountResponse{}), nil
}

func (f *fakeAgent) Known(_ context.Context, r *connect.Request[apiv1.KnownRequest]) (*connect.Response[apiv1.KnownResponse], error) {
	return connect.NewResponse(&apiv1.KnownResponse{Answers: make([]*apiv1.KnownResponse_Answer, len(r.Msg.GetVersions()))}), nil
}

func (f *fakeAgent) Watch(ctx context.Context, _ *connect.Request[apiv1.WatchRequest], s *connect.ServerStream[apiv1.WatchResponse]) error {
	sent := map[string]string{}
	for {
		f.mu.Lock()
		state, changed := maps.Clone(f.state), f.changed
		f.mu.Unlock()
		answer := &apiv1.WatchResponse{}
		for _, path := range slices.Sorted(maps.Keys(state)) {
			if state[path] != sent[path] {
				answer.Events = append(answer.Events, &apiv1.Event{Type: apiv1.EventType_EVENT_TYPE_PUT, Entry: &apiv1.Entry{Path: path, Version: state[path]}})
			}
		}
		if len(sent) == 0 {
			answer.Events = append(answer.Events, &apiv1.Event{Type: apiv1.EventType_EVENT_TYPE_SYNCED})
		}
		if err := s.Send(answer); err != nil {
			return err
		}
		sent = state
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

// refusal is an error as an agent sends it.
func refusal(code api.Code) error {
	c := connect.NewError(code.Connect(), errors.New("refused"))
	detail, err := connect.NewErrorDetail(&apiv1.ErrorInfo{Code: string(code), Message: "refused"})
	if err != nil {
		return err
	}
	c.AddDetail(detail)
	return c
}

// serve runs a server until the test ends, and returns its URL.
func serve(t *testing.T, h http.Handler) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.ServeHTTP(w, r)
		_, _ = io.Copy(io.Discard, r.Body)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func dial(t *testing.T, targets ...Target) *Client {
	t.Helper()
	c, err := DialTargets(targets...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func testKey(n byte) ed25519.PrivateKey {
	seed := make([]byte, ed25519.SeedSize)
	seed[0] = n
	return ed25519.NewKeyFromSeed(seed)
}
