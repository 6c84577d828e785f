package server

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/server/access"
)

// readLine is a line of the readLog.
type readLine struct {
	Caller  string   `json:"caller"`
	Methods []string `json:"methods"`
	Paths   []string `json:"paths"`
	Reads   int      `json:"reads"`
	Unnamed int      `json:"unnamed"`
	Below   string   `json:"unnamed_below"`
}

func newTestReadLog() (*privateReads, func(*testing.T) []readLine) {
	var text bytes.Buffer
	p := newPrivateReads(slog.New(slog.NewJSONHandler(&text, nil)))
	return p, func(t *testing.T) (lines []readLine) {
		t.Helper()
		p.mu.Lock()
		defer p.mu.Unlock()
		for line := range strings.Lines(text.String()) {
			var l readLine
			if err := json.Unmarshal([]byte(line), &l); err != nil {
				t.Fatal(err)
			}
			lines = append(lines, l)
		}
		return lines
	}
}

func TestEveryWayToPrivateContentIsLogged(t *testing.T) {
	reads, logged := newTestReadLog()
	s := startServer(t, func(s *Server) { s.reads = reads })
	s.do(t, "PUT", "/v1/kv/a/secret", "hush", "X-Syncagent-Mode", "0640")
	s.do(t, "PUT", "/v1/kv/a/public", "hello")
	s.do(t, "GET", "/v1/kv/a/secret", "") // by the socket

	handler := reads.watch(s.fullHandler())
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r = r.WithContext(access.WithCaller(r.Context(), access.AsAgent("ann")))
		r.TLS = &tls.ConnectionState{}
		handler.ServeHTTP(w, r)
	}))
	defer server.Close()
	c, err := client.Dial(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	remote, ctx := &testServer{client: c}, t.Context()

	// The log is the subject here, not the answers.
	for _, values := range []bool{false, true} {
		_, _ = c.KV.Get(ctx, connect.NewRequest(&apiv1.GetRequest{Path: "/a/secret", WithoutValue: !values}))
		_, _ = c.KV.History(ctx, connect.NewRequest(&apiv1.HistoryRequest{Path: "/a/secret", Values: values}))
		_, _ = c.Entries(ctx, &apiv1.ListRequest{Prefix: "/a", Values: values}, func(*apiv1.Entry) error { return nil })
		remote.do(t, "GET", fmt.Sprint("/v1/list/a?values=", values), "")
		watch, err := c.KV.Watch(ctx, connect.NewRequest(&apiv1.WatchRequest{Prefixes: []string{"/a"}, Values: values}))
		if err != nil || !watch.Receive() {
			t.Fatal("no event: ", err)
		}
		_ = watch.Close()
		events := remote.request(t, "GET", fmt.Sprint("/v1/watch/a?values=", values), "")
		_ = json.NewDecoder(events.Body).Decode(&struct{}{})
		_ = events.Body.Close()
	}
	for _, path := range []string{"/a/secret", "/a/public"} {
		remote.do(t, "HEAD", "/v1/kv"+path, "")
		remote.do(t, "GET", "/v1/kv"+path, "")
		_, _ = c.Get(ctx, path)
	}
	server.Close() // it waits for its handlers

	var methods []string
	count := 0
	for _, line := range logged(t) {
		if line.Caller != "ann" || !slices.Equal(line.Paths, []string{"/a/secret"}) {
			t.Errorf("logged: %+v", line)
		}
		methods, count = append(methods, line.Methods...), count+line.Reads
	}
	slices.Sort(methods)
	want := []string{"KV/Download", "KV/Get", "KV/History", "KV/List", "KV/Watch", "raw get", "raw list", "raw watch"}
	if !slices.Equal(methods, want) || count != len(want) {
		t.Errorf("%d reads by %q, want one by each of %q", count, methods, want)
	}
}

func TestFloodOfReadsIsCountedInFewLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, logged := newTestReadLog()
		read := func(caller, path string) {
			l.add(caller, "KV/Get", "192.0.2.1", []string{path})
			l.flush(caller)
		}
		const flood = 36_000 // in an hour
		for n := range flood {
			read("thief", fmt.Sprintf("/secrets/%d/%0100d", n%2, n))
			time.Sleep(100 * time.Millisecond)
		}
		read("ann", "/secrets/db")
		if lines := logged(t); lines[len(lines)-1].Caller != "ann" {
			t.Error("the flood of one caller delays the line of another")
		}
		time.Sleep(3 * time.Minute)

		lines := logged(t)
		reads, named, unnamed := 0, 0, 0
		for _, line := range lines {
			reads, named, unnamed = reads+line.Reads, named+len(line.Paths), unnamed+line.Unnamed
			if line.Unnamed > 1 && line.Below != "/secrets" {
				t.Errorf("%d unnamed reads below %q", line.Unnamed, line.Below)
			}
		}
		if reads != flood+1 || named+unnamed != reads || len(lines) > 200 || named > 4000 {
			t.Errorf("%d lines have %d reads: %d named, %d unnamed", len(lines), reads, named, unnamed)
		}
	})
}

func TestAgentRefusesARequestForAnotherNetwork(t *testing.T) {
	s := startServer(t)
	answer, body := s.do(t, "PUT", "/v1/kv/a", "x", api.NetworkHeader, "other")
	own := answer.Header.Get(api.NetworkHeader)
	if own != s.service.Network.String() || !strings.Contains(body, "wrong_network") {
		t.Errorf("the agent of %q answers %s", own, body)
	}
	if answer, _ := s.do(t, "GET", "/v1/kv/a", "", api.NetworkHeader, own); answer.StatusCode != http.StatusNotFound {
		t.Errorf("after the refusal, a get answers %s", answer.Status)
	}
}
