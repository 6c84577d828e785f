package valuecmd

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
)

// oneDeleted is an agent on which /d/a was deleted.
type oneDeleted struct {
	apiv1connect.UnimplementedKVHandler
	histories atomic.Int64
}

func (a *oneDeleted) List(_ context.Context, r *connect.Request[apiv1.ListRequest], stream *connect.ServerStream[apiv1.ListResponse]) error {
	e := &apiv1.Entry{Path: "/d/a", Version: record.Version{HLC: 1}.String(), Deleted: r.Msg.GetDeleted()}
	return stream.Send(&apiv1.ListResponse{Entries: []*apiv1.Entry{e}})
}

func (a *oneDeleted) History(context.Context, *connect.Request[apiv1.HistoryRequest]) (*connect.Response[apiv1.HistoryResponse], error) {
	a.histories.Add(1)
	return connect.NewResponse(&apiv1.HistoryResponse{Entries: []*apiv1.Entry{{Path: "/d/a", Deleted: true}, {Path: "/d/a"}}}), nil
}

func (*oneDeleted) Clock(context.Context, *connect.Request[apiv1.ClockRequest]) (*connect.Response[apiv1.ClockResponse], error) {
	return connect.NewResponse(&apiv1.ClockResponse{}), nil
}

func TestRestoreDeletedTakesOneList(t *testing.T) {
	agent := &oneDeleted{}
	_, handler := apiv1connect.NewKVHandler(agent)
	var stdout, stderr strings.Builder
	code := run(t.Context(), []string{"--socket", testkit.Serve(t, handler), "restore", "/d", "--deleted", "-n"}, strings.NewReader(""), &stdout, &stderr)
	if code != cli.ExitOK || stdout.String() != "restore /d/a\n" || agent.histories.Load() != 0 {
		t.Errorf("exit code %d after %d requests for history: %s%s", code, agent.histories.Load(), &stdout, &stderr)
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
	code := run(t.Context(), []string{"--socket", testkit.Serve(t, handler), "restore", "/d", "--at", "10m"}, strings.NewReader(""), &out, &out)
	if code != cli.ExitOK || !strings.Contains(out.String(), "/d/backend stays") {
		t.Errorf("exit code %d: %s", code, &out)
	}
}

func TestWritesOfOneCommandAreOneDelete(t *testing.T) {
	write := func(author string, after time.Duration, batch, complete bool) *deletion {
		hlc := record.HLCFromMilli(1e12 + after.Milliseconds()).For(complete)
		return &deletion{first: &apiv1.Entry{Author: author}, hlc: hlc, batch: batch, undone: 1}
	}
	const s = time.Second
	for name, c := range map[string]struct {
		writes []*deletion
		want   int
	}{
		"a long rm -r":               {[]*deletion{write("a", 2*s, false, true), write("a", 0, true, false), write("a", s, true, false)}, 1},
		"two single paths":           {[]*deletion{write("a", 0, false, false), write("a", s, false, false)}, 2},
		"two short rm -r":            {[]*deletion{write("a", 0, true, true), write("a", s, true, true)}, 2},
		"another author meanwhile":   {[]*deletion{write("a", 0, true, false), write("b", s, true, true), write("a", 2*s, true, true)}, 2},
		"after an interrupted rm -r": {[]*deletion{write("a", 0, true, false), write("a", time.Hour, true, true)}, 2},
		"one that is not undone":     {[]*deletion{{first: &apiv1.Entry{Author: "a"}}, write("a", s, true, true)}, 1},
	} {
		if got := len(commandsOf(c.writes)); got != c.want {
			t.Errorf("%s: %d deletes, want %d", name, got, c.want)
		}
	}
}
