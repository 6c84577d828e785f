package mirrorcmd

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/config"
	"syncagent/agent/services/unit"
	"syncagent/agent/systemd"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
	"syncagent/internal/record"
	"syncagent/internal/sys/safepath"
	"syncagent/internal/test/testkit"
	"syncagent/internal/text/lazyregexp"
	"syncagent/sync/template"
)

// mirrorProgram has only the commands under test.
var mirrorProgram = cli.Program{AddCommands: func(env *cli.Env, root *cobra.Command) { root.AddCommand(Mirror(env), Render(env)) }}

// TestServiceHasTheFlags holds that a service runs with the flags of the command that has made it.
func TestServiceHasTheFlags(t *testing.T) {
	fakeSystemd(t)
	given := []string{
		"--on-change", `printf "%s\n" '$x', \\ >/dev/null; : # not "the end"`, "--check", "first\tline\nsecond line", "--exclude", "*.bak", "--exclude", "a b",
		"--debounce", "1s", "--command-timeout", "1m30s", "--max-delete", "20%", "--file-mode", "0600", "--preserve-mode=false", "--rollback", "--triggers-dir", "/etc/t",
		"--owner", " x ", "--waves", "1,10%,all", "--hold", "20s", "--strict-expiry=false", "--state-dir", "/var/own", "--sign-off", "--service", "web",
	}
	typed, cmd := newMirrorOptions(), &cobra.Command{}
	typed.add(&cli.Env{}, cmd, &typed.settings)
	s := unit.Service{Kind: "mirror", Name: "web", From: "/certs/web", To: `/etc/a "b" $c`}
	err := cmd.ParseFlags(given)
	settings, invalid := serviceSettings(&s, cmd, &typed.settings)
	if err := errors.Join(err, invalid, s.Write(settings)); err != nil {
		t.Fatal(err)
	}

	t.Setenv("XDG_STATE_HOME", "/var/lib/syncagent-mirror/web")
	t.Setenv("PREFIX", "")
	t.Setenv("DIR", "")
	started := newMirrorOptions()
	started.settings.FileMode, started.settings.Group = 0o644, "adm" // from the variables of a drop-in
	args, err := started.load(&cli.Env{}, &started.settings)
	typed.settings.Prefix, typed.settings.Dir, typed.settings.Group = s.From, s.To, "adm"
	if err != nil || !slices.Equal(args, []string{s.From, s.To}) || !reflect.DeepEqual(started.settings, typed.settings) {
		t.Errorf("%q, %v: it starts with\n%+v, not\n%+v", args, err, started.settings, typed.settings)
	}
	if started.stateDir != "/var/own" || !started.signOff || os.Getenv("DIR") != s.To {
		t.Errorf("it starts with %+v, and DIR=%s", started.fileFlags, os.Getenv("DIR"))
	}
}

// The variables of the process would hide those of the mirror, which have the name of the host.
func TestServiceSetsNoVariableWithSelf(t *testing.T) {
	fakeSystemd(t)
	settings, err := config.ParseService("", []byte(`mirrors: [{prefix: "/hosts/{self}", dir: /etc/own}]`))
	s := unit.Service{Kind: "mirror", Name: "web"}
	if err := errors.Join(err, s.Write(settings)); err != nil {
		t.Fatal(err)
	}
	t.Setenv("XDG_STATE_HOME", "/var/lib/syncagent-mirror/web")
	t.Setenv("PREFIX", "")
	t.Setenv("DIR", "")
	started := newMirrorOptions()
	_, err = started.load(&cli.Env{}, &started.settings)
	if prefix, isSet := os.LookupEnv("PREFIX"); err != nil || isSet || os.Getenv("DIR") != "/etc/own" {
		t.Errorf("%v: PREFIX=%s (set: %t), DIR=%s", err, prefix, isSet, os.Getenv("DIR"))
	}
}

func TestServiceNeedsAnUnclaimedTarget(t *testing.T) {
	for _, tc := range []struct {
		dir, mode, state string
		refused          bool
	}{
		{"/etc/a", "pull", "ok", true},
		{"/etc/a", "pull", "held", true},
		{"/etc/a", "template", "incomplete", true},
		{"/etc/a", "pull", "gone", false},
		{"/etc/a", "pull", "failing", false}, // such as a mirror of the agent that may not write there
		{"/etc", "pull", "ok", false},
		{"/etc/a/file", "template", "ok", false},
	} {
		err := checkUnclaimed([]*apiv1.Mirror{{Dir: tc.dir, Mode: tc.mode, State: tc.state}}, "/etc/a")
		if (err != nil) != tc.refused {
			t.Errorf("%+v: %v", tc, err)
		}
	}
}

