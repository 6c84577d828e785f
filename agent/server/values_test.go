package server

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	apiv1 "syncagent/agent/api/v1"
)

// An upload that does not go on is given up.
func TestUploadThatStopsHalfWay(t *testing.T) {
	s := startServer(t, func(s *Server) { s.timeout = 100 * time.Millisecond })
	stream := s.client.KV.Upload(t.Context())
	if err := stream.Send(&apiv1.UploadRequest{Put: &apiv1.PutRequest{Path: "/x"}, Data: []byte("half")}); err != nil {
		t.Fatal(err)
	}
	conn, err := stream.Conn()
	if err != nil {
		t.Fatal(err)
	}
	if err := conn.Receive(&apiv1.WriteResponse{}); err == nil || len(s.fake.Items) != 0 {
		t.Errorf("half a value was taken for a whole: %v, %v", err, s.fake.Items)
	}
}

// TestUploadThatDrips: a client sends a byte at a time and never pauses for long. It does not hold its place for ever.
func TestUploadThatDrips(t *testing.T) {
	s := startServer(t, func(s *Server) { s.timeout = 500 * time.Millisecond })
	conn, err := net.Dial("unix", s.socket)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close() //nolint:errcheck // broken by then
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprint(conn, "PUT /v1/kv/slow HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000\r\n\r\n")
	answer := make(chan string)
	go func() {
		b, err := io.ReadAll(conn)
		answer <- fmt.Sprint(string(b), err)
	}()
	drip := time.NewTicker(20 * time.Millisecond)
	defer drip.Stop()
	for {
		select {
		case <-drip.C:
			_, _ = conn.Write([]byte("x")) // an error, when it was cut off
		case got := <-answer:
			if !strings.HasPrefix(got, "HTTP/1.1 400 ") || !strings.Contains(got, "too slowly") {
				t.Errorf("it ended with %q", got)
			}
			if len(s.fake.Items) > 0 {
				t.Error("part of a value was stored")
			}
			return
		}
	}
}

// TestTimeForPieces: what comes gives time back, a pause takes it, and none is saved up.
func TestTimeForPieces(t *testing.T) {
	const much = 1000 * time.Hour // so that no slow machine matters
	c := &deadlines{http.NewResponseController(httptest.NewRecorder()), much, much}
	ctx := context.WithValue(t.Context(), deadlinesKey{}, c)
	hours := func(n int) int { return n * 3600 * minRate } // bytes
	limitRead(ctx)(hours(2000))
	if c.left != much {
		t.Errorf("after bytes for 2000 h %v are left", c.left)
	}
	c.left = much / 2
	limitRead(ctx)(0)
	if c.left >= much/2 {
		t.Errorf("after a piece of nothing %v are left", c.left)
	}
	limitRead(ctx)(hours(100))
	if c.left < much/2 {
		t.Errorf("after bytes for 100 h %v are left", c.left)
	}
}
