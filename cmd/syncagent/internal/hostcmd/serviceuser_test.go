package hostcmd

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"syncagent/agent/systemd"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/text/usertext"
)

// packagedHost makes a directory look like a host whose service runs as the user nobody. It returns the directory.
func packagedHost(t *testing.T, settings string) string {
	t.Helper()
	uid, err := usertext.User("nobody")
	if err != nil || os.Geteuid() != 0 {
		t.Skip("this needs root, and the user nobody")
	}
	dir, old := t.TempDir(), systemd.Agent
	t.Cleanup(func() { systemd.Agent = old })
	systemd.Agent = systemd.Service{User: "nobody", Config: filepath.Join(dir, "syncagent.yaml"), Unit: dir, RunDir: dir}
	unitSays(t, "")
	data := filepath.Join(dir, "data")
	if err := errors.Join(
		os.Chmod(filepath.Dir(dir), 0o755), os.Chmod(dir, 0o755), os.Mkdir(data, 0o700), os.Chown(data, uid, -1),
		os.WriteFile(systemd.Agent.Config, []byte("data_dir: data\n"+settings), 0o644), os.Chmod(systemd.Agent.Config, 0o644),
	); err != nil {
		t.Fatal(err)
	}
	return dir
}

// unitSays replaces systemctl by a program that prints this text.
func unitSays(t *testing.T, text string) {
	t.Helper()
	bin := t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "systemctl"), []byte("#!/bin/sh\necho '"+text+"'\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
}

// onHost runs a command with the service's configuration.
func onHost(ctx context.Context, args ...string) (code int, stderr string) {
	add := func(env *cli.Env, root *cobra.Command) {
		config := Config(env)
		config.AddCommand(ConfigCheck(env), ConfigPrepare(env))
		root.AddCommand(Agent(env), Reload(env), config)
	}
	var out bytes.Buffer
	code = cli.Program{AddCommands: add}.Run(ctx, append(args, "--config", systemd.Agent.Config), strings.NewReader(""), io.Discard, &out)
	return code, out.String()
}

func TestRootRunsNoAgentInTheDataOfTheService(t *testing.T) {
	for name, change := range map[string]func(data string) error{
		"service":      func(string) error { return nil },
		"root's data":  func(data string) error { return os.Chown(data, 0, 0) },
		"other's data": func(data string) error { return os.Chown(data, 1234, 0) },
		"root ran it before": func(data string) error {
			return errors.Join(os.Mkdir(data+"/store", 0o700), os.WriteFile(data+"/store/000001.sst", nil, 0o600))
		},
		"container": func(data string) error { systemd.Agent.RunDir = data + "/none"; return nil },
	} {
		t.Run(name, func(t *testing.T) {
			if err := change(filepath.Join(packagedHost(t, ""), "data")); err != nil {
				t.Fatal(err)
			}
			want := "belongs to no network yet" // the next check
			if name == "service" {
				want = "systemctl start syncagent"
			}
			if _, got := onHost(t.Context(), "agent"); !strings.Contains(got, want) {
				t.Errorf("got %s, want %s", got, want)
			}
		})
	}
}

func TestHintNamesTheService(t *testing.T) {
	packagedHost(t, "api: {socket: agent.sock}")
	if _, got := onHost(t.Context(), "reload"); !strings.Contains(got, "start it with systemctl start syncagent,") {
		t.Error(got)
	}
}

func TestConfigCheckReadsAsTheService(t *testing.T) {
	for file, want := range map[string]int{".": cli.ExitUsage, "triggers": cli.ExitUsage, "triggers/t.json": cli.ExitUsage, "token": cli.ExitOK, "tmpl": cli.ExitOK} {
		t.Run(file, func(t *testing.T) {
			dir := packagedHost(t, "api: {token_file: token}\nmirrors: [{prefix: /a, dir: out/a, triggers_dir: triggers}]\ntemplates: [{source: tmpl, destination: out/b}]")
			t.Chdir(dir)
			err := errors.Join(os.Mkdir("triggers", 0o755), os.Chmod("triggers", 0o755))
			for name, text := range map[string]string{"triggers/t.json": `{"path": "/a", "command": "true"}`, "token": strings.Repeat("x", 32), "tmpl": "x"} {
				err = errors.Join(err, os.WriteFile(name, []byte(text), 0o644), os.Chmod(name, 0o644))
			}
			if code, got := onHost(t.Context(), "config", "check"); err != nil || code != cli.ExitOK || strings.Contains(got, "nobody") {
				t.Fatalf("while all is readable: %v, exit code %d: %s", err, code, got)
			}
			if err := os.Chmod(file, 0o700); err != nil {
				t.Fatal(err)
			}
			if code, got := onHost(t.Context(), "config", "check"); code != want || !strings.Contains(got, "user nobody") || !strings.Contains(got, file) {
				t.Errorf("exit code %d, want %d: %s", code, want, got)
			}
		})
	}
}

func TestConfigCheckKnowsWhatADropInGrants(t *testing.T) {
	dir := packagedHost(t, "")
	if err := errors.Join(os.Chown(dir, 0, 4321), os.Chmod(dir, 0o750)); err != nil {
		t.Fatal(err)
	}
	for says, want := range map[string]int{"1234": cli.ExitUsage, "1234 4321": cli.ExitOK, "cap_net_bind_service": cli.ExitUsage, "cap_dac_read_search": cli.ExitOK} {
		unitSays(t, says)
		if code, got := onHost(t.Context(), "config", "check"); code != want {
			t.Errorf("with %s: exit code %d, want %d: %s", says, code, want, got)
		}
	}
}

func TestPrepareSharesOnlyTheConfigurationAndAnInvitation(t *testing.T) {
	dir := packagedHost(t, "invitation_file: shadow\nbootstrap: [web1:7424]\n")
	shadow := filepath.Join(dir, "shadow")
	if err := errors.Join(os.WriteFile(shadow, []byte("root:secret"), 0o600), os.Chmod(systemd.Agent.Config, 0o600)); err != nil {
		t.Fatal(err)
	}
	if code, got := onHost(t.Context(), "config", "prepare"); code != cli.ExitOK || !strings.Contains(got, shadow) || strings.Contains(got, "root:secret") {
		t.Errorf("exit code %d: %s", code, got)
	}
	for file, want := range map[string]os.FileMode{systemd.Agent.Config: 0o640, shadow: 0o600} {
		if info, err := os.Stat(file); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: %v, %v; want mode %o", file, info, err, want)
		}
	}
}
