package datacmd

import (
	"archive/tar"
	"bytes"
	"context"
	"io"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
)

// readerFunc is a reader of one call.
type readerFunc func(p []byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// TestImportKeepsWhatOthersAddMeanwhile holds that --delete deletes only what the store had when the import began.
func TestImportKeepsWhatOthersAddMeanwhile(t *testing.T) {
	agent := clitest.NewAgent()
	socket := clitest.ServeKV(t, agent)
	agent.Set(&apiv1.Entry{Path: "/app/old", Version: "1"})
	input, read := strings.NewReader(`{"op": "put", "path": "/a", "value": "1"}`+"\n"), false
	stdin := readerFunc(func(p []byte) (int, error) {
		if !read {
			agent.Set(&apiv1.Entry{Path: "/app/new", Version: "2"})
		}
		read = true
		return input.Read(p)
	})
	var stderr bytes.Buffer
	if code := run(t.Context(), []string{"--socket", socket, "import", "-", "/app", "--delete", "--trust-pipe"}, stdin, io.Discard, &stderr); code != cli.ExitOK {
		t.Fatalf("exit code %d: %s", code, stderr.String())
	}
	if got := agent.Paths(); !slices.Equal(got, []string{"/app/a", "/app/new"}) {
		t.Errorf("the store has %s", got)
	}
}

// interrupting is an agent that interrupts the command at its second write.
type interrupting struct {
	*clitest.Agent
	interrupt func()
}

func (a interrupting) Batch(ctx context.Context, r *connect.Request[apiv1.BatchRequest]) (*connect.Response[apiv1.WriteResponse], error) {
	if len(a.Paths()) == 0 {
		return a.Agent.Batch(ctx, r)
	}
	a.interrupt()
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestInterruptedImportSaysWhatItWrote(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	agent := interrupting{clitest.NewAgent(), interrupt}
	var stderr strings.Builder
	code := run(ctx, []string{"--socket", clitest.ServeKV(t, agent), "import", "-", "/app"}, tarOf(t, numbered("f", 2500)), io.Discard, &stderr)
	if code != cli.ExitInterrupted || !strings.Contains(stderr.String(), "wrote at least 1000 paths") {
		t.Errorf("exit code %d: %s", code, stderr.String())
	}
}

func TestImportWithDeleteDoesNotKeepAStreamInMemory(t *testing.T) {
	agent := clitest.NewAgent()
	agent.Set(&apiv1.Entry{Path: "/app/a", Version: "1"})
	agent.Set(&apiv1.Entry{Path: "/app/b", Version: "1"})
	const size = 64 << 20
	var header bytes.Buffer
	if err := tar.NewWriter(&header).WriteHeader(&tar.Header{Name: "large", Mode: 0o644, Size: size}); err != nil {
		t.Fatal(err)
	}
	in := newEndless(header.String(), size, string(make([]byte, 1024)))
	run(t.Context(), []string{"--socket", clitest.ServeKV(t, agent), "import", "-", "/app", "--delete"}, in, io.Discard, t.Output())
	if len(agent.Paths()) > 0 || in.peak > size/2 { // the fake agent refuses large values, after it has read them
		t.Errorf("the store has %s, after a heap of %d MiB", agent.Paths(), in.peak>>20)
	}
}
