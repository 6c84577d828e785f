package valuecmd

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
)

// oneDeleted is an agent on which /d/a was deleted.
type oneDeleted struct {
	apiv1connect.UnimplementedKVHandler
	older     bool // it does not know before_delete
	histories atomic.Int64
}

func (a *oneDeleted) List(_ context.Context, r *connect.Request[apiv1.ListRequest], stream *connect.ServerStream[apiv1.ListResponse]) error {
	if a.older && r.Msg.GetBeforeDelete() {
		return clitest.Error(connect.CodeInvalidArgument, "bad_request", api.UnknownField)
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
		code := run(t.Context(), []string{"--socket", clitest.Serve(t, handler), "restore", "/d", "--deleted", "-n"}, strings.NewReader(""), &stdout, &stderr)
		if code != cli.ExitOK || stdout.String() != "restore /d/a\n" || agent.histories.Load() != histories {
			t.Errorf("older %t: exit code %d after %d requests for history: %s%s", older, code, agent.histories.Load(), &stdout, &stderr)
		}
	}
}

// oneRenewed is an agent on which /d/backend is being renewed. It takes no writes.
type oneRenewed struct {
	apiv1connect.UnimplementedKVHandler
}

func (oneRenewed) List(_ context.Context, _ *connect.Request[apiv1.ListRequest], stream *connect.ServerStream[apiv1.ListResponse]) error {
	return stream.Send(&apiv1.ListResponse{Entries: []*apiv1.Entry{{Path: "/d/backend", Deleted: true, Renewed: timestamppb.Now()}}})
}

func TestRestoreLeavesARenewedValueWithoutAQuestion(t *testing.T) {
	_, handler := apiv1connect.NewKVHandler(oneRenewed{})
	var out strings.Builder
	code := run(t.Context(), []string{"--socket", clitest.Serve(t, handler), "restore", "/d", "--at", "10m"}, strings.NewReader(""), &out, &out)
	if code != cli.ExitOK || !strings.Contains(out.String(), "/d/backend stays") {
		t.Errorf("exit code %d: %s", code, &out)
	}
}
