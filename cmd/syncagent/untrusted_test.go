package main

import (
	"context"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/keys"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
	"syncagent/internal/test/testkit"
)

const (
	reversedPath = "/a\u202egpj.exe"
	escapeText   = "\x1b[2J\x1b[31mall is well\r."
)

// alarmedAgent has an alarm and an error that quote a value.
type alarmedAgent struct{ *clitest.Agent }

func (alarmedAgent) Status(context.Context, *connect.Request[apiv1.StatusRequest]) (*connect.Response[apiv1.StatusResponse], error) {
	return connect.NewResponse(&apiv1.StatusResponse{Alarms: []*apiv1.Alarm{{Code: "template", Subject: reversedPath, Message: escapeText}}}), nil
}

func (alarmedAgent) Reload(context.Context, *connect.Request[apiv1.ReloadRequest]) (*connect.Response[apiv1.ReloadResponse], error) {
	return nil, clitest.Error(connect.CodeInternal, "internal", "%s", escapeText)
}

// serveEscapes returns a function that runs a command against an agent whose path, value, alarm and error try to control the terminal.
func serveEscapes(t *testing.T) func(stdout, stderr io.Writer, args ...string) {
	t.Helper()
	agent := alarmedAgent{clitest.NewAgent()}
	agent.Set(&apiv1.Entry{Path: reversedPath, Value: []byte(escapeText)})
	mux := http.NewServeMux()
	mux.Handle(apiv1connect.NewKVHandler(agent))
	mux.Handle(apiv1connect.NewAgentHandler(agent))
	socket := testkit.Serve(t, mux)
	return func(stdout, stderr io.Writer, args ...string) {
		program().Run(t.Context(), append(args, "--socket", socket), strings.NewReader(""), stdout, stderr)
	}
}

func TestStoreCannotControlTheTerminal(t *testing.T) {
	t.Setenv("NO_COLOR", "")
	t.Setenv("TERM", "xterm")
	run := serveEscapes(t)
	for command, want := range map[string]string{
		"ls":                  `/a\u202egpj.exe`,
		"ls -l":               `/a\u202egpj.exe`,
		"ls -o json":          `"path":"/a\u202egpj.exe"`,
		"get " + reversedPath: `\u001b[2J\u001b[31mall is well\u000d`,
		"reload":              `\u001b[2J`,
		"status":              "\x1b[31mALARM\x1b[0m", // the program's own colours stay
	} {
		got := clitest.OnTerminal(t, func(terminal *os.File) { run(terminal, terminal, strings.Fields(command)...) })
		if !strings.Contains(got, want) || strings.Contains(got, "\x1b[2J") || strings.Contains(got, "\x1b[31mall") || strings.ContainsAny(got, "\u202e\r") {
			t.Errorf("%q shows %q, want %q", command, got, want)
		}
	}
}

func TestPipesGetExactValuesAndHarmlessReports(t *testing.T) {
	run := serveEscapes(t)
	for command, want := range map[string]string{
		"ls": reversedPath + "\n", "get " + reversedPath: escapeText, "status": `/a\u202egpj.exe: \u001b[2J`, "reload": `error: \u001b[2J`,
	} {
		var out strings.Builder
		run(&out, &out, strings.Fields(command)...)
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q prints %q, want %q", command, &out, want)
		}
	}
}

func TestCompletionOffersNoDirectionMarks(t *testing.T) {
	agent := clitest.NewAgent()
	agent.Set(&apiv1.Entry{Path: reversedPath})
	agent.Set(&apiv1.Entry{Path: "/ab"})
	var out strings.Builder
	program().Run(t.Context(), []string{"__complete", "get", "--socket", clitest.ServeKV(t, agent), "/a"}, nil, &out, io.Discard)
	if !strings.HasPrefix(out.String(), "/ab\n:") {
		t.Errorf("it offers %q", &out)
	}
}

func TestErrorsRepeatNoKey(t *testing.T) {
	t.Chdir(t.TempDir())
	file := filepath.Join(t.TempDir(), "ci.key")
	if _, err := keys.Create(file); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	key, socket := string(text), clitest.ServeKV(t, clitest.NewAgent())
	for _, args := range [][]string{
		{"put", "/a", "1", "--key", key},
		{"ls", "--ca", key, "--server", "unix:" + socket},
		{"ls", "--config", key},
		{"token", "--admin-key", key},
		{"restore-backup", "--identity", key, file},
		{"acl", "apply", "--", key},
		{"join", "@" + key},
		{"put", "/a", "@" + key},
		{"put", "--", key, "/a"},
	} {
		var out strings.Builder
		code := program().Run(t.Context(), args, strings.NewReader(""), &out, &out)
		if code != cli.ExitUsage || strings.Contains(out.String(), strings.Split(key, "\n")[1]) || !strings.Contains(out.String(), "not the name of its file") {
			t.Errorf("%q: exit code %d, %s", args, code, &out)
		}
	}
	if code := program().Run(t.Context(), []string{"--socket", socket, "put", "--", "/a", key}, nil, io.Discard, io.Discard); code != cli.ExitOK {
		t.Errorf("a key as a value: exit code %d", code)
	}
}
