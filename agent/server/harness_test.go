package server

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"syncagent/agent/alarm"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/index"
	"syncagent/agent/server/listen"
	"syncagent/crdtstore/record"
	"syncagent/p2p"
)

type fakeNetwork struct {
	mu     sync.Mutex
	paused bool
}

func (n *fakeNetwork) set(paused bool) { n.mu.Lock(); n.paused = paused; n.mu.Unlock() }
func (n *fakeNetwork) Pause()          { n.set(true) }
func (n *fakeNetwork) Resume()         { n.set(false) }
func (n *fakeNetwork) Paused() bool    { n.mu.Lock(); defer n.mu.Unlock(); return n.paused }
func (*fakeNetwork) Compare(context.Context, record.PublicKey, func(bool, int)) (p2p.Comparison, error) {
	return p2p.Comparison{}, errors.New("not connected")
}
func (*fakeNetwork) Follow(ctx context.Context, _ record.PublicKey, _ []p2p.Placed, _ p2p.Stage) (p2p.Progress, error) {
	<-ctx.Done()
	return p2p.Progress{}, errors.New("not connected")
}
func (*fakeNetwork) Report(context.Context, record.PublicKey) ([]byte, error) {
	return nil, errors.New("not connected")
}
func (*fakeNetwork) Waiting() []*apiv1.WaitingHost { return nil }
func (*fakeNetwork) Addrs() []string               { return []string{"/ip4/127.0.0.1/tcp/1"} }
func (*fakeNetwork) Peers() []*apiv1.Peer {
	skew := 1.5
	return []*apiv1.Peer{{PeerId: "12D3x", Connected: true, ClockSkewMs: &skew}, {PeerId: "12D3y"}}
}

type noMirrors struct{}

func (noMirrors) Status() ([]*apiv1.Mirror, []*apiv1.Trigger) { return nil, nil }
func (noMirrors) Ask([]p2p.Placed)                            {}
func (noMirrors) Report(context.Context, *apiv1.ReportMirrorRequest) (*apiv1.ReportMirrorResponse, error) {
	return &apiv1.ReportMirrorResponse{}, nil
}
func (noMirrors) Confirm(context.Context, string, func(string) bool) (*apiv1.ConfirmMirrorResponse, error) {
	return &apiv1.ConfirmMirrorResponse{}, nil
}
func (noMirrors) Reset(context.Context, string, bool) (*apiv1.ResetMirrorResponse, error) {
	return &apiv1.ResetMirrorResponse{}, nil
}
func (noMirrors) Progress(p2p.Placed, record.Version, bool) MirrorProgress {
	return MirrorProgress{}
}

// testServer is a server with fakes behind it, on a real socket.
type testServer struct {
	*Server
	fake   *fakeStore
	socket string
	client *client.Client
	stop   func()
}

func quiet() *slog.Logger { return slog.New(slog.DiscardHandler) }

// startServer runs a server until the test ends. Its callers act as the agent.
func startServer(t testing.TB, change ...func(*Server)) *testServer {
	t.Helper()
	fake, registry := newFakeStore(), prometheus.NewRegistry()
	ctx, cancel := context.WithCancel(context.Background())
	s := New(ctx, Options{
		Members: Members{
			Self: fake.self, Store: fake, Peers: &fakeNetwork{}, Mirrors: noMirrors{}, Alarms: alarm.New(quiet()),
			Serves: func() bool { return ctx.Err() == nil }, URL: func() string { return "https://test:7426" },
		},
		Name: "test", Version: "test", Indexes: index.New(nil, fake, quiet()), DiskHangs: func() bool { return false }, Now: time.Now,
		Page: PageOptions{Socket: "/run/s", DataDir: t.TempDir(), Token: func() string { return "" }}, Log: quiet(), Registry: registry,
	})
	s.Use(Settings{Requests: 100, Watches: 100})
	for _, c := range change {
		c(s)
	}
	socket := filepath.Join(t.TempDir(), "s")
	listeners, err := listen.Open(listen.Config{Socket: listen.Socket{Path: socket, Mode: 0o660}}, listen.Options{
		Log: quiet(), Policy: fake.Policy, Alarm: func(string, string, string) {}, Closed: func(string, error) {}, Registerer: registry,
	})
	if err != nil {
		t.Fatal(err)
	}
	c, err := client.Dial(socket)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- s.Serve(ctx, listeners.Socket()) }()
	stop := sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("serve: %v", err)
		}
	})
	t.Cleanup(func() { c.Close(); stop() })
	return &testServer{Server: s, fake: fake, socket: socket, client: c, stop: stop}
}

// request makes a plain HTTP request, with the URL's path exactly as given.
func (s *testServer) request(t *testing.T, method, path, body string, header ...string) *http.Response {
	t.Helper()
	r, err := http.NewRequest(method, "http://agent"+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i+1 < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	response, err := s.client.HTTP().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	return response
}

// do makes a request and reads the answer.
func (s *testServer) do(t *testing.T, method, path, body string, header ...string) (*http.Response, string) {
	t.Helper()
	response := s.request(t, method, path, body, header...)
	defer response.Body.Close() //nolint:errcheck // read only
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response, string(text)
}
