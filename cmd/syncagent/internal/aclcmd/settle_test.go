package aclcmd

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/cmd/syncagent/internal/clitest"
)

// olderAgent reports one lost value, and cannot list voided versions.
type olderAgent struct {
	apiv1connect.UnimplementedPolicyHandler
}

func (olderAgent) Preview(_ context.Context, r *connect.Request[apiv1.PreviewRequest], s *connect.ServerStream[apiv1.PreviewResponse]) error {
	if r.Msg.GetVoided() {
		return clitest.Error(connect.CodeInvalidArgument, string(api.CodeBadRequest), "%s", api.UnknownField)
	}
	return s.Send(&apiv1.PreviewResponse{Changes: []*apiv1.PathChange{{Lost: slot(1, 2).String()}}})
}

func TestOlderAgentFailsOnlyKeepAll(t *testing.T) {
	mux := http.NewServeMux()
	mux.Handle(apiv1connect.NewPolicyHandler(olderAgent{}))
	k := newKeeping(t, 0, 0)
	k.env.Socket = clitest.Serve(t, mux)
	k.change.now.Branch = "a"
	if _, err := settle(t.Context(), &k.env, &k.change, lossOptions{keepAll: true}, previewOptions{voided: true}); err == nil {
		t.Error("--keep-all succeeds without the list")
	}
	_, err := settle(t.Context(), &k.env, &k.change, lossOptions{keep: true}, previewOptions{voided: true})
	k.must(err)
	k.wantAdded(k.change.text, []acl.Keep{{Version: slot(1, 2)}})
	if !strings.Contains(k.said.String(), "too old") {
		t.Errorf("it does not say that the history is lost: %s", &k.said)
	}
}
