package main

import (
	"io"
	"path/filepath"
	"strings"
	"testing"

	"syncagent/agent/api/v1/apiv1connect"
)

// cliOf returns a command line without a terminal that talks to a fake agent.
func cliOf(t *testing.T, agent apiv1connect.KVHandler) *cli {
	t.Helper()
	return &cli{
		socket: listenFake(t, agent), stdin: &input{t.Context(), strings.NewReader("")}, stdout: &output{w: io.Discard}, stderr: io.Discard,
	}
}

// The options alone say what a command does, and none of them stays for the next one.
func TestWriteOptionsAreOfOneCommand(t *testing.T) {
	t.Parallel()
	c := cliOf(t, newFakeAgent())
	for _, test := range []struct {
		options writeOptions
		exit    int
	}{
		{writeOptions{wait: "all"}, exitReplicas}, // the fake knows no other hosts
		{writeOptions{stage: "mirrored"}, exitUsage},
		{writeOptions{key: filepath.Join(t.TempDir(), "missing")}, exitError},
		{writeOptions{}, exitOK},
	} {
		exit := exitOK
		err := c.runPut(t.Context(), []string{"/a", "value"}, putOptions{writeOptions: test.options})
		if err != nil {
			exit = exitCode(classify(t.Context(), err))
		}
		if exit != test.exit {
			t.Errorf("%+v: exit code %d, want %d: %v", test.options, exit, test.exit, err)
		}
	}
}
