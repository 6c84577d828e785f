package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
)

// TestCommandsEndWhenTheAgentHangs holds that --timeout works with commands that make many requests.
func TestCommandsEndWhenTheAgentHangs(t *testing.T) {
	dir := t.TempDir()
	socket := filepath.Join(dir, "a.sock")
	l, err := net.Listen("unix", socket) // it takes connections and never answers, like a process that was stopped
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close() //nolint:errcheck // it ends with the test
	if err := errors.Join(os.Mkdir(filepath.Join(dir, "new"), 0o700), os.WriteFile(filepath.Join(dir, "new", "a"), []byte("x"), 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, words := range []string{
		"ls /a", "compact", "rm -r -y /a", "import new /a", "export /a -", "restore /a --at 1m -y", "restore /a --deleted", "mirror /a out --once", "rollout start /a --from new",
	} {
		var stderr bytes.Buffer
		args := append([]string{"--socket", socket, "--timeout", "50ms"}, strings.Fields(words)...)
		for i, word := range args {
			if word == "new" || word == "out" {
				args[i] = filepath.Join(dir, word)
			}
		}
		if code := program().Run(t.Context(), args, strings.NewReader(""), io.Discard, &stderr); code == cli.ExitOK || !strings.Contains(stderr.String(), "no answer in time") || strings.Contains(stderr.String(), "http:") {
			t.Errorf("%s: exit code %d, %s", words, code, stderr.String())
		}
	}
}

// endlessAgent sends answers that never end, and is never silent.
type endlessAgent struct{ *clitest.Agent }

func sendAlways[A any](ctx context.Context, s *connect.ServerStream[A], piece *A) error {
	for ctx.Err() == nil {
		if err := s.Send(piece); err != nil {
			return err
		}
		time.Sleep(time.Millisecond)
	}
	return ctx.Err()
}

func (endlessAgent) Get(context.Context, *connect.Request[apiv1.GetRequest]) (*connect.Response[apiv1.GetResponse], error) {
	return nil, clitest.Error(connect.CodeFailedPrecondition, "too_large", "/a is large")
}

func (endlessAgent) Download(ctx context.Context, _ *connect.Request[apiv1.DownloadRequest], s *connect.ServerStream[apiv1.DownloadResponse]) error {
	return sendAlways(ctx, s, &apiv1.DownloadResponse{Entry: &apiv1.Entry{Path: "/a", Size: 1 << 40}, Data: []byte("x")})
}

func (endlessAgent) List(ctx context.Context, _ *connect.Request[apiv1.ListRequest], s *connect.ServerStream[apiv1.ListResponse]) error {
	return sendAlways(ctx, s, &apiv1.ListResponse{Entries: []*apiv1.Entry{{Path: "/a"}}})
}

func (endlessAgent) Backup(ctx context.Context, _ *connect.Request[apiv1.BackupRequest], s *connect.ServerStream[apiv1.BackupResponse]) error {
	return sendAlways(ctx, s, &apiv1.BackupResponse{Data: []byte("x")})
}

// TestTimeoutBoundsOneAnswer holds that a command with one answer takes no longer than --timeout, also if the agent makes progress.
func TestTimeoutBoundsOneAnswer(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "a.sock")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle(apiv1connect.NewKVHandler(endlessAgent{clitest.NewAgent()}))
	mux.Handle(apiv1connect.NewAgentHandler(endlessAgent{clitest.NewAgent()}))
	s := &http.Server{Handler: mux}
	go s.Serve(l)   //nolint:errcheck // it ends with the test
	defer s.Close() //nolint:errcheck // it ends with the test
	for _, words := range []string{"get /a", "ls /a", "history /a/", "backup -"} {
		var stderr bytes.Buffer
		args := append([]string{"--socket", socket, "--timeout", "100ms"}, strings.Fields(words)...)
		if code := program().Run(t.Context(), args, strings.NewReader(""), io.Discard, &stderr); code != cli.ExitError || !strings.Contains(stderr.String(), "no answer in time") {
			t.Errorf("%s: exit code %d, %s", words, code, stderr.String())
		}
	}
}
