package server

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"syncagent/crdtstore"
	"syncagent/internal/record"
)

func TestRawKV(t *testing.T) {
	s := startServer(t)
	r, _ := s.do(t, "PUT", "/v1/kv/a/b%20c/%C3%A9", "value\x00", "X-Syncagent-Mode", "0600", "X-Syncagent-TTL", "1h")
	if r.StatusCode != 204 {
		t.Fatal(r.Status)
	}
	etag := r.Header.Get("ETag")
	r, body := s.do(t, "GET", "/v1/kv/a/b%20c/%C3%A9", "")
	if r.StatusCode != 200 || body != "value\x00" || r.Header.Get("ETag") != etag || r.Header.Get("X-Syncagent-Mode") != "0600" ||
		r.Header.Get("X-Syncagent-Alias") != "web1" || r.Header.Get("X-Syncagent-Expires") == "" || r.Header.Get("Content-Length") != "6" {
		t.Errorf("%v %q", r, body)
	}
	r, body = s.do(t, "HEAD", "/v1/kv/a/b%20c/%C3%A9", "")
	if r.StatusCode != 200 || body != "" || r.ContentLength != 6 || r.Header.Get("ETag") != etag {
		t.Errorf("HEAD: %v", r)
	}
	if r, _ := s.do(t, "PUT", "/v1/kv/a/b%20c/%C3%A9", "2", "If-None-Match", "*"); r.StatusCode != 412 {
		t.Errorf("If-None-Match: %v", r.Status)
	}
	if r, _ := s.do(t, "PUT", "/v1/kv/a/b%20c/%C3%A9", "2", "If-Match", etag); r.StatusCode != 204 {
		t.Errorf("If-Match: %v", r.Status)
	}
	if r, _ := s.do(t, "PUT", "/v1/kv/a/b%20c/%C3%A9", "2", "If-Match", etag); r.StatusCode != 412 {
		t.Errorf("outdated If-Match: %v", r.Status)
	}
	if r, _ := s.do(t, "DELETE", "/v1/kv/a/b%20c/%C3%A9", ""); r.StatusCode != 204 {
		t.Errorf("DELETE: %v", r.Status)
	}
	r, body = s.do(t, "GET", "/v1/kv/a/b%20c/%C3%A9", "")
	var answer struct {
		Error struct{ Code, Message, Hint string }
	}
	if err := json.Unmarshal([]byte(body), &answer); err != nil || r.StatusCode != 404 || answer.Error.Code != "not_found" || answer.Error.Message == "" {
		t.Errorf("%v %s %v", r.Status, body, err)
	}
	exact := strings.Repeat("x", record.MaxInlineValue)
	if r, _ := s.do(t, "PUT", "/v1/kv/big", exact); r.StatusCode != 204 {
		t.Errorf("largest value: %v", r.Status)
	}
	if r, _ := s.do(t, "PUT", "/v1/kv/big", exact+"x"); r.StatusCode != 413 {
		t.Errorf("one byte more: %v", r.Status)
	}
	if r, _ := s.do(t, "POST", "/v1/kv/big", ""); r.StatusCode != 400 || r.Header.Get("Allow") == "" {
		t.Errorf("POST: %v", r.Status)
	}
	if r, _ := s.do(t, "PUT", "/v1/kv/big?if-version=7", ""); r.StatusCode != 400 {
		t.Errorf("unknown parameter: %v", r.Status)
	}
}

// TestRawKVConditionsAndCodings holds that a part of a value or a packed one never takes the place of the value, and that a
// reader who has the version gets no bytes.
func TestRawKVConditionsAndCodings(t *testing.T) {
	s := startServer(t)
	r, _ := s.do(t, "PUT", "/v1/kv/x", "0123456789")
	etag := r.Header.Get("ETag")
	for _, tc := range []struct {
		method, header, value string
		status                int
		body                  string
	}{
		{"PUT", "Content-Range", "bytes 6-9/10", 400, ""},
		{"PUT", "Content-Encoding", "gzip", 415, ""},
		{"GET", "If-None-Match", etag, 304, ""},
		{"HEAD", "If-None-Match", "*", 304, ""},
		{"GET", "If-None-Match", `"other", W/` + etag, 304, ""},
		{"GET", "If-None-Match", `"other"`, 200, "0123456789"},
		{"GET", "If-Match", `"other"`, 412, ""},
		{"GET", "If-Match", etag, 200, "0123456789"},
		{"POST", "Accept", "*/*", 400, ""},
	} {
		r, body := s.do(t, tc.method, "/v1/kv/x", "", tc.header, tc.value)
		if r.StatusCode != tc.status || tc.status < 400 && body != tc.body || tc.status == 304 && r.Header.Get("ETag") != etag {
			t.Errorf("%s with %s: %s: %s %q", tc.method, tc.header, tc.value, r.Status, body)
		}
	}
	if r, body := s.do(t, "PUT", "/v1/kv/x", "new", "Content-Encoding", "identity"); r.StatusCode != 204 {
		t.Errorf("identity: %s %s", r.Status, body)
	}
}

