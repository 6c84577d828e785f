package server

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"
	"connectrpc.com/grpcreflect"
	"google.golang.org/protobuf/proto"

	healthv1 "syncagent/agent/api/health/v1"
	"syncagent/agent/api/health/v1/healthv1connect"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/fake"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
)

// overHTTP2 returns a client that speaks HTTP/2 without TLS on the socket, as gRPC does.
func (s *testServer) overHTTP2(t *testing.T) *http.Client {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	transport := &http.Transport{Protocols: protocols, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", s.socket)
	}}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// TestGRPCHealth holds the health protocol as a gRPC client speaks it.
func TestGRPCHealth(t *testing.T) {
	var ready atomic.Bool
	ready.Store(true)
	s := startServer(t, func(s *Server) { s.service.Serves = ready.Load })
	client := healthv1connect.NewHealthClient(s.overHTTP2(t), "http://agent", connect.WithGRPC())
	check := func(name string) (healthv1.HealthCheckResponse_ServingStatus, error) {
		r, err := client.Check(t.Context(), connect.NewRequest(&healthv1.HealthCheckRequest{Service: name}))
		if err != nil {
			return 0, err
		}
		return r.Msg.GetStatus(), nil
	}
	for _, name := range []string{"", apiv1connect.KVName, apiv1connect.PolicyName, healthv1connect.HealthName} {
		if got, err := check(name); got != healthv1.HealthCheckResponse_SERVING {
			t.Errorf("%q: %v, %v", name, got, err)
		}
	}
	if _, err := check("nope"); connect.CodeOf(err) != connect.CodeNotFound {
		t.Errorf("unknown service: %v", err)
	}
	watch := func(name string) *connect.ServerStreamForClient[healthv1.HealthCheckResponse] {
		stream, err := client.Watch(context.Background(), connect.NewRequest(&healthv1.HealthCheckRequest{Service: name}))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { stream.Close() })
		return stream
	}
	next := func(stream *connect.ServerStreamForClient[healthv1.HealthCheckResponse], want healthv1.HealthCheckResponse_ServingStatus) {
		t.Helper()
		if !stream.Receive() || stream.Msg().GetStatus() != want {
			t.Fatalf("%v, %v, want %v", stream.Msg(), stream.Err(), want)
		}
	}
	next(watch("nope"), healthv1.HealthCheckResponse_SERVICE_UNKNOWN)
	stream := watch(apiv1connect.KVName)
	next(stream, healthv1.HealthCheckResponse_SERVING)
	ready.Store(false)
	next(stream, healthv1.HealthCheckResponse_NOT_SERVING)
	ready.Store(true)
	next(stream, healthv1.HealthCheckResponse_SERVING)
	s.stop()
	next(stream, healthv1.HealthCheckResponse_NOT_SERVING)
	if stream.Receive() {
		t.Error("the watch outlives the agent")
	}
}

// TestGRPCWireFormat asks for health with frames made by hand: what any gRPC client sends is understood.
func TestGRPCWireFormat(t *testing.T) {
	s := startServer(t)
	message, err := proto.Marshal(&healthv1.HealthCheckRequest{Service: apiv1connect.KVName})
	if err != nil {
		t.Fatal(err)
	}
	frame := append([]byte{0}, binary.BigEndian.AppendUint32(nil, uint32(len(message)))...)
	r, err := http.NewRequest(http.MethodPost, "http://agent"+healthv1connect.HealthCheckProcedure, bytes.NewReader(append(frame, message...)))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/grpc")
	r.Header.Set("TE", "trailers")
	response, err := s.overHTTP2(t).Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close() //nolint:errcheck // read only
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	if want := []byte{0, 0, 0, 0, 2, 8, 1}; !bytes.Equal(body, want) || response.Trailer.Get("Grpc-Status") != "0" {
		t.Errorf("%x, trailer %v", body, response.Trailer)
	}
}

