package server

import (
	"bytes"
	"log/slog"
	"regexp"
	"strings"
	"testing"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/agent/server/access"
	"syncagent/internal/record"
)

func TestAccessLogNamesPathsOnlyOnRequest(t *testing.T) {
	for _, on := range []bool{false, true} {
		var lines bytes.Buffer
		s := startServer(t, func(s *Server) { s.log = slog.New(slog.NewTextHandler(&lines, nil)) })
		s.Use(Settings{Requests: 10, Watches: 10, LogRequests: !on, LogPaths: on})
		narrow := s.clientOf(t, &access.Caller{Name: "narrow", Rights: fake.OnlyBelow{}})
		s.do(t, "PUT", "/v1/kv/named/raw", "hush")
		s.do(t, "GET", "/v1/list/named/list?values=true", "")
		// The log is the subject here, not the answers.
		_, _ = narrow.KV.Put(t.Context(), put("/named/put", "hush"))
		_, _ = narrow.KV.Put(t.Context(), put("hush", "/swapped"))
		_, _ = narrow.KV.Batch(t.Context(), connect.NewRequest(&apiv1.BatchRequest{Ops: []*apiv1.Op{
			{Op: &apiv1.Op_Put{Put: put("/named/a", "hush").Msg}}, {Op: &apiv1.Op_Delete{Delete: &apiv1.DeleteRequest{Path: "/named/b"}}},
		}}))
		entry := record.Entry{Kind: record.KindPut, Path: "/named/signed", Value: []byte("hush")}
		_, _ = narrow.KV.Relay(t.Context(), connect.NewRequest(&apiv1.RelayRequest{Entries: [][]byte{entry.Encode()}}))
		_, _, _ = narrow.Download(t.Context(), "/named/stream", "")
		s.stop()

		text := lines.String()
		for _, want := range []string{
			`"raw put" .*\[/named/raw\]`, `"raw get" .*\[/named/list\]`, `KV/Put caller=narrow .*\[/named/put\] code=denied`,
			`KV/Batch .*\[/named/a /named/b\]`, `KV/Relay .*\[/named/signed\]`, `KV/Download .*\[/named/stream\]`,
		} {
			if regexp.MustCompile(want).MatchString(text) != on {
				t.Errorf("paths: %v, and the log differs at %s:\n%s", on, want, text)
			}
		}
		if strings.Contains(text, "hush") || strings.Contains(text, "/named") != on {
			t.Errorf("paths: %v, and the log says too much:\n%s", on, text)
		}
	}
}
