package server

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/kv"
	"syncagent/agent/server/access"
)

// waitUntil polls a condition for up to a minute.
func waitUntil(t *testing.T, what string, done func() bool) {
	t.Helper()
	deadline := time.After(time.Minute)
	ticker := time.NewTicker(5 * time.Millisecond)
	defer ticker.Stop()
	for !done() {
		select {
		case <-deadline:
			t.Fatalf("waited in vain: %s", what)
		case <-ticker.C:
		}
	}
}

// An answer may take longer than a request to arrive.
func TestLongAnswer(t *testing.T) {
	t.Parallel()
	s := startServer(t, func(s *Server) { s.timeout = time.Second })
	s.fake.Compacts = 1500 * time.Millisecond
	r, err := s.client.Storage.Compact(t.Context(), connect.NewRequest(&apiv1.CompactRequest{}))
	if err != nil || r.Msg.GetDroppedBytes() != 1 {
		t.Errorf("%v %v", r, err)
	}
}

// A request that does not arrive in time loses its connection; a stream may stay open for as long as it likes.
func TestRequestTimeout(t *testing.T) {
	t.Parallel()
	s := startServer(t, func(s *Server) { s.timeout = time.Second })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var streams []*connect.ServerStreamForClient[apiv1.WatchResponse]
	for _, client := range []interface {
		Watch(context.Context, *connect.Request[apiv1.WatchRequest]) (*connect.ServerStreamForClient[apiv1.WatchResponse], error)
	}{s.client.KV, newKVClient(s.overHTTP2(t), connect.WithGRPC())} {
		stream, err := client.Watch(ctx, connect.NewRequest(&apiv1.WatchRequest{Prefixes: []string{"/"}}))
		if err != nil {
			t.Fatal(err)
		}
		events(t, stream, 1)
		streams = append(streams, stream)
	}
	conn, err := net.Dial("unix", s.socket)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close() //nolint:errcheck // broken by then
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprint(conn, "PUT /v1/kv/slow HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\nhalf")
	if line, err := bufio.NewReader(conn).ReadString('\n'); err != nil || !strings.HasPrefix(line, "HTTP/1.1 400 ") {
		t.Errorf("half a request: %q %v", line, err)
	}
	// The streams are older than that request. Their time would be up, if they had one.
	if _, err := s.client.KV.Put(ctx, put("/late", "1")); err != nil {
		t.Fatal(err)
	}
	for _, stream := range streams {
		if list, _ := events(t, stream, 1); list[0].GetEntry().GetPath() != "/late" {
			t.Errorf("%v", list)
		}
	}
	if len(s.fake.Items) != 1 {
		t.Error("half a value was stored")
	}
}

func TestRequestLimit(t *testing.T) {
	s := startServer(t, func(s *Server) { s.privileged.watches.set(1) })
	first, err := s.client.KV.Watch(t.Context(), connect.NewRequest(&apiv1.WatchRequest{Prefixes: []string{"/"}}))
	if err != nil {
		t.Fatal(err)
	}
	events(t, first, 1)
	err = s.watchError(t.Context(), &apiv1.WatchRequest{Prefixes: []string{"/"}})
	if e := kv.ErrorOf(err); e.Code != api.CodeBusy || e.Hint == "" {
		t.Errorf("%+v", e)
	}
	if _, err := s.client.KV.Put(t.Context(), put("/a", "")); err != nil {
		t.Errorf("other requests: %v", err)
	}
}

// JSON by hand, as curl sends it.
// Users who have all the requests and watches that they may take none away from root.
func TestRootHasItsOwnQuota(t *testing.T) {
	s := startServer(t, func(s *Server) { s.Use(Settings{Requests: 1, Watches: 1}) })
	user, watch := s.clientOf(t, access.AsAgent("uid 1000")), &apiv1.WatchRequest{Prefixes: []string{"/"}}
	held, err := user.KV.Watch(t.Context(), connect.NewRequest(watch))
	if err != nil {
		t.Fatal(err)
	}
	events(t, held, 1)
	s.others.requests.enter() // a request that does not end
	if _, err := user.KV.Put(t.Context(), put("/a", "")); err == nil || kv.ErrorOf(err).Code != api.CodeBusy {
		t.Errorf("a user beyond the limit: %v", err)
	}
	if _, err := s.client.KV.Put(t.Context(), put("/a", "")); err != nil {
		t.Errorf("root is locked out: %v", err)
	}
	own, err := s.client.KV.Watch(t.Context(), connect.NewRequest(watch))
	if err != nil {
		t.Fatal(err)
	}
	events(t, own, 1)
}

