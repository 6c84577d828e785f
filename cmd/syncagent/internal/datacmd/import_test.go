package datacmd

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"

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
	if code := run(t.Context(), []string{"--socket", socket, "import", "-", "/app", "--delete"}, stdin, io.Discard, &stderr); code != cli.ExitOK {
		t.Fatalf("exit code %d: %s", code, stderr.String())
	}
	if got := agent.Paths(); !slices.Equal(got, []string{"/app/a", "/app/new"}) {
		t.Errorf("the store has %s", got)
	}
}
