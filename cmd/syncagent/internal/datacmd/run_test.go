package datacmd

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
)

// run runs a command line of a program that has only the commands under test.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	add := func(env *cli.Env, root *cobra.Command) { root.AddCommand(Import(env, nil)) }
	return cli.Program{AddCommands: add}.Run(ctx, args, stdin, stdout, stderr)
}