func TestStatusSaysWhoHoldsTheRequests(t *testing.T) {
	s := startServer(t, func(s *Server) { s.Use(Settings{Requests: 3, Watches: 1}) })
	busy := func(c apiv1connect.AgentClient) (messages []string) {
		r, err := c.Status(t.Context(), connect.NewRequest(&apiv1.StatusRequest{}))
		if err != nil {
			t.Fatalf("no status: %v", err)
		}
		for _, a := range r.Msg.GetAlarms() {
			messages = append(messages, a.GetCode()+" "+a.GetSubject()+": "+a.GetMessage())
		}
		return messages
	}
	for q, asker := range map[*quota]apiv1connect.AgentClient{&s.privileged: s.client.Agent, &s.others: s.clientOf(t, access.AsAgent("uid 7")).Agent} {
		for range spareStatuses { // slow calls of Status take no place of another caller
			defer q.requests.admit("uid 9", spareStatuses)()
		}
		held := []func(){q.requests.admit("uid 8", 0), q.requests.admit("uid 9", 0), q.requests.admit("uid 9", spareStatuses)}
		if q.requests.admit("uid 9", spareStatuses) != nil {
			t.Error("calls of Status have no limit")
		}
		if got := busy(asker); !slices.Equal(got, []string{"api-busy limits.requests: all 3 are in use: uid 9 holds 2, uid 8 holds 1"}) {
			t.Errorf("when full: %q", got)
		}
		held[0]()
		if got := busy(asker); len(got) > 0 {
			t.Errorf("with a free place: %q", got)
		}
	}
}

func TestConnectJSON(t *testing.T) {
	s := startServer(t)
	r, body := s.do(t, "POST", "/syncagent.v1.KV/Put", `{"path":"/j","value":"aGk="}`, "Content-Type", "application/json")
	if r.StatusCode != 200 || !strings.Contains(body, `"paths"`) {
		t.Errorf("%v %s", r.Status, body)
	}
	if got := s.fake.Items["/j"]; string(got.Value) != "hi" {
		t.Errorf("%q", got.Value)
	}
	r, body = s.do(t, "POST", "/syncagent.v1.KV/Get", `{"path":"/none"}`, "Content-Type", "application/json")
	if r.StatusCode != 404 || !strings.Contains(body, "not_found") {
		t.Errorf("%v %s", r.Status, body)
	}
	r, _ = s.do(t, "POST", "/syncagent.v1.KV/Nope", `{}`, "Content-Type", "application/json")
	if r.StatusCode != 404 && r.StatusCode != 501 {
		t.Errorf("unknown method: %v", r.Status)
	}
	r, body = s.do(t, "POST", "/syncagent.v1.KV/Put", `{"path":"/j","valeu":"aGk="}`, "Content-Type", "application/json")
	if r.StatusCode != 400 || string(s.fake.Items["/j"].Value) != "hi" {
		t.Errorf("misspelt field: %v %s", r.Status, body)
	}
	r, body = s.do(t, "POST", "/syncagent.v1.Agent/Status", `{}`, "Content-Type", "application/json; charset=utf-8")
	if r.StatusCode != 200 || !strings.Contains(body, `"peer_id"`) {
		t.Errorf("%v %s", r.Status, body)
	}
}

// A field from a newer caller is refused, wherever it stands, and never ignored.
func TestUnknownFieldsAreRefused(t *testing.T) {
	s, ctx := startServer(t), t.Context()
	newer := func(m proto.Message) {
		m.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 1000, protowire.VarintType), 1))
	}
	one := &apiv1.PutRequest{Path: "/a"}
	newer(one)
	_, err := s.client.KV.Put(ctx, connect.NewRequest(one))
	if e := kv.ErrorOf(err); e == nil || e.Code != api.CodeBadRequest || e.Hint == "" {
		t.Errorf("put: %v", err)
	}
	_, err = s.client.KV.Batch(ctx, connect.NewRequest(&apiv1.BatchRequest{Ops: []*apiv1.Op{{Op: &apiv1.Op_Put{Put: one}}}}))
	if e := kv.ErrorOf(err); e == nil || e.Code != api.CodeBadRequest {
		t.Errorf("batch: %v", err)
	}
	list := &apiv1.ListRequest{}
	newer(list)
	stream, err := s.client.KV.List(ctx, connect.NewRequest(list))
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close() //nolint:errcheck // its error is in Err
	if stream.Receive() || kv.ErrorOf(stream.Err()).Code != api.CodeBadRequest {
		t.Errorf("list: %v", stream.Err())
	}
	if len(s.fake.Items) != 0 {
		t.Error("something was written")
	}
}

