package main

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
)

func TestParseMoment(t *testing.T) {
	now := time.Date(2026, 12, 18, 10, 30, 0, 0, time.Local)
	for text, want := range map[string]time.Time{
		"10m": now.Add(-10 * time.Minute), "2d ago": now.Add(-48 * time.Hour),
		"09:15": time.Date(2026, 12, 18, 9, 15, 0, 0, time.Local), "2026-12-17": time.Date(2026, 12, 17, 0, 0, 0, 0, time.Local),
		"2026-12-17T08:00:00Z": time.Date(2026, 12, 17, 8, 0, 0, 0, time.UTC),
		"11:00":                {}, "yesterday": {}, "10": {}, "-5m": {}, "": {}, // errors
	} {
		if got, err := parseMoment("--at", text, now); !got.Equal(want) && err == nil || (err != nil) != want.IsZero() {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}

// oneDeleted is an agent on which /d/a was deleted.
type oneDeleted struct {
	apiv1connect.UnimplementedKVHandler
	older     bool // it does not know before_delete
	histories atomic.Int64
}

func (a *oneDeleted) List(_ context.Context, r *connect.Request[apiv1.ListRequest], stream *connect.ServerStream[apiv1.ListResponse]) error {
	if a.older && r.Msg.GetBeforeDelete() {
		return apiError(connect.CodeInvalidArgument, "bad_request", api.UnknownField)
	}
	return stream.Send(&apiv1.ListResponse{Entries: []*apiv1.Entry{{Path: "/d/a", Deleted: r.Msg.GetDeleted()}}})
}

func (a *oneDeleted) History(context.Context, *connect.Request[apiv1.HistoryRequest]) (*connect.Response[apiv1.HistoryResponse], error) {
	a.histories.Add(1)
	return connect.NewResponse(&apiv1.HistoryResponse{Entries: []*apiv1.Entry{{Path: "/d/a", Deleted: true}, {Path: "/d/a"}}}), nil
}

// Only an older agent is asked for the history of each path.
func TestRestoreDeletedTakesOneList(t *testing.T) {
	for older, histories := range map[bool]int64{false: 0, true: 1} {
		agent := &oneDeleted{older: older}
		_, handler := apiv1connect.NewKVHandler(agent)
		var stdout, stderr strings.Builder
		code := run(t.Context(), []string{"--socket", serveAt(t, handler), "restore", "/d", "--deleted", "-n"}, strings.NewReader(""), &stdout, &stderr)
		if code != exitOK || stdout.String() != "restore /d/a\n" || agent.histories.Load() != histories {
			t.Errorf("older %t: exit code %d after %d requests for history: %s%s", older, code, agent.histories.Load(), &stdout, &stderr)
		}
	}
}
