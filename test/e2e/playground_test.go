package e2e

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"syncagent/test/process"
)

// TestPlayground does what `syncagent playground` says, and interrupts it as Ctrl-C does.
func TestPlayground(t *testing.T) {
	t.Parallel()
	cmd := process.Command(process.TempDir(t), process.Program, "playground") // with the configuration of another agent
	cmd.Env = append(cmd.Env, "TMPDIR="+process.TempDir(t))
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	stuck := time.AfterFunc(process.Patience, func() { _ = cmd.Process.Kill() })
	defer stuck.Stop()
	config, typed := "", ""
	for lines := bufio.NewScanner(out); lines.Scan() && !strings.HasPrefix(lines.Text(), "Ctrl-C"); {
		if _, file, ok := strings.Cut(lines.Text(), "export SYNCAGENT_CONFIG="); ok {
			config = file
		}
		if strings.HasPrefix(lines.Text(), "  export ") || strings.Contains(lines.Text(), "syncagent put") {
			typed += lines.Text() + "\n"
		}
	}
	if config == "" {
		t.Fatal("it names no configuration")
	}
	dir := filepath.Dir(filepath.Dir(config))
	other := exec.Command("sh", "-ec", typed)
	other.Env = []string{"PATH=" + t.TempDir(), "SYNCAGENT_SERVER=unix:" + dir + "/none"} // no syncagent is installed, and the profile is for another fleet
	if out, err := other.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, file := range []string{"web3/files/hello", "web2/files/hello"} {
		process.Eventually(t, func() error { return process.FileIs(filepath.Join(dir, file), "world\n") })
	}
	if err := os.WriteFile(filepath.Join(dir, "web2/files/hello"), []byte("changed"), 0o600); err != nil {
		t.Fatal(err)
	}
	process.Eventually(t, func() error { return process.FileIs(filepath.Join(dir, "web1/files/hello"), "changed") })
	if err := cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("it ends with %v", err)
	}
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Error(fmt.Errorf("its directory is left: %w", err))
	}
}
