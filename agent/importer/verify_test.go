package importer

import (
	"context"
	"crypto/sha256"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/client"
)

// receivingAgent knows of a write to /app/large, whose value arrives after some lists.
type receivingAgent struct {
	apiv1connect.UnimplementedKVHandler
	lists atomic.Int32
}

func (a *receivingAgent) List(_ context.Context, _ *connect.Request[apiv1.ListRequest], out *connect.ServerStream[apiv1.ListResponse]) error {
	if a.lists.Add(1) <= 4 {
		return out.Send(&apiv1.ListResponse{Gaps: &apiv1.Gaps{NotArrived: 1}})
	}
	return out.Send(&apiv1.ListResponse{Gaps: &apiv1.Gaps{}, Entries: []*apiv1.Entry{{Path: "/app/large", Hlc: "1"}}})
}

// caughtUp is the Waiter of a command that has written nothing, on a host that has heard of all writes.
type caughtUp struct {
	Waiter
	patience time.Duration
}

func (caughtUp) IsOwn(string) bool                                { return false }
func (c caughtUp) CatchUpTime() time.Duration                     { return c.patience }
func (caughtUp) CatchUpWithAwaited(context.Context, string) error { return nil }

func TestVerifyJudgesAnEarlierValueThatIsOnItsWay(t *testing.T) {
	for name, c := range map[string]struct {
		inInput  bool
		patience time.Duration
	}{
		"in the input": {true, time.Minute}, "to be deleted": {false, time.Minute},
		"in the input, and too late": {true, 0}, "to be deleted, and too late": {false, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, handler := apiv1connect.NewKVHandler(&receivingAgent{})
			server := httptest.NewServer(handler)
			defer server.Close()
			agent := &client.Client{KV: apiv1connect.NewKVClient(server.Client(), server.URL)}
			i, err := New(Session{Agent: agent, Timeout: time.Minute, Writer: &collector{}, Waiter: caughtUp{patience: c.patience}}, "/app", Options{Delete: !c.inInput}, "dir")
			if err != nil {
				t.Fatal(err)
			}
			defer i.Close()
			i.intent.end = "2"
			if c.inInput {
				i.intend(&apiv1.PutRequest{Path: "/app/large"}, sha256.Sum256([]byte("ours")))
			}
			if err := i.Verify(t.Context()); api.CodeOf(err) != api.CodeReplicas {
				t.Errorf("got %v, want an error for the earlier write", err)
			}
		})
	}
}
