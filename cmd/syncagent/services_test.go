package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	apiv1 "syncagent/agent/api/v1"
)

// TestServiceHasTheFlags holds that a service gets the flags of its command, as the variables in its file set them.
func TestServiceHasTheFlags(t *testing.T) {
	given := []string{
		"--on-change", `printf "%s\n" '$x' \\ >/dev/null; : # not "the end"`, "--check", "first line\nsecond line", "--exclude", "*.bak", "--exclude", "a b",
		"--debounce", "1s", "--command-timeout", "1m30s", "--max-delete", "20%", "--file-mode", "0600", "--preserve-mode", "--rollback", "--triggers-dir", "/etc/t",
		"--owner", " x ", "--waves", "1,10%,all", "--hold", "20s", "--service", "web",
	}
	root := (&cli{}).rootCmd()
	typed, _, err := root.Find([]string{"mirror"})
	if err != nil {
		t.Fatal(err)
	}
	if err := typed.ParseFlags(given); err != nil {
		t.Fatal(err)
	}
	s := service{"mirror", "web", "/certs/web", `/etc/a "b" $c`}
	text, err := s.settings(typed)
	if err != nil {
		t.Fatal(err)
	}

	started, _, _ := (&cli{}).rootCmd().Find([]string{"mirror"})
	for _, line := range strings.Split(strings.TrimSuffix(text, "\"\n"), "\"\n") {
		name, value, _ := strings.Cut(line, `="`)
		started.Flags().VisitAll(func(f *pflag.Flag) {
			if envName(started, f) != name {
				return
			}
			if err := setFromText(started, f, escaped.ReplaceAllString(value, "$1")); err != nil {
				t.Errorf("%s: %v", line, err)
			}
		})
	}
	typed.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if got := started.Flags().Lookup(f.Name); f.Name != "service" && got.Value.String() != f.Value.String() {
			t.Errorf("--%s %q is %q in the service", f.Name, f.Value, got.Value)
		}
	})

	file := filepath.Join(t.TempDir(), "mirror-web.env")
	for _, text := range []string{text, "# of a user\nDIR='/etc/a \"b\" $c'\n PREFIX=/certs/web \n"} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := readService(file); err != nil || got != s {
			t.Errorf("read %+v, %v from\n%s", got, err, text)
		}
	}
}

func TestServiceNeedsAnUnclaimedTarget(t *testing.T) {
	for _, tc := range []struct {
		dir, mode, state string
		refused          bool
	}{
		{"/etc/a", "pull", "ok", true},
		{"/etc/a", "pull", "held", true},
		{"/etc/a", "template", "incomplete", true},
		{"/etc/a", "pull", "gone", false},
		{"/etc/a", "pull", "failing", false}, // such as a mirror of the agent that may not write there
		{"/etc", "pull", "ok", false},
		{"/etc/a/file", "template", "ok", false},
	} {
		err := checkUnclaimed([]*apiv1.Mirror{{Dir: tc.dir, Mode: tc.mode, State: tc.state}}, "/etc/a")
		if (err != nil) != tc.refused {
			t.Errorf("%+v: %v", tc, err)
		}
	}
}
