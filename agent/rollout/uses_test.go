package rollout

import (
	"context"
	"strings"
	"testing"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/client"
)

// interruptedKV answers as after Ctrl-C.
type interruptedKV struct{ apiv1connect.KVClient }

func (interruptedKV) Rollout(context.Context, *connect.Request[apiv1.RolloutRequest]) (*connect.Response[apiv1.RolloutResponse], error) {
	return nil, context.Canceled
}

func TestRolloutEndsAlthoughItsLastQuestionFails(t *testing.T) {
	t.Parallel()
	d := &Steps{Client: &client.Client{KV: interruptedKV{}}}
	got := d.findBystanders(t.Context(), &Status{}, []Host{{ID: "1", Name: "web1", Why: "not connected"}})
	if len(got) != 2 || got[0] != "web1 (not connected)" || !strings.Contains(got[1], "could not be asked") {
		t.Errorf("it names %q", got)
	}
}
