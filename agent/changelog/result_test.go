package changelog

import (
	"slices"
	"testing"

	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/holdup"
)

func TestOnlyAHostThatHasJudgedAChangeRefusesIt(t *testing.T) {
	for _, c := range []struct {
		reason holdup.Reason
		want   []string
	}{
		{holdup.Fault("the check failed"), []string{"web1"}},
		{holdup.Reason{Kind: holdup.WaitStopped, Host: "web2", Held: true}, []string{"web2"}},
		{holdup.Fault("too many files would be removed").HeldBack(), nil},
		{holdup.Reason{Kind: holdup.ServiceStopped}, nil},
		{holdup.Reason{Kind: holdup.Paused}, nil},
		{holdup.Reason{Kind: holdup.Unreadable}, nil},
	} {
		all := tally{live: map[string]bool{}}
		all.add(&apiv1.WaitResponse{Hosts: []*apiv1.HostProgress{
			{Name: "web1", Stage: apiv1.Stage_STAGE_STORED, Error: c.reason.String(), Reason: reasons.Message(c.reason)},
		}})
		if got := all.result(); !slices.Equal(got.GetRefusedBy(), c.want) || got.GetLive() != 0 {
			t.Errorf("%+v: %v, want it refused by %q", c.reason, got, c.want)
		}
	}
}
