package valuecmd

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
)

// run runs a command line of a program that has only the commands under test.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	add := func(env *cli.Env, root *cobra.Command) { root.AddCommand(History(env), Ls(env), Restore(env)) }
	return cli.Program{AddCommands: add}.Run(ctx, args, stdin, stdout, stderr)
}

// cliOf returns a command line without a terminal that talks to a fake agent.
func cliOf(t *testing.T, agent apiv1connect.KVHandler) *cli.Env {
	t.Helper()
	env := cli.NewEnv(t.Context(), strings.NewReader(""), io.Discard, io.Discard)
	env.Socket = clitest.ServeKV(t, agent)
	return env
}
