package services

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/client"
	"syncagent/agent/config"
	"syncagent/agent/keys"
	"syncagent/agent/services/unit"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
	"syncagent/internal/text/lazyregexp"
	"syncagent/sync/mirror"
)

var network = record.NetworkID{1}

func key(name string) ed25519.PrivateKey {
	seed := sha256.Sum256([]byte(name))
	return ed25519.NewKeyFromSeed(seed[:])
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fakeSystemctl keeps a log. It answers a question about a unit with the line in a file, see testHost.setUnit.
const fakeSystemctl = `#!/bin/sh
echo "$@" >>"$0.log"
if [ -e "$0.$1.$2" ]; then read -r word <"$0.$1.$2"; echo "$word"; exit 3; fi
`

// testHost is a host that has opted in, with a systemctl that only keeps a log. It is also its own agent, and gives the verdicts of its units.
type testHost struct {
	t       *testing.T
	dir     string
	env     *Env
	cfg     config.Config
	mu      sync.Mutex
	policy  []byte
	state   string   // of all units
	history [][]byte // of the copy for @web, the newest first
	locks   testLocks
	stops   []string          // the names in each list of services that a trial has announced to stop
	events  chan *apiv1.Event // for the watch; nil ends it
}

// newHost returns the host web1, in the group @web, or with invited a host that has the invitation of that name.
func newHost(t *testing.T, invited string) *testHost {
	t.Helper()
	h := &testHost{t: t, dir: t.TempDir(), state: "ok", cfg: config.Default(), events: make(chan *apiv1.Event)}
	oldDir, oldFiles, oldState, oldRender, oldHidden, oldGrace, oldRead := StateDir, unit.Files, unit.State, unit.RenderState, unit.Hidden, Grace, readTrial
	t.Cleanup(func() {
		StateDir, unit.Files, unit.State, unit.RenderState, unit.Hidden, Grace, readTrial = oldDir, oldFiles, oldState, oldRender, oldHidden, oldGrace, oldRead
	})
	StateDir, unit.State, unit.RenderState, unit.Hidden = h.dir+"/state", h.dir+"/mirrors", h.dir+"/templates", lazyregexp.New(`^$`)
	Hold, LookInterval = 100*time.Millisecond, time.Second
	unit.Files, Grace, readTrial = h.dir, 0, h.verdict
	must(t, os.WriteFile(h.dir+"/systemctl", []byte(fakeSystemctl), 0o700))
	programs := t.TempDir() // a new name in a directory of PATH counts as installed software, and h.dir gets many
	must(t, os.WriteFile(programs+"/systemctl", []byte("#!/bin/sh\nexec '"+h.dir+"/systemctl' \"$@\"\n"), 0o700))
	t.Setenv("PATH", programs+":"+os.Getenv("PATH"))

	h.cfg.File, h.cfg.Network, h.cfg.Admins = h.dir+"/syncagent.yaml", network.String(), []string{record.KeyOf(key("admin")).String()}
	h.cfg.DataDir = t.TempDir()
	must(t, config.Write(h.cfg.File, h.cfg))
	if invited == "" {
		h.writeKey(h.cfg.IdentityFile(), "web1")
	} else {
		h.writeKey(h.cfg.IdentityFile(), "guest")
		h.writeKey(h.cfg.InvitationFile(), invited)
	}
	must(t, NoteIdentity(t.Context(), &h.cfg))
	must(t, os.Mkdir(publishedDir(), 0o700))

	mux := http.NewServeMux()
	mux.Handle(apiv1connect.PolicyShowProcedure, connect.NewUnaryHandler(apiv1connect.PolicyShowProcedure, h.show))
	mux.Handle(apiv1connect.MirrorsReportMirrorProcedure, connect.NewUnaryHandler(apiv1connect.MirrorsReportMirrorProcedure, h.reportMirror))
	mux.Handle(apiv1connect.KVHistoryProcedure, connect.NewUnaryHandler(apiv1connect.KVHistoryProcedure, h.versions))
	mux.Handle(apiv1connect.KVWatchProcedure, connect.NewServerStreamHandler(apiv1connect.KVWatchProcedure, h.watch))
	h.env = envAt(t, testkit.Serve(t, mux))
	h.env.ConfigFile = h.cfg.File
	h.showPolicy(policyText(2, "group @web web1"), "admin")
	return h
}

// testLog keeps the messages as lines.
type testLog struct{ strings.Builder }

func (l *testLog) Note(format string, args ...any) { fmt.Fprintf(l, format+"\n", args...) }
func (l *testLog) Warn(format string, args ...any) { l.Note("warning: "+format, args...) }

// envAt returns an environment whose agent has this socket.
func envAt(t *testing.T, socket string) *Env {
	t.Helper()
	agent, err := client.Dial(socket)
	must(t, err)
	return &Env{Agent: agent, Log: &testLog{}, Socket: socket}
}

func (h *testHost) writeKey(file, name string) {
	text, err := keys.Encode(key(name))
	must(h.t, err)
	must(h.t, os.WriteFile(file, text, 0o600))
}

func policyText(serial int, lines ...string) []byte {
	return fmt.Appendf(nil, "syncagent-policy 1\nnetwork %s\nserial %d\nidentity web1 %s\nidentity db1 %s\ngroup @db db1\nweb1 peer\n@db peer\n%s\n",
		network, serial, record.KeyOf(key("web1")), record.KeyOf(key("db1")), strings.Join(lines, "\n"))
}

func (h *testHost) showPolicy(text []byte, signer string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.policy = acl.Sign(text, network, key(signer))
}

func (h *testHost) show(context.Context, *connect.Request[apiv1.ShowRequest]) (*connect.Response[apiv1.ShowResponse], error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return connect.NewResponse(&apiv1.ShowResponse{Signed: h.policy, Guests: "group @db web1\n"}), nil // unsigned, so it counts for nothing
}

func (h *testHost) setHistory(values ...[]byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.history = values
}

func (h *testHost) versions(context.Context, *connect.Request[apiv1.HistoryRequest]) (*connect.Response[apiv1.HistoryResponse], error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := &apiv1.HistoryResponse{}
	for _, value := range h.history {
		r.Entries = append(r.Entries, &apiv1.Entry{Value: value})
	}
	return connect.NewResponse(r), nil
}

func (h *testHost) watch(ctx context.Context, _ *connect.Request[apiv1.WatchRequest], out *connect.ServerStream[apiv1.WatchResponse]) error {
	for e := (&apiv1.Event{Type: apiv1.EventType_EVENT_TYPE_SYNCED}); e != nil; {
		if err := out.Send(&apiv1.WatchResponse{Events: []*apiv1.Event{e}}); err != nil {
			return err
		}
		select {
		case e = <-h.events:
		case <-ctx.Done():
			return nil
		}
	}
	return nil
}

func (h *testHost) verdict(mirror.StateDir) (t mirror.SettingsTrial, _ error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t.Verdict.Result = progress.ResultPassed
	if h.state != "ok" {
		t.Verdict, t.Detail = progress.Verdict{Result: progress.ResultRefused, Why: "it is " + h.state}, "the output"
	}
	return t, nil
}

func (h *testHost) setState(state string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.state = state
}

// mirrorsFile returns a file in which @web has a mirror for each of these settings, which begin with its name. @db has the mirror db.
func mirrorsFile(settings ...string) []byte {
	text := "\"@db\": {mirrors: [{name: db, prefix: /db, dir: /srv/db}]}\n\"@web\":\n  mirrors:\n"
	for _, s := range settings {
		name, _, _ := strings.Cut(s, ",")
		text += fmt.Sprintf("    - {prefix: /%s, dir: /srv/%[1]s, name: %s}\n", name, s)
	}
	return []byte(text)
}

func signed(serial uint64, settings ...string) []byte {
	return Sign(mirrorsFile(settings...), network, serial, key("admin")).Encode()
}

// place puts a value into the mirror's directory as the copy of @web; nil removes it.
func (h *testHost) place(value []byte) { h.placeFor("@web", value) }

func (h *testHost) placeFor(group string, value []byte) {
	file := filepath.Join(publishedDir(), group)
	if value == nil {
		must(h.t, os.Remove(file))
		return
	}
	must(h.t, os.WriteFile(file, value, 0o600))
}

// take does what the mirror does with a value, up to a rollback.
func (h *testHost) take(value []byte) error {
	h.place(value)
	if err := Check(h.t.Context(), h.env); err != nil {
		return err
	}
	return Make(h.t.Context(), h.env)
}

// look does what the follower does between changes.
func (h *testHost) look() error {
	return withHost(h.t.Context(), h.env, func(locked *host) error { return locked.follow(h.t.Context(), false) })
}

// wantUnits fails unless the host has exactly the services with these names.
func (h *testHost) wantUnits(want string) {
	h.t.Helper()
	all, err := unit.ReadAll()
	must(h.t, err)
	var names []string
	for _, s := range all {
		names = append(names, s.Name)
	}
	if got := strings.Join(names, " "); got != want {
		h.t.Errorf("the services are %q, want %q", got, want)
	}
}

// settingsOfA returns the file of the mirror a.
func (h *testHost) settingsOfA() string {
	text, _ := os.ReadFile(h.dir + "/services/mirror-a.yaml")
	return string(text)
}

func (h *testHost) report() report {
	r, err := readState[report](reportFile)
	must(h.t, err)
	return r
}

// stopped returns the units that were stopped since the last call.
func (h *testHost) stopped() string {
	log, _ := os.ReadFile(h.dir + "/systemctl.log")
	must(h.t, os.WriteFile(h.dir+"/systemctl.log", nil, 0o600))
	return strings.Join(regexp.MustCompile(`(?m)(stop|disable) .*$`).FindAllString(string(log), -1), "; ")
}

func wantText(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) || want == "" && got != "" {
		t.Errorf("got %q, want %q", got, want)
	}
}
