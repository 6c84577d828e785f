package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/sys/unix"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
	"syncagent/cmd/syncagent/internal/hostcmd"
	"syncagent/internal/record"
)

// result is what a command came to. Show makes its output that of the script command.
type result struct {
	code   int
	stdout string
	show   func()
}

// try runs a command: `syncagent` in the script's runner, `exec COMMAND` and all others as a process.
func try(ts *testscript.TestScript, command []string) result {
	if command[0] == "syncagent" {
		a := ts.Value(runnerKey{}).(*runner).run(ts, command[1:])
		return result{a.Code, a.Stdout, func() {
			fmt.Fprint(ts.Stdout(), a.Stdout)
			fmt.Fprint(ts.Stderr(), a.Stderr)
		}}
	}
	if command[0] == "exec" {
		command = command[1:]
	}
	r := result{show: func() {}}
	err := ts.Exec(command[0], command[1:]...)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		r.code = exit.ExitCode()
	} else {
		ts.Check(err)
	}
	r.stdout = ts.ReadFile("stdout")
	return r
}

// call syncagent ARGS... runs the program in the script's runner, which is much faster than exec.
func call(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) < 2 || args[0] != "syncagent" {
		ts.Fatalf("usage: call syncagent ARGS...")
	}
	r := try(ts, args)
	r.show()
	if (r.code != cli.ExitOK) != neg {
		ts.Fatalf("exit code %d", r.code)
	}
}

// exits CODE COMMAND... runs a command that must exit with CODE. stdout and stderr check its output, as after exec.
func exits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE COMMAND [ARGS...]")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	r := try(ts, args[1:])
	r.show()
	if r.code != want {
		ts.Fatalf("%s: exit code %d, want %d", strings.Join(args[1:], " "), r.code, want)
	}
}

// eventually COMMAND... repeats a command until it succeeds, or with ! until it fails.
func eventually(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) < 1 {
		ts.Fatalf("usage: eventually COMMAND [ARGS...]")
	}
	repeat(ts, args, func(r result) bool { return (r.code == cli.ExitOK) != neg })
}

// await PATTERN COMMAND... repeats a command until its output matches, or with ! until it succeeds without a match.
func await(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) < 2 {
		ts.Fatalf("usage: await PATTERN COMMAND [ARGS...]")
	}
	pattern, err := regexp.Compile("(?m)" + args[0])
	ts.Check(err)
	repeat(ts, args[1:], func(r result) bool {
		return pattern.MatchString(r.stdout) != neg && (r.code == cli.ExitOK || !neg)
	})
}

// patience is how long scripts wait for a condition, on a machine that has much else to do. Commands that name no --timeout give up
// after allowance: those that wait for other hosts would do so after seconds.
const (
	patience  = 90 * time.Second
	allowance = 5 * time.Minute
)

// repeat runs a command until done.
func repeat(ts *testscript.TestScript, command []string, done func(result) bool) {
	deadline := time.Now().Add(patience)
	for pause := 10 * time.Millisecond; ; pause = min(2*pause, 400*time.Millisecond) {
		r := try(ts, command)
		if done(r) {
			r.show()
			return
		}
		if time.Now().After(deadline) {
			r.show()
			ts.Fatalf("%s: still exit code %d", strings.Join(command, " "), r.code)
		}
		time.Sleep(pause)
	}
}

// isjson stdout|stderr KEY=VALUE... requires that the last line of the output is JSON with these values. KEY may be a path
// such as a.b.
func isJSON(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 1 {
		ts.Fatalf("usage: isjson stdout|stderr [KEY=VALUE...]")
	}
	doc := lastJSON(ts, args[0])
	for _, a := range args[1:] {
		key, want, _ := strings.Cut(a, "=")
		if got := at(ts, doc, key); got != want {
			ts.Fatalf("%s is %s, want %s", key, got, want)
		}
	}
}

// lastJSON parses the last line of an output.
func lastJSON(ts *testscript.TestScript, output string) any {
	lines := strings.Split(strings.TrimSpace(ts.ReadFile(output)), "\n")
	var doc any
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &doc); err != nil {
		ts.Fatalf("%s ends in %q: %v", output, lines[len(lines)-1], err)
	}
	return doc
}

// at returns the value at a path such as a.b in a JSON document, as text.
func at(ts *testscript.TestScript, doc any, path string) string {
	for k := range strings.SplitSeq(path, ".") {
		m, _ := doc.(map[string]any)
		next, ok := m[k]
		if !ok {
			ts.Fatalf("no %s in %v", path, doc)
		}
		doc = next
	}
	return fmt.Sprint(doc)
}

// value NAME FILE sets a variable to the last line of a file or of stdout.
func value(ts *testscript.TestScript, _ bool, args []string) {
	lines := strings.Split(strings.TrimSpace(ts.ReadFile(args[1])), "\n")
	ts.Setenv(args[0], lines[len(lines)-1])
}

// jsonvalue NAME stdout KEY sets a variable to a value of a JSON output.
func jsonValue(ts *testscript.TestScript, _ bool, args []string) {
	ts.Setenv(args[0], at(ts, lastJSON(ts, args[1]), args[2]))
}

// mode OCTAL FILE... checks permission bits.
func mode(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: mode OCTAL FILE...")
	}
	for _, name := range args[1:] {
		info, err := os.Stat(ts.MkAbs(name))
		ts.Check(err)
		if got := fmt.Sprintf("%04o", info.Mode().Perm()); got != args[0] {
			ts.Fatalf("%s has mode %s, want %s", name, got, args[0])
		}
	}
}

