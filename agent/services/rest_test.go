//go:build linux && !client

package services

import (
	"context"
	"net/http"
	"testing"
	"time"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/internal/test/testkit"
)

func TestWhichServicesHoldATrial(t *testing.T) {
	open := &apiv1.Verdict{Result: apiv1.Verdict_RESULT_OPEN}
	for name, c := range map[string]struct {
		settings string
		report   *apiv1.Mirror
		holds    bool
	}{
		"it probes":           {"probe: 'true'", &apiv1.Mirror{Probing: true}, true},
		"it rolls back":       {"on_change: 'true', rollback: true", &apiv1.Mirror{Verdict: open}, true},
		"it cannot roll back": {"on_change: 'true'", &apiv1.Mirror{Verdict: open}, false},
		"it lacks its lock":   {"probe: 'true'", &apiv1.Mirror{Verdict: open, LockWait: "web2 has it"}, false},
		"it stays down":       {"probe: 'true'", &apiv1.Mirror{ProbeFails: true}, false},
	} {
		t.Run(name, func(t *testing.T) {
			c.report.Prefix, c.report.Dir = "/a", "/srv/a"
			status := func(context.Context, *connect.Request[apiv1.StatusRequest]) (*connect.Response[apiv1.StatusResponse], error) {
				return connect.NewResponse(&apiv1.StatusResponse{Mirrors: []*apiv1.Mirror{c.report}}), nil
			}
			mux := http.NewServeMux()
			mux.Handle(apiv1connect.AgentStatusProcedure, connect.NewUnaryHandler(apiv1connect.AgentStatusProcedure, status))
			h := &host{env: envAt(t, testkit.Serve(t, mux))}
			old, err := remembered(signed(1, "a, "+c.settings)).For("web1", []string{"@web"})
			must(t, err)

			deadline := time.Now().Add(time.Minute)
			if c.holds {
				deadline = time.Now().Add(restLook)
			}
			_, err = h.awaitRest(t.Context(), &trial{Old: old}, deadline)
			if held := !time.Now().Before(deadline); err != nil || held != c.holds {
				t.Errorf("it has held the trial until the deadline: %t, %v", held, err)
			}
		})
	}
}
