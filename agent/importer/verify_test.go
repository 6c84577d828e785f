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
type caughtUp struct{ Waiter }

func (caughtUp) IsOwn(string) bool                                { return false }
func (caughtUp) CatchUpTime() time.Duration                       { return time.Minute }
func (caughtUp) CatchUpWithAwaited(context.Context, string) error { return nil }

func TestVerifyJudgesAnEarlierValueThatIsOnItsWay(t *testing.T) {
	for name, inInput := range map[string]bool{"in the input": true, "to be deleted": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, handler := apiv1connect.NewKVHandler(&receivingAgent{})
			server := httptest.NewServer(handler)
			defer server.Close()
			agent := &client.Client{KV: apiv1connect.NewKVClient(server.Client(), server.URL)}
			i, err := New(Session{Agent: agent, Timeout: time.Minute, Writer: &collector{}, Waiter: caughtUp{}}, "/app", Options{Delete: !inInput}, "dir")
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
