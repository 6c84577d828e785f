package statuscmd

import (
	"context"
	"io"
	"testing"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
)

// An agent that hangs must not stop a script that asks for the hosts.
func TestHostsOfAnAgentThatFallsSilent(t *testing.T) {
	socket := clitest.ServeSilent(t)
	env := cli.NewEnv(t.Context(), nil, io.Discard, io.Discard)
	env.Socket, env.Timeout = socket, 50*time.Millisecond-cli.ShortTimeout
	for _, words := range [][]string{nil, {"/a"}} {
		patient, cancel := context.WithTimeout(t.Context(), time.Minute)
		if err := runHosts(patient, env, words, hostsOptions{}); err == nil || patient.Err() != nil {
			t.Errorf("hosts %v: it did not end by itself: %v", words, err)
		}
		cancel()
	}
}
