package rollout

import (
	"context"
	"testing"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/client"
	"syncagent/internal/holdup"
)

// stuckKV answers each wait with one host.
type stuckKV struct {
	apiv1connect.KVClient
	host *apiv1.HostProgress
}

func (kv stuckKV) Wait(context.Context, *connect.Request[apiv1.WaitRequest]) (*connect.Response[apiv1.WaitResponse], error) {
	return connect.NewResponse(&apiv1.WaitResponse{Hosts: []*apiv1.HostProgress{kv.host}}), nil
}

func TestHostIsSwitchedOffByItsReasonAndNotByItsWords(t *testing.T) {
	for _, c := range []struct {
		kind  holdup.ReasonKind
		words string
		off   bool
	}{
		{holdup.Paused, "any words", true},
		{holdup.ServiceStopped, "any words", true},
		{holdup.Failed, "mirror m: it is paused", false},
	} {
		host := &apiv1.HostProgress{PeerId: "1", Stage: apiv1.Stage_STAGE_STORED, Error: c.words, Reason: reasons.Message(holdup.Reason{Kind: c.kind})}
		d := &Steps{Client: &client.Client{KV: stuckKV{host: host}}}
		out, err := d.waitFor(t.Context(), &Status{}, []string{"1"}, time.Second)
		if err != nil || (len(out.unseen) == 1) != c.off || (len(out.lacking) == 1) == c.off {
			t.Errorf("%+v: %+v, %v", c, out, err)
		}
	}
}
