package mirrorcmd

import (
	"context"

	"github.com/spf13/cobra"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/text/printable"
	"syncagent/internal/unary"
)

type resetOptions struct{ dryRun bool }

// Reset returns the command `syncagent mirror reset`.
func Reset(env *cli.Env) *cobra.Command {
	var o resetOptions
	cmd := &cobra.Command{
		Use:   "reset NAME",
		Short: "Restart a halted mirror with the directory as it is now",
		Long: `Restart a mirror that has halted because its directory is missing or was replaced. It accepts the
directory as it is now, and removes nothing on either side. NAME is as in "syncagent mirror confirm".`,
		Example: `  # See how many files this affects, then do it
  syncagent mirror reset www --dry-run
  syncagent mirror reset www`,
		RunE: cli.RunWith(env, runReset, &o),
	}
	cmd.Flags().BoolVarP(&o.dryRun, "dry-run", "n", false, "print what would happen, but change nothing")
	return cmd
}

func runReset(ctx context.Context, env *cli.Env, args []string, o resetOptions) error {
	done := env.Busy("comparing")
	r, err := unary.Call(ctx, env.Timeout, env.Agent().Mirrors.ResetMirror, &apiv1.ResetMirrorRequest{Name: args[0], DryRun: true}) // it reads all files
	done()
	if err != nil {
		return err
	}
	if !env.JSON() {
		env.Note("%s in %s, %s below %s; nothing is removed on either side", countedFiles(r.GetWrites(), "written"), r.GetDir(),
			countedFiles(r.GetPuts(), "put"), r.GetPrefix())
	}
	if !o.dryRun {
		if _, err := unary.Call(ctx, env.Timeout, env.Agent().Mirrors.ResetMirror, &apiv1.ResetMirrorRequest{Name: args[0]}); err != nil {
			return err
		}
	}
	if env.JSON() {
		cli.PrintJSON(env.Stdout, map[string]int64{"writes": r.GetWrites(), "puts": r.GetPuts()})
	}
	return nil
}

// countedFiles returns "1 file is written" or "3 files are written".
func countedFiles(n int64, verb string) string {
	return printable.Plural(n, "file is ", "files are ") + verb
}
