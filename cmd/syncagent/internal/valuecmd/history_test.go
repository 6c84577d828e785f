package valuecmd

import (
	"context"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
)

// twoPages is an agent that needs two answers for the history of a path.
type twoPages struct {
	apiv1connect.UnimplementedKVHandler
	fails bool // the second answer is an error
}

func (a twoPages) History(_ context.Context, r *connect.Request[apiv1.HistoryRequest]) (*connect.Response[apiv1.HistoryResponse], error) {
	switch {
	case r.Msg.GetBefore() != "2":
		return connect.NewResponse(&apiv1.HistoryResponse{Entries: []*apiv1.Entry{{Version: "3"}, {Version: "2"}}, More: true}), nil
	case a.fails:
		return nil, clitest.Error(connect.CodeInvalidArgument, string(api.CodeBadRequest), api.UnknownField)
	}
	return connect.NewResponse(&apiv1.HistoryResponse{Entries: []*apiv1.Entry{{Version: "1"}}}), nil
}

func TestLongHistoryIsWholeOrFails(t *testing.T) {
	for agent, want := range map[twoPages]struct{ code, lines int }{{}: {cli.ExitOK, 3}, {fails: true}: {cli.ExitUsage, 0}} {
		var stdout strings.Builder
		code := run(t.Context(), []string{"--socket", clitest.ServeKV(t, agent), "history", "/a", "-o", "json"}, strings.NewReader(""), &stdout, t.Output())
		if code != want.code || strings.Count(stdout.String(), "\n") != want.lines {
			t.Errorf("%+v: exit code %d: %s", agent, code, &stdout)
		}
	}
}
