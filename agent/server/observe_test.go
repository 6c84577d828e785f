package server

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"syncagent/agent/fake"
	"syncagent/agent/server/access"
)

// Only callers that act as the agent get a profile. The request log names callers and methods, and no path.
func TestProfileAndRequestLog(t *testing.T) {
	var lines bytes.Buffer
	s := startServer(t, func(s *Server) {
		s.log = slog.New(slog.NewTextHandler(&lines, nil))
		s.logRequests.Store(true)
	})
	if r, text := s.do(t, "GET", "/debug/pprof/goroutine?debug=1", ""); r.StatusCode != http.StatusOK || !strings.Contains(text, "goroutine profile") {
		t.Errorf("%s %.60s", r.Status, text)
	}
	for path, method := range map[string]string{"/debug/pprof": "GET", "/debug/pprof/symbol": "POST"} { // as `go tool pprof` asks
		if r, text := s.do(t, method, path, ""); r.StatusCode != http.StatusOK || r.Request.URL.Path != path {
			t.Errorf("%s %s: %s %.60s", method, path, r.Status, text)
		}
	}
	for path, want := range map[string]int{
		"profile?seconds=0.01": http.StatusOK, "trace?seconds=0.01": http.StatusOK, "heap?gc=1": http.StatusOK,
		"profile?seconds=NaN": http.StatusBadRequest, "heap?seconds=1": http.StatusBadRequest, "nothing": http.StatusNotFound,
	} {
		if r, text := s.do(t, "GET", "/debug/pprof/"+path, ""); r.StatusCode != want || text == "" {
			t.Errorf("%s: %s, %d bytes", path, r.Status, len(text))
		}
	}
	if _, pattern := http.DefaultServeMux.Handler(httptest.NewRequest(http.MethodGet, "/debug/pprof/", nil)); pattern != "" {
		t.Errorf("the default mux serves %s", pattern)
	}
	narrow := s.clientOf(t, &access.Caller{Name: "narrow", Rights: fake.OnlyBelow{}})
	if r, err := narrow.HTTP().Get("http://agent/debug/pprof/heap"); err != nil || r.StatusCode != http.StatusForbidden {
		t.Errorf("a narrowed caller profiles: %v %v", r, err)
	}
	if _, err := narrow.KV.Put(t.Context(), put("/hush/name", "hush-value")); err == nil {
		t.Error("a caller without rights writes")
	}
	s.do(t, "PUT", "/v1/kv/hush/name", "hush-value")
	s.stop()
	text := lines.String()
	for _, want := range []string{"method=\"raw put\" caller=\"uid ", "method=KV/Put caller=narrow", "code=denied"} {
		if !strings.Contains(text, want) {
			t.Errorf("the log does not say %s:\n%s", want, text)
		}
	}
	if strings.Contains(text, "hush-value") {
		t.Errorf("the log holds a value:\n%s", text)
	}
}
