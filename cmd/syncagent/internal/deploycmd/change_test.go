package deploycmd

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
)

func TestLacksService(t *testing.T) {
	// 0.10.0 answers a call of an unknown service with 405.
	for status, want := range map[int]bool{http.StatusMethodNotAllowed: true, http.StatusNotFound: true, http.StatusServiceUnavailable: false} {
		agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "no", status) }))
		t.Cleanup(agent.Close)
		stream, err := apiv1connect.NewChangesClient(agent.Client(), agent.URL).Log(t.Context(), connect.NewRequest(&apiv1.ChangesRequest{}))
		if err == nil {
			stream.Receive()
			err = stream.Err()
			_ = stream.Close()
		}
		if got := lacksService(err); got != want {
			t.Errorf("status %d: got %v for %v", status, got, err)
		}
	}
}
