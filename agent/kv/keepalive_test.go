package kv_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/kv"
	"syncagent/internal/record"
)

const envelope = "\x00\x00\x00\x00" // of a short message, up to the last byte of its length

// watchAll serves a watch by gRPC until ctx ends.
func watchAll(ctx context.Context, s *kv.Service, keepAlive string, answer http.ResponseWriter) {
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, apiv1connect.KVWatchProcedure, strings.NewReader(envelope+"\x12"+`{"prefixes":["/"]}`))
	r.Header.Set("Content-Type", "application/grpc+json")
	r.Header.Set(api.KeepAliveHeader, keepAlive)
	connect.NewServerStreamHandler(apiv1connect.KVWatchProcedure, s.Watch).ServeHTTP(answer, r)
}

func TestIdleWatchSendsEmptyMessagesOnRequest(t *testing.T) {
	for header, want := range map[string]int{"": 0, "true": 3} {
		synctest.Test(t, func(t *testing.T) {
			s, _, ctx := newService(t, record.NetworkID{})
			ctx, cancel := context.WithTimeout(ctx, 7*kv.SignOfLife/2)
			defer cancel()
			answer := httptest.NewRecorder()
			watchAll(ctx, s, header, answer)
			if body := answer.Body.String(); !strings.Contains(body, "SYNCED") || strings.Count(body, envelope+"\x02{}") != want {
				t.Errorf("header %q: want the state and %d empty messages, not %q", header, want, body)
			}
		})
	}
}

// flushTimes records when the messages of an answer leave.
type flushTimes struct {
	http.ResponseWriter
	times []time.Time
}

func (f *flushTimes) Flush() { f.times = append(f.times, time.Now()) }

// With a timer for each watch, waking up would be half of what idle readers cost.
func TestIdleWatchesShareTheirWakeUps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, ctx := newService(t, record.NetworkID{})
		beat := time.Now() // a bubble begins at midnight
		ctx, cancel := context.WithTimeout(ctx, 50*time.Second)
		defer cancel()
		time.Sleep(4 * time.Second)
		answer := &flushTimes{ResponseWriter: httptest.NewRecorder()}
		watchAll(ctx, s, "true", answer)
		var seconds []float64
		for _, at := range answer.times {
			seconds = append(seconds, at.Sub(beat).Seconds())
		}
		got, want := slices.Compact(seconds), []float64{4, 19, 30, 45, 50} // the state, a full period, two beats, the end
		if !slices.Equal(got, want) {
			t.Errorf("sent at the seconds %v, want %v", got, want)
		}
	})
}