// bigfile NAME [SIZE] writes a file of random letters, by default one byte larger than a small value.
func bigFile(ts *testscript.TestScript, _ bool, args []string) {
	size := record.MaxInlineValue + 1
	if len(args) > 1 {
		var err error
		size, err = strconv.Atoi(args[1])
		ts.Check(err)
	}
	b := make([]byte, size)
	r := rand.NewChaCha8([32]byte{byte(size), byte(size >> 8)})
	for i := range b {
		b[i] = 'a' + byte(r.Uint64()%26)
	}
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), b, 0o600))
}

// badname DIR writes a file whose name is not valid UTF-8.
func badName(ts *testscript.TestScript, _ bool, args []string) {
	ts.Check(os.WriteFile(filepath.Join(ts.MkAbs(args[0]), "\xff"), nil, 0o600))
}

// manyfiles DIR N writes N files f00001, f00002, ... to a new directory.
func manyFiles(ts *testscript.TestScript, _ bool, args []string) {
	n, err := strconv.Atoi(args[1])
	ts.Check(err)
	ts.Check(os.MkdirAll(ts.MkAbs(args[0]), 0o755))
	for i := range n {
		ts.Check(os.WriteFile(filepath.Join(ts.MkAbs(args[0]), fmt.Sprintf("f%05d", i+1)), []byte("x"), 0o644))
	}
}

// deepfiles DIR DEPTH N writes N files DEPTH directories deep.
func deepFiles(ts *testscript.TestScript, _ bool, args []string) {
	depth, err := strconv.Atoi(args[1])
	ts.Check(err)
	manyFiles(ts, false, []string{args[0] + strings.Repeat("/d", depth-1), args[2]})
}

func mkfifo(ts *testscript.TestScript, _ bool, args []string) {
	ts.Check(syscall.Mkfifo(ts.MkAbs(args[0]), 0o600))
}

// follower is a command that runs in the background of a script.
type follower struct {
	cmd  *exec.Cmd
	want *regexp.Regexp
	out  string
}

// watchuntil FILE PATTERN COMMAND... starts a command in the background with its output in FILE. For watch it waits until the
// initial state is complete.
func watchUntil(ts *testscript.TestScript, _ bool, args []string) {
	f := &follower{out: ts.MkAbs(args[0]), want: regexp.MustCompile("(?m)" + args[1])}
	program, err := exec.LookPath(args[2])
	ts.Check(err)
	f.cmd = exec.Command(program, args[3:]...)
	f.cmd.Dir = ts.MkAbs(".")
	for _, name := range []string{"WORK", "HOME", "PATH", "XDG_STATE_HOME", "XDG_CONFIG_HOME", "SYNCAGENT_SOCKET"} {
		f.cmd.Env = append(f.cmd.Env, name+"="+ts.Getenv(name))
	}
	out, err := os.Create(f.out)
	ts.Check(err)
	ts.Defer(func() { out.Close() })
	f.cmd.Stdout, f.cmd.Stderr = out, out
	ts.Check(f.cmd.Start())
	ts.Defer(func() { _ = f.cmd.Process.Kill() })
	followers.Store(ts, f)
	if args[2] == "syncagent" && args[3] == "watch" && !slices.Contains(args, "3") {
		f.wait(ts, regexp.MustCompile("synced"))
	}
}

var followers sync.Map // *testscript.TestScript -> *follower

func (f *follower) wait(ts *testscript.TestScript, want *regexp.Regexp) {
	deadline := time.After(patience)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		b, err := os.ReadFile(f.out)
		ts.Check(err)
		if want.Match(b) {
			return
		}
		select {
		case <-deadline:
			ts.Fatalf("waited for %s, have %s", want, b)
		case <-tick.C:
		}
	}
}

// finish CODE waits until the output of the background command matches PATTERN, interrupts the command and checks its exit code.
func finish(ts *testscript.TestScript, _ bool, args []string) {
	v, _ := followers.Load(ts)
	f := v.(*follower)
	f.wait(ts, f.want)
	ts.Check(f.cmd.Process.Signal(os.Interrupt))
	_ = f.cmd.Wait()
	if got := strconv.Itoa(f.cmd.ProcessState.ExitCode()); got != args[0] {
		b, _ := os.ReadFile(f.out)
		ts.Fatalf("exit code %s, want %s: %s", got, args[0], b)
	}
}

// freeport NAME sets a variable to a free TCP port.
func takePort(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: freeport NAME")
	}
	port, err := hostcmd.FreePort()
	ts.Check(err)
	ts.Setenv(args[0], strconv.Itoa(port))
}

// exchange DIR DIR exchanges two directories at one instant: an agent finds neither of them missing nor half filled.
func exchange(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: exchange DIR DIR")
	}
	ts.Check(unix.Renameat2(unix.AT_FDCWD, ts.MkAbs(args[0]), unix.AT_FDCWD, ts.MkAbs(args[1]), unix.RENAME_EXCHANGE))
}

// fakeagent SOCKET starts a Agent for the script.
func fakeAgentCmd(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: fakeagent SOCKET")
	}
	s, err := clitest.NewAgent().Listen(ts.MkAbs(args[0]))
	ts.Check(err)
	ts.Defer(func() { s.Close() })
	ts.Setenv("SYNCAGENT_SOCKET", filepath.Join(ts.Getenv("WORK"), args[0]))
}
