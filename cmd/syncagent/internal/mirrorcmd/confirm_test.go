package mirrorcmd

import (
	"context"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
)

// earlierAgent knows only the first two fields of a confirmation.
type earlierAgent struct {
	apiv1connect.UnimplementedAgentHandler
}

func (earlierAgent) ConfirmMirror(_ context.Context, r *connect.Request[apiv1.ConfirmMirrorRequest]) (*connect.Response[apiv1.ConfirmMirrorResponse], error) {
	if !proto.Equal(r.Msg, &apiv1.ConfirmMirrorRequest{Name: "site", AllHosts: true}) {
		return nil, clitest.Error(connect.CodeInvalidArgument, "bad_request", api.UnknownField)
	}
	return connect.NewResponse(&apiv1.ConfirmMirrorResponse{Removals: 25, AllHosts: 25}), nil
}

func TestConfirmWithAnEarlierAgent(t *testing.T) {
	_, handler := apiv1connect.NewAgentHandler(earlierAgent{})
	program := cli.Program{AddCommands: func(env *cli.Env, root *cobra.Command) { root.AddCommand(Confirm(env)) }}
	args := []string{"--socket", clitest.Serve(t, handler), "confirm", "site", "--all-hosts"}
	var out strings.Builder
	code := program.Run(t.Context(), args, strings.NewReader(""), &out, &out)
	if code != cli.ExitOK || out.String() != "syncagent: removing 25 files here; confirmed for all hosts: 25 paths\n" {
		t.Errorf("exit code %d: %s", code, &out)
	}
}

func TestConfirmAsksAgainIfMoreIsHeldAfterTheAnswer(t *testing.T) {
	removals := int64(25)
	var shown, granted []int64
	send := func(r *apiv1.ConfirmMirrorRequest) (*apiv1.ConfirmMirrorResponse, error) {
		if r.GetYes() {
			granted = append(granted, removals)
		}
		holds := []*apiv1.MirrorHold{{Kind: apiv1.MirrorHold_KIND_REMOVALS, Count: removals}, {Kind: apiv1.MirrorHold_KIND_REFUSED}}
		return &apiv1.ConfirmMirrorResponse{Holds: holds, NeedsYes: !r.GetYes()}, nil
	}
	_, err := confirmOptions{}.grant(send, func(holds []*apiv1.MirrorHold) error {
		shown = append(shown, holds[0].GetCount())
		removals = 500
		return nil
	})
	if err != nil || !slices.Equal(shown, []int64{25, 500}) || !slices.Equal(granted, []int64{500}) {
		t.Errorf("shown %d, granted %d: %v", shown, granted, err)
	}
}
