package mirrorcmd

import (
	"bytes"
	"context"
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

// resettable is an agent with a halted mirror. It notes which resets were dry runs.
type resettable struct {
	apiv1connect.UnimplementedMirrorsHandler
	dryRuns []bool
}

func (r *resettable) ResetMirror(_ context.Context, q *connect.Request[apiv1.ResetMirrorRequest]) (*connect.Response[apiv1.ResetMirrorResponse], error) {
	r.dryRuns = append(r.dryRuns, q.Msg.GetDryRun())
	return connect.NewResponse(&apiv1.ResetMirrorResponse{Dir: "/d", Prefix: "/m", Writes: 1, Puts: 2}), nil
}

// A reset first says what it affects; a dry run does only that.
func TestResetMirror(t *testing.T) {
	for dryRun, want := range map[bool][]bool{true: {true}, false: {true, false}} {
		agent := &resettable{}
		mux := http.NewServeMux()
		mux.Handle(apiv1connect.NewMirrorsHandler(agent))
		var stderr bytes.Buffer
		env := &cli.Env{Socket: testkit.Serve(t, mux), Stderr: &stderr}
		err := runReset(t.Context(), env, []string{"m"}, resetOptions{dryRun: dryRun})
		env.Agent().Close()
		if err != nil || !slices.Equal(agent.dryRuns, want) || !strings.Contains(stderr.String(), "1 file is written in /d, 2 files are put below /m") {
			t.Errorf("dry run %t: %v, dry runs %v, %q", dryRun, err, agent.dryRuns, stderr.String())
		}
	}
}
