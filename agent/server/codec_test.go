package server

import (
	"net/http"
	"strings"
	"testing"
)

// TestBadBodyIsNotRepeated: what a caller sent may be a secret, and its program may log the answer.
func TestBadBodyIsNotRepeated(t *testing.T) {
	s := startServer(t)
	for body, want := range map[string]string{
		`{"path":"/a","value":"s3cret, not base64"}`: "invalid value for bytes field value",
		`{"path":"/a","value":s3cret}`:               "(line 1:",
		`{"path":"/a","value":"s3cret`:               "not the JSON",
		`{"path":"/a","mode":"s3cret"}`:              "field mode",
		`{"path":"/a","vlaue":"s3cret"}`:             `unknown field "vlaue"`,
		`s3cret`:                                     "not the JSON",
	} {
		r, answer := s.do(t, "POST", "/syncagent.v1.KV/Put", body, "Content-Type", "application/json")
		if r.StatusCode != 400 || strings.Contains(answer, "s3cret") || !strings.Contains(strings.ReplaceAll(answer, `\"`, `"`), want) {
			t.Errorf("%s: %d %s", body, r.StatusCode, answer)
		}
	}
}

func TestStreamAsPlainJSONIsExplained(t *testing.T) {
	s := startServer(t)
	for call, want := range map[string]int{"List": http.StatusUnsupportedMediaType, "Upload": http.StatusUnsupportedMediaType, "Count": http.StatusOK} {
		response, body := s.do(t, http.MethodPost, "/syncagent.v1.KV/"+call, "{}", "Content-Type", "application/json")
		if response.StatusCode != want || strings.Contains(body, "/v1") != (want != http.StatusOK) {
			t.Errorf("%s: %s, %s", call, response.Status, body)
		}
	}
}
