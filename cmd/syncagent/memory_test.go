package main

import (
	"io"
	"runtime"
	"testing"
	"weak"

	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/commands"
)

// The tests of whole networks run thousands of commands in one process, and would need gigabytes otherwise.
func TestNothingKeepsACommandThatHasEnded(t *testing.T) {
	var kept weak.Pointer[cli.Env]
	p := cli.Program{AddCommands: func(env *cli.Env, root *cobra.Command) {
		kept = weak.Make(env)
		commands.Add(env, root)
	}}
	if code := p.Run(t.Context(), []string{"version"}, nil, io.Discard, io.Discard); code != cli.ExitOK {
		t.Fatalf("exit code %d", code)
	}
	runtime.GC()
	if kept.Value() != nil {
		t.Error("its environment is still in use; does a flag bypass Env.CompleteFlag?")
	}
}
