package writer

import (
	"context"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/test/testkit"
)

// mixedFleet has one host of this release, and one of 0.10.0.
type mixedFleet struct {
	apiv1connect.UnimplementedFleetHandler
}

func (mixedFleet) Hosts(context.Context, *connect.Request[apiv1.HostsRequest]) (*connect.Response[apiv1.HostsResponse], error) {
	return connect.NewResponse(&apiv1.HostsResponse{Hosts: []*apiv1.Host{
		{Name: "web1", PeerId: "1", Report: &apiv1.HostReport{Revision: 2}},
		{Name: "web2", PeerId: "2", Report: &apiv1.HostReport{Revision: 1}},
	}}), nil
}

func TestMirrorOfV010ConfirmsNoForcedReload(t *testing.T) {
	_, handler := apiv1connect.NewFleetHandler(mixedFleet{})
	env := &cli.Env{Socket: testkit.Serve(t, handler)}
	const triggered = apiv1.Stage_STAGE_TRIGGERED
	for name, tc := range map[string]struct {
		wait              *apiv1.WaitRequest
		unmirrored, fails bool
	}{
		"all":              {wait: &apiv1.WaitRequest{Stage: triggered}, fails: true},
		"the old host":     {wait: &apiv1.WaitRequest{Stage: triggered, Hosts: []string{"2"}}, fails: true},
		"two hosts":        {wait: &apiv1.WaitRequest{Stage: triggered, Agents: 2}, fails: true},
		"one host":         {wait: &apiv1.WaitRequest{Stage: triggered, Agents: 1}},
		"the new host":     {wait: &apiv1.WaitRequest{Stage: triggered, Hosts: []string{"1"}}},
		"only the files":   {wait: &apiv1.WaitRequest{Stage: apiv1.Stage_STAGE_MIRRORED}},
		"it has no mirror": {wait: &apiv1.WaitRequest{Stage: triggered}, unmirrored: true},
	} {
		w := &Writer{env: env, agent: env.Agent(), wait: tc.wait}
		hosts := []*apiv1.HostProgress{{Name: "web1", PeerId: "1"}, {Name: "web2", PeerId: "2", Unmirrored: tc.unmirrored}}
		w.result.add(&apiv1.WaitResponse{Stored: []string{"web1", "web2"}, Hosts: hosts}, tc.wait.GetHosts(), true)
		err := w.CheckReload(t.Context())
		blamesWeb2 := api.CodeOf(err) == api.CodeReplicas && strings.HasSuffix(api.ErrorOf(err).Message, ": web2")
		if (tc.fails && !blamesWeb2) || (!tc.fails && err != nil) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
