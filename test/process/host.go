package process

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
)

// Patience bounds every wait. It is no figure of the product: a machine that is busy with other tests needs it.
var Patience = 90 * time.Second

// Host is one machine of an operator: a folder and, while it runs, an agent. A test may change the fields between starts.
// Methods fail the test, except those that return an error, which other goroutines may call, too.
type Host struct {
	T         testing.TB
	Name, Dir string
	Program   string         // the file that it runs
	Enter     []string       // precedes each of its commands: nsenter with the network of the host, for example
	Env       []string       // settings for the agent alone, SYNCAGENT_...=
	Listen    []string       // where other hosts reach it
	Identity  string         // its line in the policy, when it has joined a network
	Client    *client.Client // of its agent
	Agent     *Agent         // nil: none was started, or it was ended by the test
}

// NewHost makes a host of a folder, which may be there. Its agent ends with the test, and if that failed, its log is shown.
func NewHost(t testing.TB, dir string) *Host {
	t.Helper()
	h := &Host{T: t, Name: filepath.Base(dir), Dir: dir, Program: Program}
	err := os.MkdirAll(dir, 0o700)
	if err == nil {
		h.Client, err = client.Dial(filepath.Join(dir, "agent.sock"))
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		h.Client.Close()
		h.Kill()
		if t.Failed() {
			t.Logf("end of the log of %s:\n%s", h.Name, Tail(h.Log(), 6000))
		}
	})
	return h
}

// Config is the file of its configuration.
func (h *Host) Config() string { return filepath.Join(h.Dir, "syncagent.yaml") }

// Data is the folder of what its agent stores.
func (h *Host) Data() string { return filepath.Join(h.Dir, "data") }

// Log is the file of what its agents printed.
func (h *Host) Log() string { return filepath.Join(h.Dir, "agent.log") }

// Configure gives the agent mirrors, from its next start or reload on: "mirrors:" and a list.
func (h *Host) Configure(mirrors string) {
	h.T.Helper()
	config, err := os.ReadFile(h.Config())
	if err != nil {
		h.T.Fatal(err)
	}
	edited := bytes.Replace(config, []byte("\nmirrors: []\n"), []byte("\n"+mirrors), 1)
	if bytes.Equal(edited, config) {
		h.T.Fatalf("%s has mirrors, or no line for them", h.Config())
	}
	if err := os.WriteFile(h.Config(), edited, 0o600); err != nil {
		h.T.Fatal(err)
	}
}

// Command is the program with the configuration of this host. It dies with the test.
func (h *Host) Command(args ...string) *exec.Cmd {
	all := append(append(h.Enter[:len(h.Enter):len(h.Enter)], h.Program), args...)
	return Command(h.Dir, all[0], all[1:]...)
}

// Run runs a command to its end.
func (h *Host) Run(args ...string) (stdout, stderr string, code int) {
	h.T.Helper()
	cmd := h.Command(args...)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	cmd.WaitDelay = Patience
	if err := cmd.Start(); err != nil {
		h.T.Fatal(err)
	}
	stuck := time.AfterFunc(Patience, func() { _ = cmd.Process.Kill() })
	defer stuck.Stop()
	if err := cmd.Wait(); err != nil && !errors.As(err, new(*exec.ExitError)) {
		h.T.Fatalf("%s %s: %v", h.Name, strings.Join(args, " "), err)
	}
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

// Must runs a command that has to succeed, and returns its output.
func (h *Host) Must(args ...string) string {
	h.T.Helper()
	out, errs, code := h.Run(args...)
	if code != 0 {
		h.T.Fatalf("%s: syncagent %s: exit code %d\n%s%s", h.Name, strings.Join(args, " "), code, out, errs)
	}
	return out
}

// Background runs a command beside the test, until that ends; out is its standard output.
func (h *Host) Background(args ...string) (cmd *exec.Cmd, out io.Reader) {
	h.T.Helper()
	cmd = h.Command(args...)
	var errs bytes.Buffer
	cmd.Stderr = &errs
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		h.T.Fatal(err)
	}
	h.T.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
		if h.T.Failed() && errs.Len() > 0 {
			h.T.Logf("%s: syncagent %s: %s", h.Name, strings.Join(args, " "), errs.String())
		}
	})
	return cmd, out
}

// Start runs the agent and waits until it is ready.
func (h *Host) Start() {
	h.T.Helper()
	if err := h.TryStart(); err != nil {
		h.T.Fatal(err)
	}
}

// TryStart is Start for agents that may fail to start.
func (h *Host) TryStart() error {
	cmd := h.Command("agent", "--ready-fd", "3")
	cmd.Env = append(append(cmd.Env, "SYNCAGENT_API_HTTP=127.0.0.1:0"), h.Env...) // many agents share this machine
	a, err := Start(cmd, h.Log(), Patience)
	if err != nil {
		return fmt.Errorf("%s: %w", h.Name, err)
	}
	h.Agent = a
	return nil
}

