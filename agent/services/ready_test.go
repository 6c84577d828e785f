package services

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/internal/alarmcode"
	"syncagent/internal/test/testkit"
)

func TestWaitSaysWhatKeepsTheHostFromItsNetwork(t *testing.T) {
	const silent = "bootstrap address web1:7424 does not answer"
	for name, test := range map[string]struct {
		status      *apiv1.StatusResponse
		hasServices bool
		want, noted string
	}{
		"a copy": {
			status: &apiv1.StatusResponse{Alarms: []*apiv1.Alarm{{Code: alarmcode.Copied, Message: "it is a copy"}}}, hasServices: true,
			want: "copied: it is a copy",
		},
		"no member answers": {status: &apiv1.StatusResponse{Joining: []string{silent}}, want: silent, noted: "waiting: " + silent + "\n"},
		"refused": {
			status: &apiv1.StatusResponse{Alarms: []*apiv1.Alarm{{Code: alarmcode.Invitation, Message: "it has ended"}}},
			want:   "invitation: it has ended", noted: "waiting: invitation: it has ended\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			newHost(t, "")
			if test.hasServices {
				must(t, writeState(memoryFile, memory{InForce: Sign([]byte("{}"), network, 1, key("admin")).Encode()}))
			}
			test.status.Mirrors = []*apiv1.Mirror{{Prefix: api.ServicesPrefix, Dir: publishedDir(), State: "ok"}}
			status := func(context.Context, *connect.Request[apiv1.StatusRequest]) (*connect.Response[apiv1.StatusResponse], error) {
				return connect.NewResponse(test.status), nil
			}
			mux := http.NewServeMux()
			mux.Handle(apiv1connect.AgentStatusProcedure, connect.NewUnaryHandler(apiv1connect.AgentStatusProcedure, status))
			var stderr testLog
			env := envAt(t, testkit.Serve(t, mux))
			env.Log = &stderr

			err := AwaitServices(t.Context(), env)
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want %q", err, test.want)
			}
			if stderr.String() != test.noted {
				t.Errorf("it has printed %q, want %q", stderr.String(), test.noted)
			}
		})
	}
}

func TestWaitOutlastsTheCheckForAnOriginal(t *testing.T) {
	newHost(t, "")
	var asked atomic.Int32
	status := func(context.Context, *connect.Request[apiv1.StatusRequest]) (*connect.Response[apiv1.StatusResponse], error) {
		a := &apiv1.Alarm{Code: alarmcode.Copied, Message: "it waits", Hint: "any words", Cause: alarmcode.CauseMaybeCopy}
		if asked.Add(1) > 4 {
			a = &apiv1.Alarm{Code: alarmcode.Copied, Message: "it is a copy"}
		}
		return connect.NewResponse(&apiv1.StatusResponse{Alarms: []*apiv1.Alarm{a}}), nil
	}
	mux := http.NewServeMux()
	mux.Handle(apiv1connect.AgentStatusProcedure, connect.NewUnaryHandler(apiv1connect.AgentStatusProcedure, status))
	env := envAt(t, testkit.Serve(t, mux))
	env.Timeout = time.Minute
	wantText(t, fmt.Sprint(AwaitServices(t.Context(), env)), "it is a copy")
}

func TestEnableWithoutConfigurationSaysHowToGetOne(t *testing.T) {
	h := newHost(t, "")
	must(t, os.Remove(h.cfg.File))
	if e := api.ErrorOf(Enable(t.Context(), h.env)); e == nil || !strings.Contains(e.Hint, "shared file") {
		t.Errorf("got %+v", e)
	}
}
