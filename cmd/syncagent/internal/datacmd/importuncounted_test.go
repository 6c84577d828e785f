package datacmd

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/clitest"
)

// uncountingAgent lists and writes, but refuses to count.
type uncountingAgent struct{ *clitest.Agent }

func (uncountingAgent) Count(context.Context, *connect.Request[apiv1.CountRequest]) (*connect.Response[apiv1.CountResponse], error) {
	return nil, errors.New("no count")
}

func TestFailedCountDeletesNothingOfTheInput(t *testing.T) {
	agent := uncountingAgent{clitest.NewAgent()}
	names := []string{"key", "..data/key", ".git/HEAD"}
	for _, name := range names {
		agent.Set(&apiv1.Entry{Path: "/tls/" + name, Version: "1"})
	}
	before := agent.Paths()
	agent.Set(&apiv1.Entry{Path: "/tls/gone", Version: "1"})

	var stderr strings.Builder
	command := []string{"--socket", clitest.ServeKV(t, agent), "import", "-", "/tls", "--delete"}
	code := run(t.Context(), command, tarOf(t, names), io.Discard, &stderr)
	if after := agent.Paths(); !slices.Equal(after, before) {
		t.Errorf("the store has %q, want %q", after, before)
	}
	if code != 0 || !strings.Contains(stderr.String(), "--include ..data") {
		t.Errorf("exit code %d, want 0 and the way to update ..data: %s", code, &stderr)
	}
}
