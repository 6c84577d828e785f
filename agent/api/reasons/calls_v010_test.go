package reasons

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/alarmcode"
	"syncagent/internal/holdup"
)

// call sends a request to a handler. Either end may be of 0.10.0, which has no interceptor.
func call[Request, Answer any](t *testing.T, oldCaller, oldAgent bool, handle func(*Request) (*Answer, error)) func(*Request) *Answer {
	var serving []connect.HandlerOption
	if !oldAgent {
		serving = append(serving, connect.WithInterceptors(ServerV010()))
	}
	var calling []connect.ClientOption
	if !oldCaller {
		calling = append(calling, connect.WithInterceptors(ClientV010()))
	}
	server := httptest.NewServer(connect.NewUnaryHandlerSimple("/s/call", func(_ context.Context, r *Request) (*Answer, error) { return handle(r) }, serving...))
	t.Cleanup(server.Close)
	client := connect.NewClient[Request, Answer](&http.Client{Transport: server.Client().Transport}, server.URL+"/s/call", calling...)
	return func(r *Request) *Answer {
		t.Helper()
		answer, err := client.CallUnary(t.Context(), connect.NewRequest(r))
		if err != nil {
			t.Fatal(err)
		}
		return answer.Msg
	}
}

var (
	soaking = holdup.Reason{Kind: holdup.WaitSoaking, Host: "web1", Step: 1, Steps: 2, Path: "/a"}
	stop    = holdup.Reason{Kind: holdup.WaitStopped, Held: true, Host: "web1", Cause: "no", Step: 1, Steps: 2, Path: "/a"}
	ends    = time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
)

func presentMirror() *apiv1.Mirror {
	return &apiv1.Mirror{
		LastError: "x; " + stop.String(), Reason: Message(stop), Waits: soaking.String(), WaitReason: Message(soaking),
		Notes: []string{"a change waits for its turn: " + soaking.String(), holdup.ProbeRuns}, Probing: true,
	}
}

func oldMirror() *apiv1.Mirror {
	const waits = "web1 has had it for a moment only (step 1 of 2, /a)"
	return &apiv1.Mirror{
		LastError: "x; held back: web1 stopped it: no (step 1 of 2, /a)", Waits: waits,
		Notes: []string{"a change waits for its turn: " + waits, "the probe runs"},
	}
}

func presentStatus() *apiv1.StatusResponse {
	return &apiv1.StatusResponse{Mirrors: []*apiv1.Mirror{presentMirror()}, Alarms: []*apiv1.Alarm{{
		Hint: alarmcode.Hint(alarmcode.MirrorHeld, alarmcode.CauseStopped), Cause: alarmcode.CauseStopped,
		Message: stop.String() + Deadline(ends), Reason: Message(stop), Deadline: timestamppb.New(ends),
	}}}
}

func oldStatus() *apiv1.StatusResponse {
	return &apiv1.StatusResponse{Mirrors: []*apiv1.Mirror{oldMirror()}, Alarms: []*apiv1.Alarm{{
		Hint:    alarmcode.Hint(alarmcode.MirrorHeld, alarmcode.CauseStopped),
		Message: "held back: web1 stopped it: no (step 1 of 2, /a); after 2030-01-02 03:04:05 UTC a new host may not get the last good files",
	}}}
}

func askStatus(t *testing.T, oldCaller, oldAgent bool, status *apiv1.StatusResponse) *apiv1.StatusResponse {
	return call(t, oldCaller, oldAgent, func(*apiv1.StatusRequest) (*apiv1.StatusResponse, error) { return status, nil })(&apiv1.StatusRequest{})
}

func TestCommandGetsFieldsAndPresentWordsFromEitherAgent(t *testing.T) {
	for oldAgent, status := range map[bool]*apiv1.StatusResponse{false: presentStatus(), true: oldStatus()} {
		if got := askStatus(t, false, oldAgent, status); !proto.Equal(got, presentStatus()) {
			t.Errorf("old agent %t: %v", oldAgent, got)
		}
	}
}

func TestOldCommandGetsItsSentences(t *testing.T) {
	got := askStatus(t, true, false, presentStatus())
	m, a := got.GetMirrors()[0], got.GetAlarms()[0]
	m.Reason, m.WaitReason, m.Probing = nil, nil, false
	a.Reason, a.Deadline, a.Cause = nil, nil, ""
	if !proto.Equal(got, oldStatus()) {
		t.Error(got)
	}
}

func TestTextsOfAPresentAgentAreNotTakenApart(t *testing.T) {
	if got := askStatus(t, false, false, oldStatus()); !proto.Equal(got, oldStatus()) {
		t.Error(got)
	}
}

func TestAgentGetsFieldsFromEitherService(t *testing.T) {
	for oldService, report := range map[bool]*apiv1.ReportMirrorRequest{
		false: {Revision: reportsV010 + 1, Mirror: presentMirror(), Answers: []*apiv1.MirrorAnswer{{Reason: Message(stop)}}},
		true:  {Revision: reportsV010, Mirror: oldMirror(), Answers: []*apiv1.MirrorAnswer{{Fault: stop.V010()}}},
	} {
		answer := call(t, oldService, false, func(r *apiv1.ReportMirrorRequest) (*apiv1.ReportMirrorResponse, error) {
			if !proto.Equal(r.GetMirror(), presentMirror()) || Of(r.GetAnswers()[0].GetReason()) != stop {
				t.Errorf("old service %t: %v", oldService, r)
			}
			return &apiv1.ReportMirrorResponse{Turn: &apiv1.MirrorTurn{Reason: Message(soaking)}}, nil
		})(report)
		if why := answer.GetTurn().GetWhy(); oldService && why != oldMirror().GetWaits() {
			t.Errorf("an old service gets %q", why)
		}
	}
}

func TestOldAgentRefusesOnlyTheFirstReportWithFields(t *testing.T) {
	refusals := make(chan struct{}, 10)
	send := call(t, false, true, func(r *apiv1.ReportMirrorRequest) (*apiv1.ReportMirrorResponse, error) {
		if !proto.Equal(r.GetMirror(), oldMirror()) {
			refusals <- struct{}{}
			return nil, connect.NewError(connect.CodeInvalidArgument, nil)
		}
		return &apiv1.ReportMirrorResponse{Revision: reportsV010, Turn: &apiv1.MirrorTurn{Why: oldMirror().GetWaits()}}, nil
	})
	for range 3 {
		answer := send(&apiv1.ReportMirrorRequest{Revision: reportsV010 + 1, Mirror: presentMirror()})
		if Of(answer.GetTurn().GetReason()) != soaking {
			t.Error(answer)
		}
	}
	if len(refusals) != 1 {
		t.Errorf("%d refusals", len(refusals))
	}
}

func TestG7_OldHostFindsTheLockInATextThatWasCutOff(t *testing.T) {
	lock := holdup.Reason{Kind: holdup.LockBlocked, Host: "db1", Lock: "/hush", Cause: "it has held it", Remedy: "wait"}
	a := &apiv1.Alarm{Message: "other words about /hush...", Reason: Message(lock)}
	ToV010(a)
	if !strings.HasPrefix(a.GetMessage(), "db1 blocks the restart lock /hush: ") {
		t.Error(a)
	}
}
