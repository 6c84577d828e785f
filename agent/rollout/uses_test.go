package rollout

import (
	"context"
	"errors"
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

func TestRolloutWhoseLastQuestionFailsIsUnconfirmed(t *testing.T) {
	t.Parallel()
	d := &Steps{Client: &client.Client{KV: interruptedKV{}}}
	if err := d.awaitBystanders(t.Context(), &Status{}); !errors.Is(err, ErrUnconfirmed) || !strings.Contains(err.Error(), "could not be asked") {
		t.Errorf("it ends with %v", err)
	}
}
