package clitest

import (
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"syncagent/agent/api/v1/apiv1connect"
)

// Serve serves handler until the test ends, and returns its socket.
func Serve(t *testing.T, handler http.Handler) string {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: handler, ReadHeaderTimeout: time.Minute}
	go s.Serve(l) //nolint:errcheck // it ends with the test
	t.Cleanup(func() { _ = s.Close() })
	return socket
}

// ServeKV is Serve for the calls that read and write values.
func ServeKV(t *testing.T, h apiv1connect.KVHandler) string {
	t.Helper()
	mux := http.NewServeMux()
	mux.Handle(apiv1connect.NewKVHandler(h))
	return Serve(t, mux)
}

// ServeSilent is Serve for an agent that accepts every request and answers none.
func ServeSilent(t *testing.T) string {
	t.Helper()
	return Serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
}
