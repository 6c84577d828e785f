package valuecmd

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
	"syncagent/cmd/syncagent/internal/writer"
)

// The options alone say what a command does, and none of them stays for the next one.
func TestWriteOptionsAreOfOneCommand(t *testing.T) {
	t.Parallel()
	env := cliOf(t, clitest.NewAgent())
	for _, test := range []struct {
		options writer.Options
		exit    int
	}{
		{writer.Options{Wait: "all"}, cli.ExitReplicas}, // the fake knows no other hosts
		{writer.Options{Stage: "mirrored"}, cli.ExitUsage},
		{writer.Options{Key: filepath.Join(t.TempDir(), "missing")}, cli.ExitError},
		{writer.Options{}, cli.ExitOK},
	} {
		exit := cli.ExitOK
		err := runPut(t.Context(), env, []string{"/a", "value"}, putOptions{Options: test.options})
		if err != nil {
			exit = cli.ExitCode(cli.Classify(t.Context(), err))
		}
		if exit != test.exit {
			t.Errorf("%+v: exit code %d, want %d: %v", test.options, exit, test.exit, err)
		}
	}
}

// withoutModes is an agent that takes writes, but fails when it is asked for the mode of a path.
type withoutModes struct{ *clitest.Agent }

func (withoutModes) Clock(context.Context, *connect.Request[apiv1.ClockRequest]) (*connect.Response[apiv1.ClockResponse], error) {
	return nil, clitest.Error(connect.CodeInternal, "internal", "the store cannot be read")
}

func TestPrivateInputIsNotWrittenIfItsPathMayBeNew(t *testing.T) {
	t.Parallel()
	name := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(name, []byte("secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	input, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = input.Close() })
	agent := withoutModes{clitest.NewAgent()}
	env := cli.NewEnv(t.Context(), input, io.Discard, io.Discard)
	env.Socket = clitest.ServeKV(t, agent)
	err = runPut(t.Context(), env, []string{"/password", "-"}, putOptions{})
	if err == nil || len(agent.Paths()) > 0 {
		t.Errorf("the put has written %q: %v", agent.Paths(), err)
	}
}
