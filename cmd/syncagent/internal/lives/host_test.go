package lives

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"syncagent/agent"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/commands"
	"syncagent/cmd/syncagent/internal/hostcmd"
	"syncagent/p2p"
	"syncagent/test/wire"
)

// The limits are scaled down, so that a short life meets them.
const (
	connections = 3   // members that an agent dials
	chains      = 5   // that a peer may open at once
	awayDays    = 60  // after which an invited host is out
	policyRoom  = 300 // bytes that a full policy has left: its limit is part of the format, so comments use up the rest
)

// machine is a folder with a configuration, an address, and the agent that may run there.
type machine struct {
	t       *testing.T
	network *wire.Network
	place   int
	dir     string
	setName string // in place of the name in the configuration
	chains  int    // in place of that limit

	adjust func(*p2p.Options) // changes those of its agent; may be nil
	log    *slog.Logger       // of its agent; may be nil
	ctx    context.Context    // in which its agent runs; may be nil

	api *http.Transport // nil: the agent does not run
	end func()

	socket *wire.Listener // of the agent that was made last
	ready  chan struct{}  // closed when it serves

	mu     sync.Mutex
	called []string          // the calls that it has got
	notify func(call string) // is told of each call; may be nil
}

func (m *machine) config() string { return filepath.Join(m.dir, "syncagent.yaml") }
func (m *machine) running() bool  { return m.api != nil }

func (m *machine) load() (agent.Config, error) {
	overrides := map[string]string{}
	if m.setName != "" {
		overrides["name"] = m.setName
	}
	c, err := agent.LoadConfig(m.config(), overrides)
	c.API.HTTP, c.Store.MinFree, c.Limits.PeerOrigins = "", 16<<20, cmp.Or(m.chains, chains)
	return c, err
}

// newAgent makes an agent of the machine's configuration, on the network in memory. It closes ready when it serves.
func (m *machine) newAgent(_ agent.Config, o agent.Options) (*agent.Agent, error) {
	c, err := m.load()
	if err != nil {
		return nil, err
	}
	m.socket = wire.NewListener(&net.UnixAddr{})
	o.API, o.Load, o.Poll, o.OnReady = m.socket, m.load, 10*time.Second, func() { close(m.ready) }
	o.Network = func(o *p2p.Options) {
		o.DialTCP, o.ListenTCP, o.Connections = m.network.DialTCP(m.place), m.network.ListenTCP, connections
		if m.adjust != nil {
			m.adjust(o)
		}
	}
	o.Log = cmp.Or(m.log, o.Log)
	if *logs {
		o.Log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug})).With("host", c.Name)
	}
	return agent.New(c, o)
}

func (m *machine) connect() {
	m.api = &http.Transport{DialContext: m.socket.DialContext, DisableCompression: true}
}

// addCommands adds the commands of the program. Its agent runs on the network in memory.
func (m *machine) addCommands(env *cli.Env, root *cobra.Command) {
	commands.Add(env, root)
	if !env.Needs("agent") {
		return
	}
	usual, _, err := root.Find([]string{"agent"})
	must(m.t, err)
	root.RemoveCommand(usual)
	root.AddCommand(hostcmd.AgentOf(env, m.newAgent))
}

// start returns when the agent tells systemd that it has started.
func (m *machine) start() {
	failed := m.launch()
	select {
	case <-m.ready:
	case err := <-failed:
		m.api = nil
		m.t.Fatalf("the agent of %s does not start: %v", m.dir, err)
	}
}

// launch starts the agent, and waits for nothing. The channel gets its result.
func (m *machine) launch() <-chan error {
	m.ready = make(chan struct{})
	a, err := m.newAgent(agent.Config{}, agent.Options{Version: "test"})
	must(m.t, err)
	ctx, cancel := context.WithCancel(cmp.Or(m.ctx, context.Background()))
	done := make(chan error, 1)
	go func() { done <- a.Run(ctx) }()
	m.end = func() {
		cancel()
		if err := <-done; err != nil {
			m.t.Errorf("the agent of %s: %v", m.dir, err)
		}
	}
	m.connect()
	return done
}

// stop is what SIGTERM does. It may be called twice.
func (m *machine) stop() {
	if m.running() {
		m.api.CloseIdleConnections()
		m.api = nil
		m.end()
	}
}

// RoundTrip takes the calls of commands to the agent.
func (m *machine) RoundTrip(r *http.Request) (*http.Response, error) {
	if !m.running() {
		return nil, net.ErrClosed
	}
	m.mu.Lock()
	if name := callOf(r); !slices.Contains(m.called, name) {
		m.called = append(m.called, name)
	}
	if m.notify != nil {
		m.notify(callOf(r))
	}
	m.mu.Unlock()
	return m.api.RoundTrip(r)
}

// onCall has fn called before each call goes to the agent.
func (m *machine) onCall(fn func(call string)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.notify = fn
}

// takeCalls returns the calls that the agent has got since the last time.
func (m *machine) takeCalls() (names []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	names, m.called = m.called, nil
	return names
}

// result is all that the operator learns from a command.
type result struct {
	line, stdout, stderr string
	code                 int
}

func (r result) String() string {
	return fmt.Sprintf("%.150s: exit code %d\n%s", r.line, r.code, r.stderr)
}

// try runs a command on the machine.
func (m *machine) try(args ...string) result { return m.tryUntil(context.Background(), args...) }

// tryUntil is try for a command that the operator interrupts when ctx ends.
func (m *machine) tryUntil(ctx context.Context, args ...string) result {
	return m.tryBy(ctx, m, args...)
}

// tryBy is tryUntil for a command whose calls take some way to the agent.
func (m *machine) tryBy(ctx context.Context, way http.RoundTripper, args ...string) result {
	line := filepath.Base(m.dir) + "$ syncagent " + strings.ReplaceAll(strings.Join(args, " "), filepath.Dir(m.dir)+"/", "")
	if !slices.Contains(args, "--dir") { // which names a configuration, too
		args = append([]string{"--config", m.config()}, args...)
	}
	var stdout, stderr bytes.Buffer
	program := cli.Program{AddCommands: m.addCommands, Transport: way, Poll: 10 * time.Second}
	program.Service, _ = ctx.Value(serviceName{}).(string)
	code := program.Run(ctx, args, strings.NewReader(""), &stdout, &stderr)
	return result{line, strings.TrimSpace(stdout.String()), stderr.String(), code}
}

// run is try for a command that must succeed.
func (m *machine) run(args ...string) result {
	m.t.Helper()
	r := m.try(args...)
	if r.code != cli.ExitOK {
		m.t.Fatal(r)
	}
	return r
}

// decode returns the objects that a command printed with -o json.
func decode[T any](t *testing.T, r result) (all []T) {
	t.Helper()
	for d := json.NewDecoder(strings.NewReader(r.stdout)); d.More(); {
		var one T
		if err := d.Decode(&one); err != nil {
			t.Fatalf("%v\n%v in\n%s", r, err, r.stdout)
		}
		all = append(all, one)
	}
	return all
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
