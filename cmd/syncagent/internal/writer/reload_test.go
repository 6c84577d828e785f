package writer

import (
	"testing"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
)

func TestLaterWriteConfirmsNoForcedReload(t *testing.T) {
	w := &Writer{wait: &apiv1.WaitRequest{Stage: apiv1.Stage_STAGE_TRIGGERED}}
	answer := &apiv1.WaitResponse{Stored: []string{"web1"}, Hosts: []*apiv1.HostProgress{{Name: "web1", PeerId: "1", Version: "2"}}}
	w.result.add(answer, nil, true)
	w.result.noteLater(answer, "1")
	if err := w.CheckReload(t.Context()); api.CodeOf(err) != api.CodeReplicas {
		t.Errorf("got %v", err)
	}
}
