package mirrorcmd

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/services/unit"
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

// reportingAgent is a mirroringAgent that changes each of its answers.
type reportingAgent struct {
	mirroringAgent
	change func(*apiv1.StatusResponse, *apiv1.Mirror)
}

func (a reportingAgent) Status(ctx context.Context, q *connect.Request[apiv1.StatusRequest]) (*connect.Response[apiv1.StatusResponse], error) {
	r, err := a.mirroringAgent.Status(ctx, q)
	for _, m := range r.Msg.GetMirrors() {
		a.change(r.Msg, m)
	}
	return r, err
}

// runFirstService makes the mirror service that a reportingAgent reports.
func runFirstService(t *testing.T, change func(*apiv1.StatusResponse, *apiv1.Mirror), flags ...string) (code int, says string) {
	fakeSystemd(t)
	dir := t.TempDir()
	mux := http.NewServeMux()
	mux.Handle(apiv1connect.NewKVHandler(oneValue()))
	mux.Handle(apiv1connect.NewAgentHandler(reportingAgent{mirroringAgent{dir: dir}, change}))
	var stderr strings.Builder
	args := append([]string{"mirror", "/a", dir, "--service", "first", "--socket", testkit.Serve(t, mux)}, flags...)
	code = mirrorProgram.Run(t.Context(), args, strings.NewReader(""), io.Discard, &stderr)
	return code, stderr.String()
}

func TestServiceFailsIfItCannotWriteItsFiles(t *testing.T) {
	for _, c := range []struct {
		state, cause string
		code         int
	}{
		{"ok", "", 0},
		{"incomplete", alarmcode.CauseUnwritable, 8},
		{"incomplete", alarmcode.CauseRefused, 8},
		{"failing", alarmcode.CauseDenied, 8},
		{"halted", alarmcode.CauseReplaced, 8},
		{"incomplete", alarmcode.CauseDrifted, 0},
		{"held", alarmcode.CauseStopped, 0},
	} {
		code, says := runFirstService(t, func(_ *apiv1.StatusResponse, m *apiv1.Mirror) { m.State, m.Cause = c.state, c.cause })
		if code != c.code {
			t.Errorf("%+v: exit code %d: %s", c, code, says)
		}
	}
}

// unrenderedAgent reports a template that has no text, as soon as its service has a file.
type unrenderedAgent struct {
	apiv1connect.UnimplementedAgentHandler
	file string
}

func (a unrenderedAgent) Status(context.Context, *connect.Request[apiv1.StatusRequest]) (*connect.Response[apiv1.StatusResponse], error) {
	r := &apiv1.StatusResponse{}
	if _, err := os.Stat(unit.Files + "/services/render-app.yaml"); err == nil {
		r.Mirrors = []*apiv1.Mirror{{Dir: a.file, Mode: "template", State: "incomplete", Cause: alarmcode.CauseUnrendered}}
	}
	return connect.NewResponse(r), nil
}

