package writer

import (
	"context"
	"crypto/sha256"
	"io"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
)

// receivingAgent knows of a write to /app/large, whose value arrives after some lists.
type receivingAgent struct {
	apiv1connect.UnimplementedKVHandler
	lists atomic.Int32
}

func (*receivingAgent) Wait(context.Context, *connect.Request[apiv1.WaitRequest]) (*connect.Response[apiv1.WaitResponse], error) {
	return connect.NewResponse(&apiv1.WaitResponse{Done: true}), nil
}

func (a *receivingAgent) List(_ context.Context, _ *connect.Request[apiv1.ListRequest], out *connect.ServerStream[apiv1.ListResponse]) error {
	if a.lists.Add(1) <= 4 {
		return out.Send(&apiv1.ListResponse{Gaps: &apiv1.Gaps{NotArrived: 1}})
	}
	return out.Send(&apiv1.ListResponse{Gaps: &apiv1.Gaps{}, Entries: []*apiv1.Entry{{Path: "/app/large", Hlc: "1"}}})
}

func TestVerifyJudgesAnEarlierValueThatIsOnItsWay(t *testing.T) {
	for name, inInput := range map[string]bool{"in the input": true, "to be deleted": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := cli.NewEnv(t.Context(), nil, io.Discard, t.Output())
			env.Socket = clitest.ServeKV(t, &receivingAgent{})
			w := &Writer{env: env, agent: env.Agent(), wait: &apiv1.WaitRequest{}}
			i, err := NewImporter(w, "/app", ImportOptions{Delete: !inInput}, "dir")
			if err != nil {
				t.Fatal(err)
			}
			defer i.Close()
			i.intent.end = "2"
			if inInput {
				i.intend(&apiv1.PutRequest{Path: "/app/large"}, sha256.Sum256([]byte("ours")))
			}
			if err := i.Verify(t.Context()); api.CodeOf(err) != api.CodeReplicas {
				t.Errorf("got %v, want an error for the earlier write", err)
			}
		})
	}
}
