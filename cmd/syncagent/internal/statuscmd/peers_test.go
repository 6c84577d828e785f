package statuscmd

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/test/testkit"
)

// pausable is an agent that notes which calls came.
type pausable struct {
	apiv1connect.UnimplementedAgentHandler
	calls []string
}

func (p *pausable) PausePeers(context.Context, *connect.Request[apiv1.PausePeersRequest]) (*connect.Response[apiv1.PausePeersResponse], error) {
	p.calls = append(p.calls, "pause")
	return connect.NewResponse(&apiv1.PausePeersResponse{}), nil
}

func (p *pausable) ResumePeers(context.Context, *connect.Request[apiv1.ResumePeersRequest]) (*connect.Response[apiv1.ResumePeersResponse], error) {
	p.calls = append(p.calls, "resume")
	return connect.NewResponse(&apiv1.ResumePeersResponse{}), nil
}

// A pause says how to end it, and resume ends it.
func TestPauseAndResumePeers(t *testing.T) {
	agent := &pausable{}
	mux := http.NewServeMux()
	mux.Handle(apiv1connect.NewAgentHandler(agent))
	var stderr bytes.Buffer
	env := &cli.Env{Socket: testkit.Serve(t, mux), Stderr: &stderr}
	defer env.Agent().Close()
	if err := runPeersPause(t.Context(), env, nil); err != nil || !strings.Contains(stderr.String(), "`syncagent peers resume`") {
		t.Errorf("pause: %v, %q", err, stderr.String())
	}
	if err := runPeersResume(t.Context(), env, nil); err != nil || !slices.Equal(agent.calls, []string{"pause", "resume"}) {
		t.Errorf("resume: %v, calls %q", err, agent.calls)
	}
}

// withPeer is an agent that knows one other host.
type withPeer struct {
	apiv1connect.UnimplementedAgentHandler
	peer *apiv1.Peer
}

func (a withPeer) Peers(context.Context, *connect.Request[apiv1.PeersRequest]) (*connect.Response[apiv1.PeersResponse], error) {
	return connect.NewResponse(&apiv1.PeersResponse{Peers: []*apiv1.Peer{a.peer}}), nil
}

func TestPeersExplainsAHostThatIsAway(t *testing.T) {
	for peer, want := range map[*apiv1.Peer]bool{{}: true, {Connected: true}: false, {Error: "connection refused"}: true} {
		_, handler := apiv1connect.NewAgentHandler(withPeer{peer: peer})
		var stderr bytes.Buffer
		env := cli.NewEnv(t.Context(), nil, io.Discard, &stderr)
		env.Socket = testkit.Serve(t, handler)
		err := listConnections(t.Context(), env, false)
		env.Agent().Close()
		if err != nil || strings.Contains(stderr.String(), "`syncagent hosts`") != want {
			t.Errorf("%v: %v, %q", peer, err, stderr.String())
		}
	}
}

// shops is an agent that reaches one shop through its hub, and not the other.
type shops struct {
	apiv1connect.UnimplementedFleetHandler
}

func (shops) Hosts(context.Context, *connect.Request[apiv1.HostsRequest]) (*connect.Response[apiv1.HostsResponse], error) {
	return connect.NewResponse(&apiv1.HostsResponse{Hosts: []*apiv1.Host{
		{PeerId: "open", State: apiv1.HostState_HOST_STATE_OK}, {PeerId: "closed", State: apiv1.HostState_HOST_STATE_AWAY},
	}}), nil
}

func TestPeerBehindARelayHasNoProblem(t *testing.T) {
	_, handler := apiv1connect.NewFleetHandler(shops{})
	env := &cli.Env{Socket: testkit.Serve(t, handler)}
	defer env.Agent().Close()
	open, closed := &apiv1.Peer{PeerId: "open", Error: "timeout"}, &apiv1.Peer{PeerId: "closed", Error: "timeout"}
	markRelayed(t.Context(), env, []*apiv1.Peer{{PeerId: "hub", Connected: true}, open, closed})
	for want, row := range map[string][]string{
		"relayed, none: it is reached through a relay": peerRow(open, true),
		"away, none: it is reached through a relay":    peerRow(open, false),
		"away, timeout; no relay reaches it either":    peerRow(closed, true),
	} {
		if got := row[3] + ", " + row[9]; got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
