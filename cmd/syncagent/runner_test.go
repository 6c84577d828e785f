package main

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/spf13/pflag"

	"syncagent/agent/config"
	"syncagent/cmd/syncagent/internal/cli"
)

// runner runs the commands of one script, one after the other, in a single process. A short command spends most of its time on the
// start of a process, above all with the race detector. Commands use the working directory and the environment of their process, so
// scripts do not share a runner. Commands that take signals or standard input need a process of their own: exec syncagent.
type runner struct {
	requests *gob.Encoder // nil until the first command
	answers  *gob.Decoder
}

// runnerKey finds the runner among the values of a script.
type runnerKey struct{}

type request struct {
	Dir       string
	Variables map[string]string // an empty one is not set
	Args      []string
}

type answer struct {
	Code           int
	Stdout, Stderr string
}

// variables are the environment variables that the program reads.
var variables = sync.OnceValue(func() []string {
	names := []string{"HOME", "SOURCE_DATE_EPOCH", "XDG_CONFIG_HOME", "XDG_RUNTIME_DIR", "XDG_STATE_HOME", cli.AdminKeyVariable}
	for _, key := range config.SettingKeys() {
		names = append(names, config.EnvName(key))
	}
	for _, cmd := range cli.AllCommands(program().Root()) {
		_ = cmd.ParseFlags(nil) // adds the global flags
		cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, cli.VariableOf(cmd, f)) })
	}
	slices.Sort(names)
	return slices.Compact(names)
})

// run runs a command line in the script's directory and with its variables.
func (r *runner) run(ts *testscript.TestScript, args []string) answer {
	if r.requests == nil {
		r.start(ts)
	}
	req := request{Dir: ts.MkAbs("."), Variables: map[string]string{}, Args: args}
	for _, name := range variables() {
		req.Variables[name] = ts.Getenv(name)
	}
	ts.Check(r.requests.Encode(req))
	var a answer
	if err := r.answers.Decode(&a); err != nil {
		ts.Fatalf("the runner ended, and has said why on standard error: %v", err)
	}
	return a
}

// start starts the process, which ends with the script.
func (r *runner) start(ts *testscript.TestScript) {
	cmd := exec.Command("runner")
	cmd.Env = append(os.Environ(), "GORACE=halt_on_error=1 "+quickExit) // a race fails the command that has it
	cmd.Stderr = os.Stderr
	requests, err := cmd.StdinPipe()
	ts.Check(err)
	answers, err := cmd.StdoutPipe()
	ts.Check(err)
	ts.Check(cmd.Start())
	ts.Defer(func() {
		_ = requests.Close()
		_ = cmd.Wait()
	})
	r.requests, r.answers = gob.NewEncoder(requests), gob.NewDecoder(answers)
}

// runnerMain is the process of a runner.
func runnerMain() {
	requests, answers := gob.NewDecoder(os.Stdin), gob.NewEncoder(os.Stdout)
	for {
		err := serveRequest(requests, answers)
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, "runner:", err)
			os.Exit(1)
		}
	}
}

func serveRequest(requests *gob.Decoder, answers *gob.Encoder) error {
	var req request
	if err := requests.Decode(&req); err != nil {
		return err
	}
	if err := os.Chdir(req.Dir); err != nil {
		return err
	}
	for name, value := range req.Variables {
		err := os.Unsetenv(name)
		if value != "" {
			err = os.Setenv(name, value)
		}
		if err != nil {
			return err
		}
	}
	var stdout, stderr bytes.Buffer
	code := program().Run(context.Background(), req.Args, strings.NewReader(""), &stdout, &stderr)
	return answers.Encode(answer{Code: code, Stdout: stdout.String(), Stderr: stderr.String()})
}