// What a raw request line may look like, byte by byte. Nothing is cleaned, nothing redirects, and what is refused leaves
// nothing behind.
func TestRawPathsAreNotCleaned(t *testing.T) {
	s := startServer(t)
	s.fake.Items["/b"] = crdtstore.Item{Path: "/b", Version: record.Version{HLC: 1}}
	for target, want := range map[string]int{
		"/v1/kv/b":          204,
		"/v1/kv/%62":        204, // the same path, escaped
		"/v1/kv/a%2F..%2Fb": 400,
		"/v1/kv/a%2fb":      400,
		"/v1/kv/a/../b":     400,
		"/v1/kv/a/%2e%2e/b": 400,
		"/v1/kv/./b":        400,
		"/v1/kv//b":         400,
		"/v1/kv/b/":         400,
		"/v1/kv/":           400,
		"/v1/kv":            400,
		"/v1/kv/%00":        400,
		"/v1/kv/%ff":        400,
		"/v1/kv/%zz":        400,
		"/v1/kv/a\\..\\b":   204, // a backslash is a letter like any other
		"/v1/kv/..":         400,
		"/v1/kv/../kv/b":    400,
		"/x/../v1/kv/b":     405,
		"//v1/kv/b":         405,
		"/V1/kv/b":          405,
		"/v1/kvs/b":         405,
		"/v1/kv/.sys/x":     403,
		"/v1/kv/%2esys/x":   403,
		"/v1/kv/" + strings.Repeat("a/", 500) + "b": 400,
	} {
		conn, err := net.Dial("unix", s.socket)
		if err != nil {
			t.Fatal(err)
		}
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		fmt.Fprintf(conn, "PUT %s HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\nConnection: close\r\n\r\nv", target)
		line, err := bufio.NewReader(conn).ReadString('\n')
		if err != nil || !strings.HasPrefix(line, fmt.Sprintf("HTTP/1.1 %d ", want)) {
			t.Errorf("PUT %.40s: %q %v, want %d", target, line, err, want)
		}
		_ = conn.Close()
	}
	if len(s.fake.Items) != 2 {
		t.Errorf("the store has %d paths", len(s.fake.Items))
	}
}

func TestRawPutTakesTheExpiryOfAGet(t *testing.T) {
	s := startServer(t)
	at := s.service.Now().Add(time.Hour).UTC().Truncate(time.Second).Format(time.RFC3339)
	s.do(t, "PUT", "/v1/kv/grant", "v", "X-Syncagent-Expires", at)
	if r, _ := s.do(t, "GET", "/v1/kv/grant", ""); r.Header.Get("X-Syncagent-Expires") != at {
		t.Errorf("want the expiry %s: %v", at, r)
	}
	for _, headers := range [][]string{
		{"X-Syncagent-Expires", "tomorrow"},
		{"X-Syncagent-Expires", "2001-01-01T00:00:00Z"},
	} {
		if r, _ := s.do(t, "PUT", "/v1/kv/bad", "v", headers...); r.StatusCode != 400 {
			t.Errorf("%q: %v", headers, r.Status)
		}
	}
}

func TestRawPutPrefersItsTTLToTheExpiryOfAGet(t *testing.T) {
	s := startServer(t)
	soon := s.service.Now().Add(time.Hour)
	if r, _ := s.do(t, "PUT", "/v1/kv/grant", "v", "X-Syncagent-Expires", soon.Format(time.RFC3339), "X-Syncagent-TTL", "12h"); r.StatusCode != 204 {
		t.Fatal(r.Status)
	}
	r, _ := s.do(t, "GET", "/v1/kv/grant", "")
	expires, err := time.Parse(time.RFC3339, r.Header.Get("X-Syncagent-Expires"))
	if err != nil || !expires.After(soon.Add(time.Hour)) {
		t.Errorf("want an expiry in 12 hours: %v, %v", expires, err)
	}
}
