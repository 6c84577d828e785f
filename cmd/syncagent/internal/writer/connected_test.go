package writer

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/test/testkit"
)

// scriptedWaits gives one answer after the other.
type scriptedWaits struct {
	apiv1connect.UnimplementedKVHandler
	answers chan *apiv1.WaitResponse
}

func (s scriptedWaits) Wait(context.Context, *connect.Request[apiv1.WaitRequest]) (*connect.Response[apiv1.WaitResponse], error) {
	return connect.NewResponse(<-s.answers), nil
}

func TestWaitForConnectedHostsOverSeveralWrites(t *testing.T) {
	hosts := []*apiv1.HostProgress{{Name: "self"}, {Name: "web1"}}
	onlyReader := &apiv1.WaitResponse{Done: true, Hosts: hosts[:1]}
	alone := &apiv1.WaitResponse{Done: true, Hosts: hosts[:1], Unreached: []string{"web1", "web2"}}
	reached := &apiv1.WaitResponse{Done: true, Hosts: hosts, Unreached: []string{"web2"}}
	for name, c := range map[string]struct {
		first, second *apiv1.WaitResponse
		warns, fails  bool
	}{
		"nobody else may read": {first: onlyReader, second: onlyReader},
		"one host is off":      {first: reached, second: reached},
		"web1 reads one write": {first: reached, second: onlyReader},
		"all are off":          {first: alone, second: alone, warns: true},
		"web1 is lost":         {first: reached, second: alone, fails: true},
	} {
		agent := scriptedWaits{answers: make(chan *apiv1.WaitResponse, 2)}
		_, handler := apiv1connect.NewKVHandler(agent)
		var stderr strings.Builder
		w, err := New(t.Context(), &cli.Env{Socket: testkit.Serve(t, handler), Stderr: &stderr}, Options{Wait: "connected", Stage: "stored"})
		if err != nil {
			t.Fatal(err)
		}
		for i, answer := range []*apiv1.WaitResponse{c.first, c.second} {
			w.own.addWrite(fmt.Sprint(i), []*apiv1.Op{{}})
			agent.answers <- answer
		}
		err = w.Await(t.Context())
		warns := strings.Contains(stderr.String(), "no other host was reached")
		if warns != c.warns || (err != nil) != c.fails || (c.fails && api.CodeOf(err) != api.CodeReplicas) {
			t.Errorf("%s: %v; %s", name, err, &stderr)
		}
	}
}
