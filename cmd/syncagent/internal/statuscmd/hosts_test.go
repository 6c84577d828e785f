package statuscmd

import (
	"context"
	"testing"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
)

// An agent that hangs must not stop a script that asks for the hosts.
func TestHostsOfAnAgentThatFallsSilent(t *testing.T) {
	socket := clitest.ServeSilent(t)
	env := &cli.Env{Socket: socket, Timeout: 50*time.Millisecond - cli.ShortTimeout}
	for _, words := range [][]string{nil, {"/a"}} {
		patient, cancel := context.WithTimeout(t.Context(), time.Minute)
		if err := runHosts(patient, env, words, hostsOptions{}); err == nil || patient.Err() != nil {
			t.Errorf("hosts %v: it did not end by itself: %v", words, err)
		}
		cancel()
	}
}
