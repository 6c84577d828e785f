package machines

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"syncagent/agent/config"
	"syncagent/agent/services"
	"syncagent/agent/services/unit"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/commands"
	"syncagent/internal/text/lazyregexp"
)

// machineVariable names the directory of a machine. With it, the test binary is that machine's syncagent or systemctl.
const machineVariable = "TEST_MACHINE"

func TestMain(m *testing.M) {
	dir := os.Getenv(machineVariable)
	switch {
	case dir == "":
		os.Exit(m.Run())
	case filepath.Base(os.Args[0]) == "systemctl":
		os.Exit(systemctl(dir))
	}
	services.StateDir, unit.Files, unit.State, unit.RenderState = dir+"/state", dir+"/units", dir+"/mirrors", dir+"/templates"
	unit.Hidden = lazyregexp.New(`^$`)
	services.Grace, services.Hold, services.LookInterval = 300*time.Millisecond, 100*time.Millisecond, time.Second
	os.Exit(cli.Program{Version: "test", AddCommands: commands.Add}.Run(context.Background(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

// stateDirMu guards services.StateDir in the process of the tests, where it names one host at a time.
var stateDirMu sync.Mutex

// optIn does what `services enable` does before it starts the units, for the host in a directory.
func optIn(ctx context.Context, dir string, cfg *config.Config) error {
	stateDirMu.Lock()
	defer stateDirMu.Unlock()
	defer func(old string) { services.StateDir = old }(services.StateDir)
	services.StateDir = dir + "/state"
	if err := os.MkdirAll(dir+"/units", 0o700); err != nil {
		return err
	}
	return services.NoteIdentity(ctx, cfg)
}

// systemctl passes its arguments to the machine.
func systemctl(dir string) int {
	dial := func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", dir+"/systemd") }
	client := http.Client{Transport: &http.Transport{DialContext: dial}}
	r, err := client.Post("http://systemd/", "text/plain", strings.NewReader(strings.Join(os.Args[1:], " ")))
	if err != nil || r.StatusCode != http.StatusOK {
		return 1
	}
	return 0
}

// machine is a host whose agent, follower and services are real processes. It stands in for their systemd.
type machine struct {
	t         *testing.T
	name, dir string
	cfg       config.Config

	mu      sync.Mutex
	off     bool
	enabled map[string]bool
	running map[string]*exec.Cmd
}

func newMachine(t *testing.T, name, dir string, cfg config.Config) *machine {
	m := &machine{t: t, name: name, dir: dir, cfg: cfg, enabled: map[string]bool{"agent": true, "follower": true}, running: map[string]*exec.Cmd{}}
	self, err := os.Executable()
	must(t, err)
	must(t, os.Symlink(self, dir+"/systemctl"))
	must(t, config.Write(cfg.File, cfg))
	must(t, optIn(t.Context(), dir, &cfg))
	listener, err := net.Listen("unix", dir+"/systemd")
	must(t, err)
	server := &http.Server{Handler: m}
	go server.Serve(listener) //nolint:errcheck // Close ends it
	t.Cleanup(func() {
		m.powerOff()
		server.Close()
		if log, _ := os.ReadFile(dir + "/log"); t.Failed() {
			t.Logf("the end of the log of %s:\n%s", name, log[max(0, len(log)-4000):])
		}
	})
	m.boot()
	return m
}

func (m *machine) command(args ...string) *exec.Cmd {
	self, _ := os.Executable()
	cmd := exec.Command(self, append([]string{"--config", m.cfg.File, "--socket", m.cfg.API.Socket}, args...)...)
	cmd.Env = []string{machineVariable + "=" + m.dir, "HOST=" + m.name, "HOME=" + m.dir, "PATH=" + m.dir + ":" + os.Getenv("PATH"), "GORACE=atexit_sleep_ms=0"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// run runs syncagent, and returns its exit code and all that it has printed.
func (m *machine) run(stdin string, args ...string) (int, string) {
	cmd := m.command(args...)
	cmd.Stdin = strings.NewReader(stdin)
	out, _ := cmd.CombinedOutput()
	return cmd.ProcessState.ExitCode(), string(out)
}

func (m *machine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	text, _ := io.ReadAll(r.Body)
	words := strings.Fields(string(text))
	name := words[len(words)-1]
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.off:
		w.WriteHeader(http.StatusServiceUnavailable)
	case slices.Contains(words, "enable"):
		m.enabled[name] = true
		m.start(name)
	case slices.Contains(words, "disable"):
		delete(m.enabled, name)
		m.stop(name, syscall.SIGTERM)
	case slices.Contains(words, "stop"):
		m.stop(name, syscall.SIGTERM)
	}
}

func (m *machine) start(name string) {
	if m.running[name] != nil {
		return
	}
	cmd := m.command("agent")
	if name == "follower" {
		cmd = m.command("services", "follow")
	}
	if kind, instance, is := strings.Cut(strings.TrimPrefix(name, "syncagent-"), "@"); is {
		cmd = m.command(kind, "", "")
		if kind == unit.Render {
			cmd.Args = append(cmd.Args, "--follow")
		}
		cmd.Env = append(cmd.Env, fmt.Sprintf("XDG_STATE_HOME=%s/syncagent-%s/%s", m.dir, kind, instance))
	}
	log, err := os.OpenFile(m.dir+"/log", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err == nil {
		defer log.Close()
		cmd.Stdout, cmd.Stderr = log, log
		err = cmd.Start()
	}
	if err != nil {
		m.t.Error(err)
		return
	}
	m.running[name] = cmd
}

func (m *machine) stop(name string, signal syscall.Signal) {
	if cmd := m.running[name]; cmd != nil {
		_ = cmd.Process.Signal(signal)
		_ = cmd.Wait()
		delete(m.running, name)
	}
}

// powerOff kills all processes. Their commands end with them.
func (m *machine) powerOff() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.off = true
	m.stop("follower", syscall.SIGKILL)
	for name := range m.running {
		m.stop(name, syscall.SIGKILL)
	}
}

func (m *machine) boot() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.off = false
	for _, name := range slices.Sorted(maps.Keys(m.enabled)) {
		m.start(name)
	}
}

// units describes the services that run.
func (m *machine) units() (all []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	files, _ := filepath.Glob(m.dir + "/units/services/*.yaml")
	for _, file := range files {
		text, _ := os.ReadFile(file)
		settings, _ := config.ParseService(file, text)
		_, name, _ := strings.Cut(strings.TrimSuffix(filepath.Base(file), ".yaml"), "-")
		s := unit.Of(name, settings.Entry)
		runs := m.running[s.Unit()] != nil && m.enabled[s.Unit()]
		all = append(all, fmt.Sprintln(s.Name, s.From, filepath.Base(s.To), "runs:", runs, "breaks:", strings.Contains(string(text), "$HOST")))
	}
	return all
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
