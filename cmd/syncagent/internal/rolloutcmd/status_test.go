package rolloutcmd

import (
	"context"
	"net/http"
	"slices"
	"testing"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
	"syncagent/internal/test/testkit"
)

// statusOnly is what an agent answers a caller that may not see the policy.
type statusOnly struct {
	apiv1connect.UnimplementedAgentHandler
	apiv1connect.UnimplementedPolicyHandler
}

func (statusOnly) Status(context.Context, *connect.Request[apiv1.StatusRequest]) (*connect.Response[apiv1.StatusResponse], error) {
	return connect.NewResponse(&apiv1.StatusResponse{PeerId: "id1", Name: "web1", Peers: []*apiv1.Peer{{PeerId: "id2", Alias: "web2", Name: "other"}}}), nil
}

func (statusOnly) Show(context.Context, *connect.Request[apiv1.ShowRequest]) (*connect.Response[apiv1.ShowResponse], error) {
	return nil, clitest.Error(connect.CodePermissionDenied, "denied", "the policy is not for this caller")
}

func TestHostsOfARolloutHaveNamesWithoutThePolicy(t *testing.T) {
	mux := http.NewServeMux()
	mux.Handle(apiv1connect.NewAgentHandler(statusOnly{}))
	mux.Handle(apiv1connect.NewPolicyHandler(statusOnly{}))
	env := &cli.Env{Socket: testkit.Serve(t, mux)}
	if names := hostNames(t.Context(), env, []string{"id2", "id3", "id1"}); !slices.Equal(names, []string{"web2", "id3", "web1"}) {
		t.Error(names)
	}
}