func TestServiceWithoutATextFailsUnlessItWaitsForValues(t *testing.T) {
	for text, want := range map[string]int{`{{ if }}`: 8, `{{ key "/later" }}`: 0} {
		fakeSystemd(t)
		dir := t.TempDir()
		if err := os.WriteFile(dir+"/app.tmpl", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		mux := http.NewServeMux()
		mux.Handle(apiv1connect.NewKVHandler(oneValue()))
		mux.Handle(apiv1connect.NewAgentHandler(unrenderedAgent{file: dir + "/app.conf"}))
		var stderr strings.Builder
		args := []string{"render", dir + "/app.tmpl", dir + "/app.conf", "--service", "app", "--socket", testkit.Serve(t, mux)}
		if code := mirrorProgram.Run(t.Context(), args, strings.NewReader(""), io.Discard, &stderr); code != want {
			t.Errorf("%s: exit code %d: %s", text, code, &stderr)
		}
	}
}

func TestServiceWaitsForAShortSplay(t *testing.T) {
	for splay, want := range map[string]string{"30s": "its command fails", "1h": "its command runs after the splay"} {
		var asked atomic.Int64
		_, says := runFirstService(t, func(r *apiv1.StatusResponse, m *apiv1.Mirror) {
			r.Triggers = []*apiv1.Trigger{{Path: "/a", Command: "false", Pending: true}}
			if asked.Add(1) > 1 {
				r.Triggers[0].Runs, m.Verdict = 1, &apiv1.Verdict{Result: apiv1.Verdict_RESULT_REFUSED}
			}
		}, "--on-change", "false", "--splay", splay)
		if !strings.Contains(says, want) {
			t.Errorf("--splay %s: %s", splay, says)
		}
	}
}

func TestServiceWaitsAsLongAsItsCommandsMayTake(t *testing.T) {
	const hour = spec.Duration(time.Hour)
	command := []string{"true"}
	for name, tc := range map[string]struct {
		change spec.ChangeConfig
		hours  int
	}{
		"no command":    {spec.ChangeConfig{Timeout: hour}, 0},
		"a check":       {spec.ChangeConfig{Timeout: hour, Check: command}, 2},
		"a command":     {spec.ChangeConfig{Timeout: hour, OnChange: command}, 1},
		"a rollback":    {spec.ChangeConfig{Timeout: hour, OnChange: command, Rollback: true}, 2},
		"a debounce":    {spec.ChangeConfig{OnChange: command, Debounce: spec.Debounce{Min: hour}}, 1},
		"a long hold":   {spec.ChangeConfig{Probe: command, Hold: hour}, 2},
		"a long splay":  {spec.ChangeConfig{Timeout: hour, OnChange: command, Probe: command, Splay: hour}, 0},
		"a short splay": {spec.ChangeConfig{Timeout: hour, OnChange: command, Splay: spec.Duration(longSplay)}, 1},
	} {
		for _, entry := range []spec.Entry{&spec.Mirror{ChangeConfig: tc.change}, &spec.Template{ChangeConfig: tc.change}} {
			if got := timeOfCommands(entry); int(got.Hours()) != tc.hours {
				t.Errorf("%s, %T: %s", name, entry, got)
			}
		}
	}
}

func TestServiceWithoutItsAgentFailsForWhatIsKnown(t *testing.T) {
	for args, want := range map[string]int{
		"mirror /a DIR/new/below":                     0,
		"mirror /a/waits.tmpl DIR/waits.tmpl":         0,
		"mirror /a /proc/new":                         8,
		"mirror /a /proc/{self}":                      0,
		"mirror /a DIR/new --state-dir /proc/new":     8,
		"render DIR/waits.tmpl DIR/app.conf":          0,
		"render /stored DIR/app.conf --from-store":    0,
		"render DIR/broken.tmpl DIR/app.conf":         8,
		"render DIR/waits.tmpl /proc/app.conf":        8,
		"render DIR/waits.tmpl DIR/waits.tmpl.d/conf": 0,
	} {
		fakeSystemd(t)
		dir := t.TempDir()
		err := errors.Join(os.WriteFile(dir+"/waits.tmpl", []byte(`{{ key "/later" }}`), 0o600), os.WriteFile(dir+"/broken.tmpl", []byte(`{{ if }}`), 0o600))
		if err != nil {
			t.Fatal(err)
		}
		var stderr strings.Builder
		words := append(strings.Fields(strings.ReplaceAll(args, "DIR", dir)), "--service", "app", "--socket", dir+"/none")
		if code := mirrorProgram.Run(t.Context(), words, strings.NewReader(""), io.Discard, &stderr); code != want {
			t.Errorf("%s: exit code %d: %s", args, code, &stderr)
		}
		if left, _ := os.ReadDir(dir); len(left) != 2 {
			t.Errorf("%s has left %v", args, left)
		}
	}
}
