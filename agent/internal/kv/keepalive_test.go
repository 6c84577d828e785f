package kv_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/internal/kv"
	"syncagent/crdtstore/record"
	"syncagent/internal/bubble"
)

func TestIdleWatchSendsEmptyMessagesOnRequest(t *testing.T) {
	const prefix = "\x00\x00\x00\x00" // of a short message, up to the last byte of its length
	for header, want := range map[string]int{"": 0, "true": 3} {
		bubble.Test(t, func(t *testing.T) {
			s, _, ctx := newService(t, record.NetworkID{})
			ctx, cancel := context.WithTimeout(ctx, 7*kv.SignOfLife/2)
			defer cancel()
			r := httptest.NewRequestWithContext(ctx, http.MethodPost, apiv1connect.KVWatchProcedure, strings.NewReader(prefix+"\x12"+`{"prefixes":["/"]}`))
			r.Header.Set("Content-Type", "application/grpc+json")
			r.Header.Set(api.KeepAliveHeader, header)
			answer := httptest.NewRecorder()
			connect.NewServerStreamHandler(apiv1connect.KVWatchProcedure, s.Watch).ServeHTTP(answer, r)
			if body := answer.Body.String(); !strings.Contains(body, "SYNCED") || strings.Count(body, prefix+"\x02{}") != want {
				t.Errorf("header %q: want the state and %d empty messages, not %q", header, want, body)
			}
		})
	}
}
