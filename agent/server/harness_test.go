package server

import (
	"context"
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
	"syncagent/agent/client"
	"syncagent/agent/fake"
	"syncagent/agent/index"
	"syncagent/agent/server/listen"
)

// testServer is a server with fakes behind it, on a real socket.
type testServer struct {
	*Server
	fake   *fake.Store
	socket string
	client *client.Client
	stop   func()
}

func quiet() *slog.Logger { return slog.New(slog.DiscardHandler) }

// startServer runs a server until the test ends. Its callers act as the agent.
func startServer(t testing.TB, change ...func(*Server)) *testServer {
	t.Helper()
	return startServerWith(t, func(*Options) {}, change...)
}

// startServerWith is startServer for a server with other parts behind it.
func startServerWith(t testing.TB, replace func(*Options), change ...func(*Server)) *testServer {
	t.Helper()
	store, registry := fake.NewStore(), prometheus.NewRegistry()
	ctx, cancel := context.WithCancel(context.Background())
	o := Options{
		Self: store.Self, Store: store, Peers: &fake.Network{}, Mirrors: fake.NoMirrors{}, Alarms: alarm.New(quiet()),
		Serves: func() bool { return ctx.Err() == nil }, URL: func() string { return "https://test:7426" },
		Name: "test", Version: "test", Registrations: fake.NoRegistrations{}, Indexes: index.New(nil, store, quiet()), DiskHangs: func() bool { return false }, Now: time.Now,
		Page: PageOptions{Socket: "/run/s", DataDir: t.TempDir(), Token: func() string { return "" }}, Log: quiet(), Registry: registry,
	}
	replace(&o)
	s := New(ctx, o)
	s.Use(Settings{Requests: 100, Watches: 100})
	for _, c := range change {
		c(s)
	}
	socket := filepath.Join(t.TempDir(), "s")
	listeners, err := listen.Open(listen.Config{Socket: listen.Socket{Path: socket, Mode: 0o660}}, listen.Options{
		Log: quiet(), Policy: store.Policy, Alarm: func(string, string, string) {}, Closed: func(string, error) {}, Registerer: registry,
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
	return &testServer{Server: s, fake: store, socket: socket, client: c, stop: stop}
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