// mirroringAgent reports one mirror as soon as a service has a file, as if systemd had started it.
type mirroringAgent struct {
	apiv1connect.UnimplementedAgentHandler
	dir   string
	isNew bool
}

func (a mirroringAgent) Status(context.Context, *connect.Request[apiv1.StatusRequest]) (*connect.Response[apiv1.StatusResponse], error) {
	r := &apiv1.StatusResponse{NotSynced: a.isNew}
	if len(safepath.Existing(filepath.Join(unit.Files, "services/mirror-first.yaml"))) > 0 {
		r.Mirrors = []*apiv1.Mirror{{Dir: a.dir, Prefix: "/a", Mode: "pull", State: "ok", Files: 1}}
	}
	return connect.NewResponse(r), nil
}

// oneValue returns an agent that has only /b/key, which makes that path a single file.
func oneValue() *clitest.Agent {
	agent := clitest.NewAgent()
	agent.Set(&apiv1.Entry{Path: "/b/key", Version: record.Version{HLC: 1}.String()})
	return agent
}

// fakeSystemd lets services be made in temporary directories, with a systemctl that does nothing.
func fakeSystemd(t *testing.T) {
	t.Helper()
	oldFiles, oldState, oldHidden := unit.Files, unit.State, unit.Hidden
	t.Cleanup(func() { unit.Files, unit.State, unit.Hidden = oldFiles, oldState, oldHidden })
	unit.Files, unit.State, unit.Hidden = t.TempDir(), t.TempDir(), lazyregexp.New(`^$`)
	bin := t.TempDir()
	if err := os.Symlink("/bin/true", filepath.Join(bin, "systemctl")); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", bin)
	t.Setenv("XDG_STATE_HOME", t.TempDir())
}

func TestServiceCanBeChangedButNotDoubled(t *testing.T) {
	fakeSystemd(t)
	dir := t.TempDir()
	mux := http.NewServeMux()
	mux.Handle(apiv1connect.NewKVHandler(oneValue()))
	mux.Handle(apiv1connect.NewAgentHandler(mirroringAgent{dir: dir}))
	socket := testkit.Serve(t, mux)
	for _, step := range []struct{ args, says string }{
		{"/a DIR --service ..", "want a name"},
		{"/a DIR --service .", "want a name"},
		{"/a DIR --service a/b", "want a name"},
		{"/a DIR --service a.service", "type of the unit"},
		{"/a DIR --service a.timer", "type of the unit"},
		{"/a DIR --service first", "is up to date"},
		{"/a DIR --service first", "is up to date"},
		{"/a DIR --service first --file-mode 0600", "is up to date"},
		{"/b DIR --service second", "already has a mirror"},
		{"/b/key DIR/key --service second --mode both", "already has a mirror"},
	} {
		var stderr strings.Builder
		args := strings.Fields("mirror --socket " + socket + " " + strings.Replace(step.args, "DIR", dir, 1))
		mirrorProgram.Run(t.Context(), args, strings.NewReader(""), io.Discard, &stderr)
		if !strings.Contains(stderr.String(), step.says) {
			t.Errorf("%s: %s", step.args, &stderr)
		}
	}
	text, err := os.ReadFile(filepath.Join(unit.Files, "services/mirror-first.yaml"))
	if err != nil || !strings.Contains(string(text), "600") || len(safepath.Existing(filepath.Join(unit.Files, "services/mirror-second.yaml"))) > 0 {
		t.Errorf("want only the first service, with its new mode: %s, %v", text, err)
	}
}

// A service uses the agent of the system, whatever agent has answered the command that makes it.
func TestServiceStaysOnTheNamedNetwork(t *testing.T) {
	ours, other := record.NetworkID{1}.String(), record.NetworkID{2}.String()
	for _, tc := range []struct {
		name, system, agent string
		code                int
	}{
		{"one network", ours, ours, cli.ExitOK},
		{"another system", other, ours, cli.ExitError},
		{"another agent", ours, other, cli.ExitError},
	} {
		t.Run(tc.name, func(t *testing.T) {
			fakeSystemd(t)
			dir, old := t.TempDir(), systemd.Agent
			t.Cleanup(func() { systemd.Agent = old })
			systemd.Agent.Config = filepath.Join(t.TempDir(), "system.yaml")
			named := filepath.Join(t.TempDir(), "named.yaml")
			err := errors.Join(os.WriteFile(systemd.Agent.Config, []byte("network: "+tc.system), 0o600), os.WriteFile(named, []byte("network: "+ours), 0o600))
			if err != nil {
				t.Fatal(err)
			}
			mux := http.NewServeMux()
			mux.Handle(apiv1connect.NewKVHandler(oneValue()))
			mux.Handle(apiv1connect.NewAgentHandler(mirroringAgent{dir: dir}))
			socket := testkit.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set(api.NetworkHeader, tc.agent)
				mux.ServeHTTP(w, r)
			}))
			var stderr strings.Builder
			args := []string{"mirror", "/a", dir, "--service", "first", "--config", named, "--socket", socket}
			code := mirrorProgram.Run(t.Context(), args, strings.NewReader(""), io.Discard, &stderr)
			made, _ := unit.ReadAll()
			refused := len(made) == 0 && strings.Contains(stderr.String(), ours) && strings.Contains(stderr.String(), other)
			if code != tc.code || refused != (tc.code != cli.ExitOK) {
				t.Errorf("exit code %d, %d services: %s", code, len(made), &stderr)
			}
		})
	}
}

