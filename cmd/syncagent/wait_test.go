package main

import (
	"context"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
)

// An agent that does not answer whether others have a write changes nothing about its being stored: exit code 7.
func TestWaitForAnAgentThatFallsSilent(t *testing.T) {
	socket := silentAgent(t)
	w, err := (&cli{socket: socket}).newWriter(t.Context(), writeOptions{wait: "all"})
	if err != nil {
		t.Fatal(err)
	}
	_, err = w.askWait(t.Context(), write{"v", []string{"/a"}}, 50*time.Millisecond-waitSlack)
	if f := classify(t.Context(), err); exitCode(f) != exitReplicas {
		t.Errorf("exit code %d: %v", exitCode(f), err)
	}
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = w.askWait(interrupted, write{"v", []string{"/a"}}, time.Minute)
	if f := classify(interrupted, err); exitCode(f) != exitInterrupted {
		t.Errorf("exit code %d: %v", exitCode(f), err)
	}
}

// An agent that hangs must not stop a script that asks for the hosts.
func TestHostsOfAnAgentThatFallsSilent(t *testing.T) {
	socket := silentAgent(t)
	c := &cli{socket: socket, timeout: 50*time.Millisecond - shortTime}
	for _, words := range [][]string{nil, {"/a"}} {
		patient, cancel := context.WithTimeout(t.Context(), time.Minute)
		if err := c.runHosts(patient, words, hostsOptions{}); err == nil || patient.Err() != nil {
			t.Errorf("hosts %v: it did not end by itself: %v", words, err)
		}
		cancel()
	}
}

// A short --timeout of acl admit is for hosts that may come yet. A long one is also for an agent that is slow.
func TestTimeOfAdmit(t *testing.T) {
	socket := silentAgent(t)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for given, most := range map[time.Duration]time.Duration{time.Second: shortTime, time.Hour: time.Hour} {
		c := &cli{socket: socket, timeout: given}
		_, _ = c.awaitHosts(ended, []string{"web2"}, admitOptions{}) // its first question fails
		limited, cancel := c.bounded(t.Context())
		end, _ := limited.Deadline()
		cancel()
		if left := time.Until(end); left > most || left < most-20*time.Second {
			t.Errorf("--timeout %s: the agent has %s for an answer, want %s", given, left, most)
		}
	}
}

// silentAgent returns the socket of an agent that takes every question and answers none.
func silentAgent(t *testing.T) string {
	t.Helper()
	return serveAt(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
}

// serveAt returns a socket at which the handler answers.
func serveAt(t *testing.T, handler http.Handler) string {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: handler}
	go s.Serve(l) //nolint:errcheck // it ends with the test
	t.Cleanup(func() { _ = s.Close() })
	return socket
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
	w, err := (&cli{socket: serveAt(t, handler), stderr: &stderr}).newWriter(t.Context(), writeOptions{wait: "all", stage: "mirrored"})
	if err != nil {
		t.Fatal(err)
	}
	err = w.waitFailure(t.Context(), &apiv1.WaitResponse{Hosts: []*apiv1.HostProgress{{Name: "web3", PeerId: "3", Paths: 1}}}, "")
	if got := strings.Join(strings.Fields(stderr.String()), " "); err == nil || !strings.HasSuffix(got, "web3 no no no disk-full: 0 MiB free") {
		t.Errorf("%v: %s", err, got)
	}
}

// A mirror can fail without any command, so the hint must fit both.
func TestFailedWaitBlamesNoCommand(t *testing.T) {
	w := &writer{cli: &cli{output: "json"}, wait: &apiv1.WaitRequest{Stage: apiv1.Stage_STAGE_MIRRORED}}
	full := &apiv1.HostProgress{Name: "web3", Stage: apiv1.Stage_STAGE_STORED, Error: "mirror /a: no space left on device"}
	e := api.ErrorOf(w.waitFailure(t.Context(), &apiv1.WaitResponse{Hosts: []*apiv1.HostProgress{full}}, ""))
	if !strings.Contains(e.Message, "failed on web3") || strings.Contains(e.Hint, "command") {
		t.Errorf("%s; hint: %s", e.Message, e.Hint)
	}
}
