package writer

import (
	"slices"
	"testing"

	apiv1 "syncagent/agent/api/v1"
)

func TestLongWaitFailsOnlyForAConnectedHostThatWasLostAtWork(t *testing.T) {
	before := &apiv1.WaitResponse{
		Stored: []string{"done"},
		Hosts:  []*apiv1.HostProgress{{Name: "done"}, {Name: "idle", Unmirrored: true}, {Name: "working"}},
	}
	for lost, fails := range map[string]bool{"done": false, "idle": false, "never reached": false, "working": true} {
		r := &apiv1.WaitResponse{Done: true, Unreached: []string{lost}}
		keepLost(r, before)
		if r.GetDone() == fails || slices.Contains(r.GetLacking(), lost) != fails {
			t.Errorf("%s: %v", lost, r)
		}
	}
}
