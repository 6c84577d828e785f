package policyedit

import (
	"context"
	"testing"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
)

// A short --timeout of acl admit is for hosts that may come yet. A long one is also for an agent that is slow.
func TestTimeOfAdmit(t *testing.T) {
	socket := clitest.ServeSilent(t)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for given, most := range map[time.Duration]time.Duration{time.Second: cli.ShortTimeout, time.Hour: time.Hour} {
		env := &cli.Env{Socket: socket, Timeout: given}
		_, _ = awaitHosts(ended, env, []string{"web2"}, AdmitOptions{}) // its first question fails
		limited, cancel := env.WithShortTimeout(t.Context())
		end, _ := limited.Deadline()
		cancel()
		if left := time.Until(end); left > most || left < most-20*time.Second {
			t.Errorf("--timeout %s: the agent has %s for an answer, want %s", given, left, most)
		}
	}
}
