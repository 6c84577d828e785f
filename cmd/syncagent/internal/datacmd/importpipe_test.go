package datacmd

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
)

func TestWaitForANamedPipeCanBeInterrupted(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	done := make(chan int)
	socket := clitest.ServeKV(t, clitest.NewAgent())
	go func() {
		done <- run(ctx, []string{"--socket", socket, "import", pipe, "/app"}, strings.NewReader(""), io.Discard, t.Output())
	}()
	silent, err := os.OpenFile(pipe, os.O_WRONLY, 0) // it returns once the import has opened the pipe
	if err != nil {
		t.Fatal(err)
	}
	interrupt()
	if code := <-done; code == cli.ExitOK {
		t.Error("an interrupted import has succeeded")
	}
	if err := silent.Close(); err != nil {
		t.Fatal(err)
	}

	env := cli.NewEnv(ctx, strings.NewReader(""), io.Discard, io.Discard)
	if _, err := env.Open("input", pipe); !errors.Is(err, context.Canceled) {
		t.Errorf("without a writer: got %v, want an interruption", err)
	}
	last, err := os.OpenFile(pipe, os.O_WRONLY, 0) // it ends the open that still waits
	if err != nil {
		t.Fatal(err)
	}
	if err := last.Close(); err != nil {
		t.Fatal(err)
	}
}
