package clitest

import (
	"net/http"
	"testing"

	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/internal/test/testkit"
)

// ServeKV is Serve for the calls that read and write values.
func ServeKV(t *testing.T, h apiv1connect.KVHandler) string {
	t.Helper()
	mux := http.NewServeMux()
	mux.Handle(apiv1connect.NewKVHandler(h))
	return testkit.Serve(t, mux)
}

// ServeSilent is Serve for an agent that accepts every request and answers none.
func ServeSilent(t *testing.T) string {
	t.Helper()
	return testkit.Serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
}