// Kill ends the agent as a crash does, if one runs.
func (h *Host) Kill() {
	if h.Agent != nil {
		h.Agent.Kill()
		h.Agent = nil
	}
}

// Stop ends the agent as the service manager does; it has to exit with code 0. It returns how long that took.
func (h *Host) Stop() time.Duration {
	h.T.Helper()
	began := time.Now()
	if err := h.Agent.Stop(Patience); err != nil {
		h.T.Fatalf("%s: %v", h.Name, err)
	}
	h.Agent = nil
	return time.Since(began)
}

// Alive reports whether the agent that was started still runs.
func (h *Host) Alive() bool { return h.Agent != nil && h.Agent.Alive() }

// Memory returns a figure of the agent's process in bytes: VmRSS, VmHWM or RssAnon.
func (h *Host) Memory(name string) float64 {
	h.T.Helper()
	size, err := MemoryOf(h.Agent.Process.Pid, name)
	if err != nil {
		h.T.Fatalf("%s of %s: %v", name, h.Name, err)
	}
	return size
}

// MemoryOf is Memory for any process.
func MemoryOf(pid int, name string) (float64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	_, after, _ := strings.Cut(string(status), "\n"+name+":")
	kib, err := strconv.ParseFloat(strings.Fields(after + " none")[0], 64)
	return kib * 1024, err
}

func within() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), Patience)
}

// Put writes one path.
func (h *Host) Put(path, value string) error {
	ctx, cancel := within()
	defer cancel()
	_, err := h.Client.KV.Put(ctx, connect.NewRequest(&apiv1.PutRequest{Path: path, Value: []byte(value)}))
	return err
}

// MustPut is Put, which has to succeed.
func (h *Host) MustPut(path, value string) {
	h.T.Helper()
	if err := h.Put(path, value); err != nil {
		h.T.Fatalf("%s: put %s: %v", h.Name, path, err)
	}
}

// Batch writes paths as one atomic write. An empty value deletes.
func (h *Host) Batch(values map[string]string) error {
	req := &apiv1.BatchRequest{}
	for path, value := range values {
		op := &apiv1.Op{Op: &apiv1.Op_Put{Put: &apiv1.PutRequest{Path: path, Value: []byte(value)}}}
		if value == "" {
			op = &apiv1.Op{Op: &apiv1.Op_Delete{Delete: &apiv1.DeleteRequest{Path: path}}}
		}
		req.Ops = append(req.Ops, op)
	}
	ctx, cancel := within()
	defer cancel()
	_, err := h.Client.KV.Batch(ctx, connect.NewRequest(req))
	return err
}

// MustBatch is Batch, which has to succeed.
func (h *Host) MustBatch(values map[string]string) {
	h.T.Helper()
	if err := h.Batch(values); err != nil {
		h.T.Fatalf("%s: batch: %v", h.Name, err)
	}
}

// List returns every path below a prefix with its value, all of one state.
func (h *Host) List(prefix string) (map[string]string, error) {
	ctx, cancel := within()
	defer cancel()
	values := map[string]string{}
	for e, err := range h.Client.List(ctx, prefix, client.Values()) {
		if err != nil {
			return nil, err
		}
		values[e.Path] = string(e.Value)
	}
	return values, nil
}

// MustList is List, which has to succeed.
func (h *Host) MustList(prefix string) map[string]string {
	h.T.Helper()
	values, err := h.List(prefix)
	if err != nil {
		h.T.Fatalf("%s: list %s: %v", h.Name, prefix, err)
	}
	return values
}

// Shows returns an error unless the host shows value at path.
func (h *Host) Shows(path, value string) error {
	values, err := h.List(path)
	if err == nil && values[path] != value {
		err = fmt.Errorf("%s shows %q at %s, want %q", h.Name, values[path], path, value)
	}
	return err
}

// TryStatus asks the agent for its state.
func (h *Host) TryStatus() (*apiv1.StatusResponse, error) {
	ctx, cancel := within()
	defer cancel()
	res, err := h.Client.Agent.Status(ctx, connect.NewRequest(&apiv1.StatusRequest{}))
	if err != nil {
		return nil, fmt.Errorf("%s: status: %w", h.Name, err)
	}
	return res.Msg, nil
}

// Status is TryStatus, which has to succeed.
func (h *Host) Status() *apiv1.StatusResponse {
	h.T.Helper()
	s, err := h.TryStatus()
	if err != nil {
		h.T.Fatal(err)
	}
	return s
}

// Connected counts the hosts that this one is connected to.
func (h *Host) Connected() (n int, err error) {
	s, err := h.TryStatus()
	for _, p := range s.GetPeers() {
		if p.GetConnected() {
			n++
		}
	}
	return n, err
}
