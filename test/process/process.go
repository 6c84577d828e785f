// Package process runs agents as an operator does: each is a process of the program on a host of its own, which is a folder. Tests
// and measurements of whole agents share it:
//
//	f := process.StartFleet(t, []string{process.Everything}, "a", "b")
//	f.Hosts[0].MustPut("/app/flag", "on")
//	f.Converge()
//	got := f.Hosts[1].Must("get", "/app/flag")
//
// A package that uses it calls Main in its TestMain, which builds the program. Join makes a network of hosts that were prepared in
// another way, with a program, a network namespace or a disk of their own.
package process

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Program is the file that hosts run unless they say otherwise.
var Program string

// Main runs the tests of a package, and exits. It builds the program with these tags for them, unless SYNCAGENT_TEST_PROGRAM names
// one, such as one with the race detector.
func Main(m *testing.M, tags string) {
	code, err := run(m, tags)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

func run(m *testing.M, tags string) (code int, err error) {
	Program = os.Getenv("SYNCAGENT_TEST_PROGRAM")
	if Program != "" {
		Program, err = filepath.Abs(Program) // hosts begin in folders of their own
		if err != nil {
			return 0, err
		}
		return m.Run(), nil
	}
	dir, err := os.MkdirTemp("", "program")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	Program, err = Build(dir, tags)
	if err != nil {
		return 0, err
	}
	return m.Run(), nil
}

// Build puts the program into a directory. Except for the build tags it uses the settings of the environment, as `go test` does,
// so it compiles nothing again. `go run` keeps what it linked in the build cache, so that only the first package that asks waits for
// the linker.
func Build(dir, tags string) (file string, err error) {
	file = filepath.Join(dir, "syncagent")
	if err := os.RemoveAll(file); err != nil { // it may be a link to something else
		return "", err
	}
	cmd := exec.Command("go", "run", "-tags", tags, "-exec", "cp", "syncagent/cmd/syncagent", file)
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("build the program: %w", err)
	}
	return file, nil
}

// Command returns a command for the host of a folder: its configuration, home and state are there, and it begins there. It dies with
// who runs it. It gets none of the settings of the shell that runs the tests, except planted faults, which only tests of the tests name.
func Command(dir, program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		isSetting := strings.HasPrefix(v, "SYNCAGENT_") || strings.HasPrefix(v, "GOGC=")
		return isSetting && !strings.HasPrefix(v, "SYNCAGENT_FAULT=")
	})
	cmd.Env = append(cmd.Env, "HOME="+dir, "XDG_STATE_HOME="+dir, "SYNCAGENT_CONFIG="+filepath.Join(dir, "syncagent.yaml"))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	return cmd
}

// Agent is a process of `syncagent agent`, in a process group of its own with the commands that it runs.
type Agent struct {
	*exec.Cmd
	Exited chan struct{} // closed when it has ended, in whatever way
}

// Start runs a command that ends in `agent --ready-fd 3`, and returns when the agent is ready. One that is not within the
// limit is killed. What it prints goes to the end of a file.
func Start(cmd *exec.Cmd, log string, limit time.Duration) (*Agent, error) {
	out, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer out.Close()                                         //nolint:errcheck // the agent has its own
	if _, err := fmt.Fprintln(out, "--- start"); err != nil { // a file may have the logs of many
		return nil, err
	}
	ready, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer ready.Close() //nolint:errcheck // it is only read
	cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = out, out, []*os.File{w}
	err = cmd.Start()
	_ = w.Close() // the agent has its own
	if err != nil {
		return nil, err
	}
	a := &Agent{Cmd: cmd, Exited: make(chan struct{})}
	go func() {
		defer close(a.Exited)
		_ = cmd.Wait() // ProcessState says how it ended
	}()
	if err := ready.SetReadDeadline(time.Now().Add(limit)); err != nil {
		return nil, err
	}
	if line, err := bufio.NewReader(ready).ReadString('\n'); err != nil {
		a.Kill()
		return nil, fmt.Errorf("not ready: %q %w, %s", line, err, a.ProcessState)
	}
	return a, nil
}

// Stop ends it as the service manager does. It has to exit with code 0 within the limit.
func (a *Agent) Stop(limit time.Duration) error {
	if err := a.Process.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-a.Exited:
	case <-time.After(limit):
		return errors.New("it does not stop")
	}
	if code := a.ProcessState.ExitCode(); code != 0 {
		return fmt.Errorf("it stopped with exit code %d", code)
	}
	return nil
}

// Alive reports whether it still runs.
func (a *Agent) Alive() bool {
	select {
	case <-a.Exited:
		return false
	default:
		return true
	}
}

// Kill ends it and the commands of its triggers as a crash does, and waits until it has.
func (a *Agent) Kill() {
	_ = syscall.Kill(-a.Process.Pid, syscall.SIGKILL) // it may have ended
	<-a.Exited
}

// Tail returns the last bytes of a log, or why there are none.
func Tail(log string, n int) string {
	b, err := os.ReadFile(log)
	if err != nil {
		return err.Error()
	}
	return string(b[max(0, len(b)-n):])
}

// Await looks at a condition at this interval until it returns nil. At the limit it returns the last error.
func Await(limit, interval time.Duration, condition func() error) error {
	deadline := time.After(limit)
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		err := condition()
		if err == nil {
			return nil
		}
		select {
		case <-deadline:
			return err
		case <-tick.C:
		}
	}
}
