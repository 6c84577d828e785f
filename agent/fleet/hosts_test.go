package fleet_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/agent/fleet"
	"syncagent/agent/server/access"
	"syncagent/internal/record"
	"syncagent/p2p"
)

// reportingNetwork has members that answer with a report or an error, by name.
type reportingNetwork struct {
	fake.SampleNetwork
	reports map[string]*apiv1.HostReport
	errs    map[string]error
}

func (n *reportingNetwork) Report(_ context.Context, peer record.PublicKey) ([]byte, error) {
	for name, id := range fake.SamplePeers {
		if id == peer.String() {
			b, _ := proto.Marshal(n.reports[name])
			return b, n.errs[name]
		}
	}
	return nil, errors.New("unknown")
}

// TestHosts: every host has a state, whatever it answers, and reasons go to those that may read what they are about.
func TestHosts(t *testing.T) {
	n := &reportingNetwork{
		reports: map[string]*apiv1.HostReport{"web2": {Ready: true, Alarms: []*apiv1.Alarm{
			{Code: "mirror-halted", Subject: "certs", Message: "SECRET\x1b[2J is\ngone", Hint: "put it back", Prefix: "/certs", Since: timestamppb.Now()},
			{Code: "disk-full", Message: "ROOT"}, // about everything, as it names no prefix
		}}},
		errs: map[string]error{"db1": errors.New("no answer in time"), "db2": errors.New("not connected")},
	}
	s := newHost(t, n)
	hosts := func(c *access.Caller) (states string, all string) {
		r, err := s.Hosts(access.WithCaller(t.Context(), c), connect.NewRequest(&apiv1.HostsRequest{}))
		if err != nil {
			t.Fatal(err)
		}
		for _, h := range r.Msg.GetHosts() {
			states += fmt.Sprintf("%s %s %q\n", h.GetName(), strings.ToLower(h.GetState().String()), h.GetError())
		}
		return states, fmt.Sprint(r.Msg)
	}
	states, all := hosts(access.AsAgent("agent"))
	if want := `test host_state_ok ""
db1 host_state_silent "no answer in time"
db2 host_state_away ""
web2 host_state_alarm ""
`; states != want {
		t.Errorf("states:\n%swant:\n%s", states, want)
	}
	if !strings.Contains(all, "SECRET[2J is gone") || !strings.Contains(all, "ROOT") {
		t.Errorf("for the agent itself: %s", all)
	}
	_, all = hosts(&access.Caller{Rights: fake.OnlyBelow{Read: []string{"/certs"}}})
	if !strings.Contains(all, "SECRET") || strings.Contains(all, "ROOT") {
		t.Errorf("for a reader of /certs: %s", all)
	}
	_, all = hosts(&access.Caller{Rights: fake.OnlyBelow{Read: []string{"/certs/web"}}})
	if strings.Contains(all, "SECRET") || !strings.Contains(all, "put it back") {
		t.Errorf("for a reader of less: %s", all)
	}
}

func (n *reportingNetwork) Echo(ctx context.Context, peer record.PublicKey) error {
	_, err := n.Report(ctx, peer)
	return err
}

// TestHostsEcho: large packets are exchanged on request only, and only with connected hosts.
func TestHostsEcho(t *testing.T) {
	for _, tc := range []struct {
		echo bool
		db1  error
		want string
	}{
		{false, nil, "[ECHO_UNSPECIFIED ECHO_UNSPECIFIED ECHO_UNSPECIFIED ECHO_UNSPECIFIED]"},
		{true, p2p.ErrLineBusy, "[ECHO_UNSPECIFIED ECHO_BUSY ECHO_UNSPECIFIED ECHO_PASSED]"},
		{true, errors.New("no answer"), "[ECHO_UNSPECIFIED ECHO_FAILED ECHO_UNSPECIFIED ECHO_PASSED]"},
	} {
		s := newHost(t, &reportingNetwork{errs: map[string]error{"db1": tc.db1}})
		r, err := s.Hosts(access.WithCaller(t.Context(), access.AsAgent("agent")), connect.NewRequest(&apiv1.HostsRequest{Echo: tc.echo}))
		if err != nil {
			t.Fatal(err)
		}
		var got []apiv1.Echo
		for _, h := range r.Msg.GetHosts() { // this one, db1, db2 which is away, web2
			got = append(got, h.GetEcho())
		}
		if fmt.Sprint(got) != tc.want {
			t.Errorf("got %v, want %s", got, tc.want)
		}
	}
}

func TestInvitedHostListsItselfAsOthersDo(t *testing.T) {
	s := newHost(t, &reportingNetwork{})
	own := s.own
	own.Alias = func() string { return "test-gvXiVwwK1yK2" }
	r, err := fleet.NewQuerier(own, "renamed", "test", nil).Hosts(asAgent(t), connect.NewRequest(&apiv1.HostsRequest{}))
	if err != nil {
		t.Fatal(err)
	}
	if name := r.Msg.GetHosts()[0].GetName(); name != own.Alias() {
		t.Errorf("it lists itself as %s", name)
	}
}
