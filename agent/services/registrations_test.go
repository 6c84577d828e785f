//go:build linux && !client

package services

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/client"
	"syncagent/sync/spec"
)

// resumingAgent renews every heartbeat, and reports the resumes that a test sends.
type resumingAgent struct {
	apiv1connect.RegistrationsClient
	beats, resumes chan struct{}
}

func (a resumingAgent) Beat(context.Context, *connect.Request[apiv1.BeatRequest]) (*connect.Response[apiv1.BeatResponse], error) {
	a.beats <- struct{}{}
	return connect.NewResponse(&apiv1.BeatResponse{Renewed: true}), nil
}

func (a resumingAgent) AwaitResume(ctx context.Context, _ *connect.Request[apiv1.AwaitResumeRequest]) (*connect.Response[apiv1.AwaitResumeResponse], error) {
	select {
	case <-a.resumes:
		return connect.NewResponse(&apiv1.AwaitResumeResponse{Resumed: true}), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func TestFollowerProbesAResumedHeartbeatAtOnce(t *testing.T) {
	agent := resumingAgent{beats: make(chan struct{}, 2), resumes: make(chan struct{}, 1)}
	agent.resumes <- struct{}{}
	probers := newProbers(&Env{Agent: &client.Client{Registrations: agent}}, slog.New(slog.DiscardHandler))
	defer probers.Stop()
	probers.Set(t.Context(), []spec.Registration{{Name: "web", Path: "/web/{self}", TTL: spec.Duration(time.Hour)}})
	for n := range 2 {
		select {
		case <-agent.beats:
		case <-time.After(time.Minute):
			t.Fatalf("got %d beats, want one at the start and one after the resume", n)
		}
	}
}

func TestOnlyAChangedProbeThatFailsBesideAPassingOneRefusesAFile(t *testing.T) {
	entry := func(probe string, ttl time.Duration, role bool) []spec.Registration {
		return []spec.Registration{{Name: "web", Path: "/web/{self}", TTL: spec.Duration(ttl), Probe: []string{"sh", "-c", probe}, ProbeSelectsRole: role}}
	}
	healthy, sick := entry("true", time.Hour, false), entry("false", time.Hour, false)
	for name, c := range map[string]struct {
		old, next       []spec.Registration
		refused, passed bool
	}{
		"a new entry":                   {nil, healthy, false, true},
		"a new entry on a sick host":    {nil, sick, false, false},
		"a typo":                        {healthy, sick, true, false},
		"a repair":                      {sick, healthy, false, true},
		"a new probe on a sick host":    {sick, entry("exit 2", time.Hour, false), false, false},
		"a new TTL on a sick host":      {sick, entry("false", time.Minute, false), false, false},
		"a probe that begins to select": {healthy, entry("false", time.Hour, true), false, false},
		"a typo on the primary":         {entry("true", time.Hour, true), entry("false", time.Hour, true), true, false},
	} {
		u := untriedAmong(c.next, c.old)[0]
		if err := u.judgeProbe(t.Context(), 0); (err != nil) != c.refused || u.passed != c.passed {
			t.Errorf("%s: got the refusal %v and passed=%t, want refused=%t and passed=%t", name, err, u.passed, c.refused, c.passed)
		}
	}
}
