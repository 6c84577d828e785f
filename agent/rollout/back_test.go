package rollout

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/client"
)

// refusingKV answers for hosts that report a refusal, each until a time.
type refusingKV struct {
	apiv1connect.KVClient
	until map[string]time.Time
}

func (kv refusingKV) Rollout(context.Context, *connect.Request[apiv1.RolloutRequest]) (*connect.Response[apiv1.RolloutResponse], error) {
	r := &apiv1.RolloutResponse{}
	for name, until := range kv.until {
		h := &apiv1.HostProgress{PeerId: name, Name: name, Stage: apiv1.Stage_STAGE_TRIGGERED}
		if time.Now().Before(until) {
			h.Stage, h.Error = apiv1.Stage_STAGE_STORED, "refused"
		}
		r.Hosts = append(r.Hosts, h)
	}
	return connect.NewResponse(r), nil
}

func TestWayBackNamesOnlyHostsWhoseFaultLasts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		kv := refusingKV{until: map[string]time.Time{"canary": time.Now().Add(time.Second), "stuck": time.Now().Add(time.Hour)}}
		var warnings []string
		d := &Steps{Client: &client.Client{KV: kv}, Warn: func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }}
		s := &Status{}
		s.Hosts = []string{"canary", "stuck"}
		d.AwaitWayBack(t.Context(), s)
		if !slices.Equal(warnings, []string{"stuck has not loaded its files yet: refused"}) {
			t.Errorf("it warns: %q", warnings)
		}
	})
}
