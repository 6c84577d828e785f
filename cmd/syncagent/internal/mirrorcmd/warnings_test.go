package mirrorcmd

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"
)

// withoutAgent runs a command on a host whose agent is down, and returns its messages.
func withoutAgent(t *testing.T, args string) string {
	t.Helper()
	var stderr strings.Builder
	mirrorProgram.Run(t.Context(), strings.Fields(args+" --socket no.sock"), strings.NewReader(""), io.Discard, &stderr)
	return stderr.String()
}

func TestTemplateWarnsOfTheVariablesThatAServiceLacks(t *testing.T) {
	fakeSystemd(t)
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("PATH", dir)
	for _, name := range []string{"A", "B", "SAME", "OTHER"} {
		t.Setenv(name, "secret")
	}
	if err := os.WriteFile("systemctl", []byte("#!/bin/sh\necho SAME=secret OTHER=secret2"), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ text, flags, want string }{
		{`{{ env "B" }}{{ envOrDefault "A" "x" }}{{ env "NOT_SET" }}`, "--service a", "A, B"},
		{`{{ if keyExists "later" }}{{ "A" | mustEnv }}{{ end }}`, "--service a", "A"},
		{`{{ env (toUpper "a") }}`, "--service a", "A"},
		{`{{ getv "/missing" }}{{ getenv "A" }}`, "--service a --functions confd", "A"},
		{`{{ env "SAME" }}{{ env "OTHER" }}`, "--service a", "OTHER"},
		{`{{ env "A" }}`, "--dry-run", "A"},
		{`{{ env "A" }}`, "", ""},
		{`{{ print "A" }}`, "--service a", ""},
	} {
		if err := os.WriteFile("template", []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		said := withoutAgent(t, "render template file "+c.flags)
		_, names, _ := strings.Cut(said, "the template reads ")
		names, _, _ = strings.Cut(names, "\n")
		if names != c.want || strings.Contains(said, "secret") {
			t.Errorf("%s %s: want a warning of %q, got %s", c.text, c.flags, c.want, said)
		}
	}
}

func TestMirrorWarnsInTheDirectoryOfAnotherUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	fakeSystemd(t)
	t.Chdir(t.TempDir())
	if err := errors.Join(os.Mkdir("own", 0o755), os.Mkdir("other", 0o755), os.Chown("other", 7, 7)); err != nil {
		t.Fatal(err)
	}
	for args, warns := range map[string]bool{"other": true, "other --owner 7": false, "other --mode push": false, "own": false} {
		said := withoutAgent(t, "mirror --dry-run /a "+args)
		if strings.Contains(said, "will belong to root") != warns {
			t.Errorf("%s: %s", args, said)
		}
	}
}
