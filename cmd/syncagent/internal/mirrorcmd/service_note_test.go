package mirrorcmd

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/internal/alarmcode"
	"syncagent/internal/test/testkit"
	"syncagent/sync/spec"
)

// probingAgent is a mirroringAgent whose mirror is busy for longer than reportWait, and then refuses its files.
type probingAgent struct {
	mirroringAgent
	asked *atomic.Int64
}

func (a probingAgent) Status(ctx context.Context, q *connect.Request[apiv1.StatusRequest]) (*connect.Response[apiv1.StatusResponse], error) {
	r, err := a.mirroringAgent.Status(ctx, q)
	for _, m := range r.Msg.GetMirrors() {
		m.State = "syncing"
		if a.asked.Add(1) > int64(reportWait/statusEvery)+2 {
			m.State, m.Cause, m.LastError = "incomplete", alarmcode.CauseRefused, "the probe failed"
		}
	}
	return r, err
}

func TestServiceFailsIfItsProbeDoes(t *testing.T) {
	testkit.Slow(t)
	fakeSystemd(t)
	dir := t.TempDir()
	mux := http.NewServeMux()
	mux.Handle(apiv1connect.NewKVHandler(oneValue()))
	mux.Handle(apiv1connect.NewAgentHandler(probingAgent{mirroringAgent{dir: dir}, new(atomic.Int64)}))
	var stderr strings.Builder
	args := []string{"mirror", "/a", dir, "--service", "first", "--probe", "false", "--socket", testkit.Serve(t, mux)}
	if code := mirrorProgram.Run(t.Context(), args, strings.NewReader(""), io.Discard, &stderr); code != 8 {
		t.Errorf("exit code %d: %s", code, &stderr)
	}
}

func TestServiceWaitsAsLongAsItsCommandsMayTake(t *testing.T) {
	const hour = spec.Duration(time.Hour)
	command := []string{"true"}
	for name, tc := range map[string]struct {
		change spec.ChangeConfig
		hours  int
	}{
		"no command":  {spec.ChangeConfig{Timeout: hour}, 0},
		"a check":     {spec.ChangeConfig{Timeout: hour, Check: command}, 2},
		"a command":   {spec.ChangeConfig{Timeout: hour, OnChange: command}, 1},
		"a rollback":  {spec.ChangeConfig{Timeout: hour, OnChange: command, Rollback: true}, 2},
		"a debounce":  {spec.ChangeConfig{OnChange: command, Debounce: spec.Debounce{Min: hour}}, 1},
		"a long hold": {spec.ChangeConfig{Probe: command, Hold: hour}, 2},
		"a splay":     {spec.ChangeConfig{Timeout: hour, OnChange: command, Probe: command, Splay: hour}, 0},
	} {
		for _, entry := range []spec.Entry{&spec.Mirror{ChangeConfig: tc.change}, &spec.Template{ChangeConfig: tc.change}} {
			if got := timeOfCommands(entry); int(got.Hours()) != tc.hours {
				t.Errorf("%s, %T: %s", name, entry, got)
			}
		}
	}
}