func TestServiceRefusesAUnitThatNeedsAnEnvFile(t *testing.T) {
	fakeSystemd(t)
	systemctl := filepath.Join(os.Getenv("PATH"), "systemctl")
	shows := "#!/bin/sh\necho 'EnvironmentFiles=" + unit.Files + "/mirror-web.env (ignore_errors=no)'"
	if err := errors.Join(os.Remove(systemctl), os.WriteFile(systemctl, []byte(shows), 0o700)); err != nil {
		t.Fatal(err)
	}
	var stderr strings.Builder
	args := []string{"mirror", "--socket", filepath.Join(t.TempDir(), "none"), "/a", t.TempDir(), "--service", "web"}
	code := mirrorProgram.Run(t.Context(), args, strings.NewReader(""), io.Discard, &stderr)
	if code != cli.ExitPrecondition || !strings.Contains(stderr.String(), "systemctl revert syncagent-mirror@web") {
		t.Errorf("exit code %d: %s", code, &stderr)
	}
	if all, _ := unit.ReadAll(); len(all) > 0 {
		t.Errorf("it has stored %v", all)
	}
}

func TestDryRunReadsTheJournalOfTheService(t *testing.T) {
	fakeSystemd(t)
	t.Chdir(t.TempDir())
	elsewhere := t.TempDir()
	for name, args := range map[string]string{"keys": "/keys keys", "jobs": "/jobs jobs --state-dir " + elsewhere} {
		if installed, says := makeService(t, name, args); !installed {
			t.Fatal(says)
		}
	}
	for _, tc := range []struct{ prefix, dir, want string }{
		{"/keys", "keys/", unit.JournalsBelow(unit.State + "/keys")},
		{"/jobs", "jobs", elsewhere},
		{"/jobs", "keys", ""},
		{"/keys", "other", ""},
	} {
		if got := stateOfService(tc.prefix, tc.dir); got != tc.want {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}

func TestServiceOnANewHostWarnsThatItWritesNothingYet(t *testing.T) {
	fakeSystemd(t)
	dir := t.TempDir()
	mux := http.NewServeMux()
	mux.Handle(apiv1connect.NewKVHandler(oneValue()))
	mux.Handle(apiv1connect.NewAgentHandler(mirroringAgent{dir: dir, isNew: true}))
	var stderr strings.Builder
	args := []string{"mirror", "/a", dir, "--service", "first", "--quiet", "--socket", testkit.Serve(t, mux)}
	mirrorProgram.Run(t.Context(), args, strings.NewReader(""), io.Discard, &stderr)
	if !strings.Contains(stderr.String(), "has not finished its first sync") {
		t.Errorf("no warning: %s", &stderr)
	}
}

// endedServices is an agent that accepts the report that a service has ended.
type endedServices struct {
	apiv1connect.UnimplementedMirrorsHandler
}

func (endedServices) ReportMirror(context.Context, *connect.Request[apiv1.ReportMirrorRequest]) (*connect.Response[apiv1.ReportMirrorResponse], error) {
	return connect.NewResponse(&apiv1.ReportMirrorResponse{}), nil
}

// A service that was killed leaves old generations, which may hold a deleted secret.
func TestRemovedServiceLeavesNoGenerations(t *testing.T) {
	for _, ownState := range []bool{false, true} {
		fakeSystemd(t)
		dir, state := t.TempDir(), unit.JournalsBelow(filepath.Join(unit.State, "web"))
		settings := "PREFIX=/a\nDIR=" + dir + "\n"
		if ownState {
			state = t.TempDir()
			settings += "SYNCAGENT_MIRROR_STATE_DIR=" + state + "\n"
		}
		mux := http.NewServeMux()
		mux.Handle(apiv1connect.NewKVHandler(clitest.NewAgent()))
		mux.Handle(apiv1connect.NewMirrorsHandler(endedServices{}))
		env := cli.NewEnv(t.Context(), nil, io.Discard, io.Discard)
		env.Socket = testkit.Serve(t, mux)
		mirrorProgram.Run(t.Context(), []string{"mirror", "/a", dir, "--once", "--state-dir", state, "--socket", env.Socket}, nil, io.Discard, io.Discard)
		journals, _ := filepath.Glob(state + "/*.journal")
		if len(journals) != 1 {
			t.Fatalf("journals: %s", journals)
		}
		const generation = ".syncagent-data-0123456789abcdef"
		own, other := strings.TrimSuffix(journals[0], ".journal")+generation, filepath.Join(state, "other-000000000000"+generation)
		err := errors.Join(os.MkdirAll(own+"/secrets", 0o700), os.Mkdir(other, 0o700), os.WriteFile(unit.Files+"/mirror-web.env", []byte(settings), 0o600))
		if err := errors.Join(err, runServicesRemove(t.Context(), env, []string{"web"})); err != nil {
			t.Fatal(err)
		}
		if left := safepath.Existing(own, other, journals[0]); !slices.Equal(left, []string{other, journals[0]}) {
			t.Errorf("left %s, want the journal and the generation of the other mirror", left)
		}
	}
}

func TestRemovedServiceLeavesNoFileWithATTLUnlessItPublishes(t *testing.T) {
	for mode, stays := range map[string]bool{"": false, "pull": false, "both": true, "push": true} {
		fakeSystemd(t)
		dir, state := t.TempDir(), unit.JournalsBelow(filepath.Join(unit.State, "web"))
		agent := clitest.NewAgent()
		mux := http.NewServeMux()
		mux.Handle(apiv1connect.NewKVHandler(agent))
		mux.Handle(apiv1connect.NewMirrorsHandler(endedServices{}))
		env := cli.NewEnv(t.Context(), nil, io.Discard, io.Discard)
		env.Socket = testkit.Serve(t, mux)
		version := record.Version{HLC: 1}.String()
		agent.Set(&apiv1.Entry{Path: "/a/lasting", Version: version})
		agent.Set(&apiv1.Entry{Path: "/a/token", Version: version, Expires: timestamppb.New(time.Now().Add(time.Hour))})
		mirrorProgram.Run(t.Context(), []string{"mirror", "/a", dir, "--once", "--state-dir", state, "--socket", env.Socket}, nil, io.Discard, io.Discard)
		err := os.WriteFile(unit.Files+"/mirror-web.env", []byte("PREFIX=/a\nDIR="+dir+"\nSYNCAGENT_MIRROR_MODE="+mode+"\n"), 0o600)
		if err := errors.Join(err, runServicesRemove(t.Context(), env, []string{"web"})); err != nil {
			t.Fatal(err)
		}
		left := safepath.Existing(dir+"/lasting", dir+"/token")
		if !slices.Contains(left, dir+"/lasting") || slices.Contains(left, dir+"/token") != stays {
			t.Errorf("mode %q: left %s", mode, left)
		}
	}
}

func TestRemovedTemplateNamesItsValuesWithATTL(t *testing.T) {
	fakeSystemd(t)
	dir, state := t.TempDir(), t.TempDir()
	agent := clitest.NewAgent()
	mux := http.NewServeMux()
	mux.Handle(apiv1connect.NewKVHandler(agent))
	mux.Handle(apiv1connect.NewMirrorsHandler(endedServices{}))
	var stderr strings.Builder
	env := cli.NewEnv(t.Context(), nil, io.Discard, &stderr)
	env.Socket = testkit.Serve(t, mux)
	version := record.Version{HLC: 1}.String()
	agent.Set(&apiv1.Entry{Path: "/a/lasting", Version: version})
	agent.Set(&apiv1.Entry{Path: "/a/token", Version: version, Mode: new(uint32(0o600)), Expires: timestamppb.New(time.Now().Add(time.Hour))})
	s := unit.Service{Kind: unit.Render, Name: "web", From: dir + "/in", To: dir + "/out"}
	err := s.Write(config.Service{Entry: s.NewEntry(), StateDir: state})
	err = errors.Join(err, os.WriteFile(s.From, []byte(`a={{key "/a/lasting"}}{{key "/a/token"}}`), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	go func() {
		for ctx.Err() == nil && (len(safepath.Existing(s.To)) == 0 || !template.RemembersTTL(state)) {
			time.Sleep(10 * time.Millisecond)
		}
		stop()
	}()
	var log strings.Builder
	mirrorProgram.Run(ctx, []string{"render", s.From, s.To, "--follow", "--state-dir", state, "--socket", env.Socket}, nil, io.Discard, &log)
	if err := runServicesRemove(t.Context(), env, []string{"web"}); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(stderr.String(), "any more: /a/token;") || len(safepath.Existing(s.To)) == 0 {
		t.Errorf("the command says %q; the template has logged %q", &stderr, &log)
	}
}
