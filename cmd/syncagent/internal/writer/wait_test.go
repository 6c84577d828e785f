package writer

import (
	"context"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
	"syncagent/internal/test/testkit"
)

// An agent that does not answer whether others have a write changes nothing about its being stored: exit code 7.
func TestWaitForAnAgentThatFallsSilent(t *testing.T) {
	socket := clitest.ServeSilent(t)
	w, err := New(t.Context(), &cli.Env{Socket: socket}, Options{Wait: "all"})
	if err != nil {
		t.Fatal(err)
	}
	_, err = w.askWait(t.Context(), &apiv1.WaitRequest{Path: "/a", Version: "v"}, 50*time.Millisecond-cli.WaitSlack)
	if f := cli.Classify(t.Context(), err); cli.ExitCode(f) != cli.ExitReplicas {
		t.Errorf("exit code %d: %v", cli.ExitCode(f), err)
	}
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = w.askWait(interrupted, &apiv1.WaitRequest{Path: "/a", Version: "v"}, time.Minute)
	if f := cli.Classify(interrupted, err); cli.ExitCode(f) != cli.ExitInterrupted {
		t.Errorf("exit code %d: %v", cli.ExitCode(f), err)
	}
}

// fullFleet has a host whose disk is full.
type fullFleet struct {
	apiv1connect.UnimplementedFleetHandler
}

func (fullFleet) Hosts(context.Context, *connect.Request[apiv1.HostsRequest]) (*connect.Response[apiv1.HostsResponse], error) {
	alarms := []*apiv1.Alarm{{Code: "disk-full", Message: "0 MiB free"}, {Code: "certificate-ends", Subject: "/other"}}
	return connect.NewResponse(&apiv1.HostsResponse{Hosts: []*apiv1.Host{{PeerId: "3", Report: &apiv1.HostReport{Alarms: alarms}}}}), nil
}

// A host that cannot store a write knows nothing of it, so only its alarms say why.
func TestFailedWaitShowsTheAlarmOfAHostThatLacksTheWrite(t *testing.T) {
	_, handler := apiv1connect.NewFleetHandler(fullFleet{})
	var stderr strings.Builder
	w, err := New(t.Context(), &cli.Env{Socket: testkit.Serve(t, handler), Stderr: &stderr}, Options{Wait: "all", Stage: "mirrored"})
	if err != nil {
		t.Fatal(err)
	}
	err = w.waitFailure(t.Context(), &apiv1.WaitResponse{Hosts: []*apiv1.HostProgress{{Name: "web3", PeerId: "3", Paths: 1}}}, nil, "")
	if got := strings.Join(strings.Fields(stderr.String()), " "); err == nil || !strings.HasSuffix(got, "web3 no no no disk-full: 0 MiB free") {
		t.Errorf("%v: %s", err, got)
	}
}

// A mirror can fail without any command, so the hint must fit both.
func TestFailedWaitBlamesNoCommand(t *testing.T) {
	w := &Writer{env: &cli.Env{Format: "json"}, wait: &apiv1.WaitRequest{Stage: apiv1.Stage_STAGE_MIRRORED}}
	full := &apiv1.HostProgress{Name: "web3", Stage: apiv1.Stage_STAGE_STORED, Error: "mirror /a: no space left on device"}
	e := api.ErrorOf(w.waitFailure(t.Context(), &apiv1.WaitResponse{Hosts: []*apiv1.HostProgress{full}}, nil, ""))
	if !strings.Contains(e.Message, "failed on web3") || strings.Contains(e.Hint, "command") {
		t.Errorf("%s; hint: %s", e.Message, e.Hint)
	}
}

func TestFailedWaitBlamesTheHostThatWasAskedFor(t *testing.T) {
	w := &Writer{env: &cli.Env{Format: "json"}, wait: &apiv1.WaitRequest{Stage: apiv1.Stage_STAGE_TRIGGERED, Hosts: []string{"2"}}}
	e := api.ErrorOf(w.waitFailure(t.Context(), &apiv1.WaitResponse{Hosts: []*apiv1.HostProgress{
		{Name: "web1", PeerId: "1", Stage: apiv1.Stage_STAGE_MIRRORED},
		{Name: "web2", PeerId: "2", Stage: apiv1.Stage_STAGE_STORED, Unmirrored: true},
		{Name: "web3", PeerId: "3"},
	}}, w.wait.GetHosts(), ""))
	if !strings.HasSuffix(e.Message, "agents: no mirror for it on web2") {
		t.Error(e.Message)
	}
}

// failingKV answers as soon as the command of db1 has failed, which is before web1 has answered.
type failingKV struct {
	apiv1connect.UnimplementedKVHandler
}

func (failingKV) Wait(context.Context, *connect.Request[apiv1.WaitRequest]) (*connect.Response[apiv1.WaitResponse], error) {
	return connect.NewResponse(&apiv1.WaitResponse{Hosts: []*apiv1.HostProgress{
		{Name: "web1", PeerId: "1", Error: "no answer in time"},
		{Name: "db1", PeerId: "2", Stage: apiv1.Stage_STAGE_MIRRORED, Error: "exit status 3"},
	}}), nil
}

func TestFailedWaitSparesTheNamedHostThatHasConfirmedTheChanges(t *testing.T) {
	_, handler := apiv1connect.NewKVHandler(failingKV{})
	env := &cli.Env{Socket: testkit.Serve(t, handler), Format: "json"}
	w := &Writer{env: env, agent: env.Agent(), wait: &apiv1.WaitRequest{Stage: apiv1.Stage_STAGE_TRIGGERED, Hosts: []string{"1", "2"}}}
	w.Expect("/db/a", "v-0")
	defer w.unchanged.lines.Close()
	a := awaiting{Writer: w, reached: map[string]bool{"1": true}}
	e := api.ErrorOf(a.awaitMissed(t.Context()))
	if e == nil || !strings.HasSuffix(e.Message, "agents: failed on db1") {
		t.Errorf("got %v, want only db1 to be blamed", e)
	}
}

func TestFailedWaitSaysNoOnlyOfStagesThatItWaitedFor(t *testing.T) {
	hosts := []*apiv1.HostProgress{
		{Name: "web1", Paths: 1, Stage: apiv1.Stage_STAGE_TRIGGERED, Stored: 1, Mirrored: 1, Triggered: 1},
		{Name: "web2", Paths: 1, Stage: apiv1.Stage_STAGE_STORED, Stored: 1},
		{Name: "web3", Paths: 1, Error: "not connected"},
	}
	for stage, want := range map[apiv1.Stage]string{
		apiv1.Stage_STAGE_STORED:   "web1 yes yes yes web2 yes ? ? web3",
		apiv1.Stage_STAGE_MIRRORED: "web1 yes yes yes web2 yes no no web3",
	} {
		var stderr strings.Builder
		w := &Writer{env: &cli.Env{Stderr: &stderr}, wait: &apiv1.WaitRequest{Stage: stage}}
		err := w.waitFailure(t.Context(), &apiv1.WaitResponse{Hosts: hosts}, nil, "")
		if got := strings.Join(strings.Fields(stderr.String()), " "); err == nil || !strings.Contains(got, want) {
			t.Errorf("%v: %v: %s", stage, err, got)
		}
	}
}