// The three protocols of Connect work on the socket, gRPC over HTTP/2 without TLS among them.
func TestProtocols(t *testing.T) {
	s := startServer(t)
	for name, option := range map[string]connect.ClientOption{"grpc": connect.WithGRPC(), "grpc-web": connect.WithGRPCWeb()} {
		client := newKVClient(s.overHTTP2(t), option)
		if _, err := client.Put(t.Context(), put("/p/"+name, name)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		_, err := client.Get(t.Context(), connect.NewRequest(&apiv1.GetRequest{Path: "/none"}))
		if e := kv.ErrorOf(err); e.Code != api.CodeNotFound {
			t.Errorf("%s: %+v", name, e)
		}
		stream, err := client.Watch(t.Context(), connect.NewRequest(&apiv1.WatchRequest{Prefixes: []string{"/p/" + name}}))
		if err != nil {
			t.Fatal(err)
		}
		events(t, stream, 2)
		_ = stream.Close()
	}
}

func TestServices(t *testing.T) {
	s, ctx := startServer(t), t.Context()
	s.service.Alarms.Raise("clock-off", "", "off")
	status, err := s.client.Agent.Status(ctx, connect.NewRequest(&apiv1.StatusRequest{}))
	if err != nil {
		t.Fatal(err)
	}
	m := status.Msg
	if !m.GetReady() || m.GetBlocks() != 7 || m.GetPolicySerial() != 1 || len(m.GetPeers()) != 2 || len(m.GetAlarms()) != 1 ||
		m.GetAlarms()[0].GetHint() == "" || m.GetName() != "test" {
		t.Errorf("%v", m)
	}
	if _, err := s.client.Agent.PausePeers(ctx, connect.NewRequest(&apiv1.PausePeersRequest{})); err != nil {
		t.Error(err)
	}
	peers, err := s.client.Agent.Peers(ctx, connect.NewRequest(&apiv1.PeersRequest{}))
	if err != nil || !peers.Msg.GetPaused() {
		t.Errorf("%v %v", peers, err)
	}
	if _, err := s.client.Agent.ResumePeers(ctx, connect.NewRequest(&apiv1.ResumePeersRequest{})); err != nil || s.service.Options.Peers.Paused() {
		t.Error(err)
	}
	if id, err := s.client.Agent.ID(ctx, connect.NewRequest(&apiv1.IDRequest{})); err != nil || len(id.Msg.GetAddrs()) != 1 {
		t.Errorf("%v %v", id, err)
	}
	if _, err := s.client.Policy.Show(ctx, connect.NewRequest(&apiv1.ShowRequest{})); kv.ErrorOf(err).Code != api.CodeNoPolicy {
		t.Errorf("%v", err)
	}
	applied, err := s.client.Policy.Apply(ctx, connect.NewRequest(&apiv1.ApplyRequest{Signed: signedPolicy(3)}))
	if err != nil || applied.Msg.GetSerial() != 3 {
		t.Errorf("%v %v", applied, err)
	}
	shown, err := s.client.Policy.Show(ctx, connect.NewRequest(&apiv1.ShowRequest{}))
	if err != nil || string(shown.Msg.GetSigned()) != string(signedPolicy(3)) || shown.Msg.GetHash() != applied.Msg.GetHash() {
		t.Errorf("%v %v", shown, err)
	}
}

// The TCP port serves health and metrics, and never a value.
func TestPlainHandler(t *testing.T) {
	s := startServer(t)
	if _, err := s.client.KV.Put(t.Context(), put("/hush/name", "hush-value")); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.ServePlain(ctx, l) }()
	defer func() { cancel(); <-done }()
	base := "http://" + l.Addr().String()
	fetch := func(method, path string) (int, string) {
		r, err := http.NewRequest(method, base+path, strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Content-Type", "application/json")
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close() //nolint:errcheck // read only
		var b strings.Builder
		if _, err := bufio.NewReader(response.Body).WriteTo(&b); err != nil {
			t.Fatal(err)
		}
		return response.StatusCode, b.String()
	}
	for path, want := range map[string]int{
		"/healthz": 200, "/readyz": 200, "/metrics": 200, "/": 200, "/index.html": 404, "/v1/kv/hush/name": 404, "/syncagent.v1.KV/Get": 404,
		"/debug/pprof/": 404, "/healthz/../v1/kv/hush/name": 404,
	} {
		if code, body := fetch("GET", path); code != want || strings.Contains(body, "hush") || code == 404 && !strings.Contains(body, "by the unix socket") {
			t.Errorf("GET %s: %d %.80s", path, code, body)
		}
	}
	for _, method := range []string{"POST", "PUT", "DELETE"} {
		for _, path := range []string{"/syncagent.v1.KV/Put", "/v1/kv/hush/name", "/syncagent.v1.Agent/PausePeers"} {
			if code, _ := fetch(method, path); code != 405 {
				t.Errorf("%s %s: %d", method, path, code)
			}
		}
	}
	_, text := fetch("GET", "/metrics")
	for _, want := range []string{
		`syncagent_api_requests_total{code="ok",method="KV/Put"} 1`, "syncagent_keys 1", "syncagent_ready 1", "syncagent_peers_known 2",
		`syncagent_peer_clock_skew_seconds{peer="12D3x"} 0.0015`, "syncagent_watches 0",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("metrics lack %s", want)
		}
	}
	s.stop()
	if code, _ := fetch("GET", "/readyz"); code != 503 {
		t.Errorf("readyz after the stop: %d", code)
	}
	if code, _ := fetch("GET", "/healthz"); code != 200 {
		t.Errorf("healthz after the stop: %d", code)
	}
}