// TestGRPCReflection holds that tools find all services and their methods without the .proto files.
func TestGRPCReflection(t *testing.T) {
	s := startServer(t)
	stream := grpcreflect.NewClient(s.overHTTP2(t), "http://agent", connect.WithGRPC()).NewStream(t.Context())
	defer stream.Close() //nolint:errcheck // the answers are read
	names, err := stream.ListServices()
	if err != nil || len(names) != 13 {
		t.Fatalf("%v, %v", names, err)
	}
	if files, err := stream.FileByFilename("agent/api/v1/syncagent.proto"); err != nil || len(files) != 4 {
		t.Errorf("%d files with imports, %v", len(files), err)
	}
	if files, err := stream.FileByFilename("agent/api/health/v1/health.proto"); err != nil || len(files) != 1 {
		t.Errorf("%d files of the health service, %v", len(files), err)
	}
	for _, name := range names {
		files, err := stream.FileContainingSymbol(name)
		if err != nil || len(files) == 0 {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := stream.FileContainingSymbol("syncagent.v1.Nothing"); err == nil {
		t.Error("an unknown symbol was found")
	}
}

// TestHealthWhileTheDiskHangs holds that both probes fail while the disk hangs, and that status answers.
func TestHealthWhileTheDiskHangs(t *testing.T) {
	var hangs atomic.Bool
	s := startServer(t, func(s *Server) { s.service.DiskHangs = hangs.Load })
	for _, hang := range []bool{false, true, false} {
		hangs.Store(hang)
		want := http.StatusOK
		if hang {
			want = http.StatusServiceUnavailable
		}
		for _, path := range []string{"/healthz", "/readyz"} {
			w := httptest.NewRecorder()
			s.plainHandler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
			if w.Code != want || hang && !strings.Contains(w.Body.String(), "disk") {
				t.Errorf("disk hangs %t: GET %s: %d %s", hang, path, w.Code, w.Body)
			}
		}
		if r, err := s.client.Agent.Status(t.Context(), connect.NewRequest(&apiv1.StatusRequest{})); err != nil || r.Msg.GetReady() == hang {
			t.Errorf("disk hangs %t: status %v, %v", hang, r, err)
		}
	}
}

// unreached is a network whose one other member is not connected.
type unreached struct{ fake.Network }

func (*unreached) Peers() []*apiv1.Peer { return []*apiv1.Peer{{Alias: "web2"}} }

// TestReadyOnceAdmitted holds that only /readyz?admitted asks for membership.
func TestReadyOnceAdmitted(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change   func(*Server)
		admitted int
	}{
		"member":    {func(*Server) {}, http.StatusOK},
		"no policy": {func(s *Server) { s.service.Store.(*fake.Store).InForce = nil }, http.StatusServiceUnavailable},
		"refused": {func(s *Server) {
			s.service.Options.Peers = &unreached{}
			s.service.Alarms.Raise(alarmcode.Invitation, "", "withdrawn")
		}, http.StatusServiceUnavailable},
		"refused by one": {func(s *Server) {
			s.service.Options.Peers = &fake.SampleNetwork{}
			s.service.Alarms.Raise(alarmcode.Invitation, "", "ended")
		}, http.StatusOK},
		"began alone": {func(s *Server) { s.service.Unmet = func() bool { return true } }, http.StatusServiceUnavailable},
		"not named":   {func(s *Server) { s.service.Self = record.PublicKey{99} }, http.StatusServiceUnavailable},
	} {
		s := startServer(t, c.change)
		for url, want := range map[string]int{"/readyz": http.StatusOK, "/healthz": http.StatusOK, "/readyz?admitted": c.admitted} {
			w := httptest.NewRecorder()
			s.plainHandler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, url, nil))
			if w.Code != want {
				t.Errorf("%s: GET %s: %d %s", name, url, w.Code, w.Body)
			}
		}
	}
}

func newKVClient(h connect.HTTPClient, options ...connect.ClientOption) apiv1connect.KVClient {
	return apiv1connect.NewKVClient(h, "http://agent", options...)
}
