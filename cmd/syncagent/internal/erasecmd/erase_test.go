package erasecmd

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
	"syncagent/crdtstore/record"
	"syncagent/internal/erasure"
)

var (
	network = record.NetworkID{1}
	version = record.Version{HLC: 1}
)

func TestPlanForAnotherPathIsRefused(t *testing.T) {
	t.Parallel()
	const copied = "/.syncagent-rollout/files/app/db"
	for _, c := range []struct {
		named, keyOf  string
		kind          erasure.Kind
		recursive, ok bool
	}{
		{"/app/db", "/app/db", erasure.Below, false, true},
		{copied, copied, erasure.Below, false, true},
		{"/app/db/old", "/app/db/old", erasure.Below, true, true},
		{"", "/app/db/void", erasure.Single, true, true},
		{"/app/db/old", "/app/db/old", erasure.Below, false, false},
		{"/app/db", "/other", erasure.Below, false, false},
		{"/app/db2", "/app/db2", erasure.Single, true, false},
		{"", "/other", erasure.Below, true, false},
		{"", "/other", erasure.Single, false, false},
	} {
		items := erasure.AppendItems(nil, []erasure.Item{{Path: network.PathKey(c.keyOf), Version: version, Kind: c.kind}})
		p := &plan{network: network, path: "/app/db", recursive: c.recursive}
		if err := p.add(&apiv1.PlannedErasure{Path: c.named, Items: items, NewItems: items}); (err == nil) != c.ok {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// confirming is an agent whose answers to Confirm come from a function.
type confirming struct {
	apiv1connect.UnimplementedErasuresHandler
	answer func(*apiv1.ConfirmErasureRequest) *apiv1.ConfirmErasureResponse
}

func (c confirming) Confirm(_ context.Context, r *connect.Request[apiv1.ConfirmErasureRequest]) (*connect.Response[apiv1.ConfirmErasureResponse], error) {
	return connect.NewResponse(c.answer(r.Msg)), nil
}

func envOf(t *testing.T, answer func(*apiv1.ConfirmErasureRequest) *apiv1.ConfirmErasureResponse) *cli.Env {
	_, handler := apiv1connect.NewErasuresHandler(confirming{answer: answer})
	env := cli.NewEnv(t.Context(), strings.NewReader(""), io.Discard, io.Discard)
	env.Socket = clitest.Serve(t, handler)
	t.Cleanup(env.Agent().Close)
	return env
}

func host(name string, reasons ...erasure.Reason) *apiv1.ErasureHost {
	h := &apiv1.ErasureHost{Name: name, PeerId: name, Confirmed: len(reasons) == 0}
	for _, r := range reasons {
		h.Reasons = append(h.Reasons, &apiv1.ErasureReason{Code: string(r)})
	}
	return h
}

// Host b has a reason for the first of two questions only, and c joins between them.
func TestG16_HostMustConfirmEveryQuestion(t *testing.T) {
	t.Parallel()
	env := envOf(t, func(r *apiv1.ConfirmErasureRequest) *apiv1.ConfirmErasureResponse {
		if len(r.GetQuestion().GetItems()) > erasure.ItemSize {
			return &apiv1.ConfirmErasureResponse{Hosts: []*apiv1.ErasureHost{host("a"), host("b", erasure.Mirror)}}
		}
		return &apiv1.ConfirmErasureResponse{Hosts: []*apiv1.ErasureHost{host("a"), host("b"), host("c")}}
	})
	hosts, err := newPoll(make([]erasure.Item, erasure.MaxAsked+1), nil).untilDone(t.Context(), env, 0)
	if err != nil {
		t.Fatal(err)
	}
	err = conclude(env, &plan{}, hosts)
	if api.CodeOf(err) != api.CodeReplicas || !strings.Contains(err.Error(), "1 of 3 hosts; these have not confirmed:\n  b: mirror\n  c: behind") {
		t.Errorf("got %v", err)
	}
}

func TestWaitEndsWhenOnlyAnOperatorCanHelp(t *testing.T) {
	t.Parallel()
	asked := make(chan []string, 100)
	env := envOf(t, func(r *apiv1.ConfirmErasureRequest) *apiv1.ConfirmErasureResponse {
		asked <- r.GetSkip()
		working := host("working", erasure.Working)
		if len(asked) > 1 {
			working = host("working")
		}
		hosts := []*apiv1.ErasureHost{host("done"), host("ahead"), working, host("old", erasure.EarlierRelease, erasure.SetAside)}
		return &apiv1.ConfirmErasureResponse{Hosts: hosts, NewerPolicy: []string{"ahead"}}
	})
	hosts, err := newPoll(make([]erasure.Item, 1), nil).untilDone(t.Context(), env, time.Minute)
	if err != nil || len(unconfirmed(hosts)) != 1 || len(asked) != 2 {
		t.Fatalf("after %d rounds: %v, %v", len(asked), hosts, err)
	}
	if first, second := <-asked, <-asked; first != nil || !slices.Equal(second, []string{"done"}) {
		t.Errorf("it skips %v, and then %v", first, second)
	}
}

func TestG16_NoVersionIsSignedAwayWhileAHostJudgesOtherwise(t *testing.T) {
	t.Parallel()
	b := []string{"b"}
	for _, c := range []struct {
		kind               erasure.Kind
		newer, showsSingle []string
		want               api.Code
	}{
		{erasure.Below, b, nil, api.CodePrecondition},
		{erasure.Expired, b, nil, api.CodePrecondition},
		{erasure.Single, b, nil, api.CodePrecondition},
		{erasure.Single, nil, b, api.CodePrecondition},
		{erasure.None, b, nil, ""},
		{erasure.Below, nil, nil, ""},
		{erasure.Single, nil, nil, ""},
	} {
		env := envOf(t, func(*apiv1.ConfirmErasureRequest) *apiv1.ConfirmErasureResponse {
			hosts := []*apiv1.ErasureHost{host("a", erasure.Behind), host("b", erasure.Behind)}
			return &apiv1.ConfirmErasureResponse{Hosts: hosts, NewerPolicy: c.newer, ShowsSingle: c.showsSingle}
		})
		_, err := checkBeforeSigning(t.Context(), env, &plan{newItems: []erasure.Item{{Version: version, Kind: c.kind}}})
		if api.CodeOf(err) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
