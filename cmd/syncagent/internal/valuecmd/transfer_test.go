package valuecmd

import (
	"context"
	"slices"
	"testing"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/clitest"
)

// narrowEarlier is an agent of an earlier release that may read only a part of /app. Its lists do not say what they lack.
type narrowEarlier struct{ *clitest.Agent }

func (a narrowEarlier) Get(ctx context.Context, r *connect.Request[apiv1.GetRequest]) (*connect.Response[apiv1.GetResponse], error) {
	if r.Msg.GetPath() == "/app" {
		return nil, clitest.Error(connect.CodePermissionDenied, string(api.CodeDenied), "read /app: denied by the policy")
	}
	return a.Agent.Get(ctx, r)
}

func TestMoveThroughANarrowEarlierAgent(t *testing.T) {
	for _, c := range []struct {
		from, after string
		code        api.Code
	}{{"/app", "/app/public/x", api.CodeDenied}, {"/app/public", "/new/x", ""}} {
		agent := narrowEarlier{clitest.NewAgent()}
		agent.Set(&apiv1.Entry{Path: "/app/public/x", Value: []byte("1")})
		err := runCopy(t.Context(), cliOf(t, agent), []string{c.from, "/new"}, copyOptions{move: true, recursive: true})
		if api.CodeOf(err) != c.code || !slices.Equal(agent.Paths(), []string{c.after}) {
			t.Errorf("mv -r %s: %v; the store has %q", c.from, err, agent.Paths())
		}
	}
}
