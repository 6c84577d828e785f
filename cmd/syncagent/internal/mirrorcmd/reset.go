package mirrorcmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
)

type resetOptions struct{ dryRun bool }

// Reset returns the command `syncagent mirror reset`.
func Reset(env *cli.Env) *cobra.Command {
	var o resetOptions
	cmd := &cobra.Command{
		Use:   "reset NAME",
		Short: "Restart a halted mirror with the directory as it is now",
		Long: `Restart a halted mirror on this host with the directory as it is now. NAME is the same as in
"syncagent mirror confirm".

A mirror halts when its directory is missing or has been replaced. After a reset, all files there
count as files that the mirror did not write, and nothing is removed on either side:

  mode pull  all files of the prefix are written to the directory and replace files with the
             same name; other files stay
  mode push  all files of the directory are written to the store; other paths stay
  mode both  missing files are copied both ways; of two different files the later one wins

The command first prints how many files this affects; with --dry-run it does only that.`,
		RunE: cli.RunWith(env, runReset, &o),
	}
	cmd.Flags().BoolVarP(&o.dryRun, "dry-run", "n", false, "print what would happen, but change nothing")
	return cmd
}

func runReset(ctx context.Context, env *cli.Env, args []string, o resetOptions) error {
	done := env.Busy("comparing")
	r, err := cli.AskWithin(ctx, env.Timeout, env.Agent().Mirrors.ResetMirror, &apiv1.ResetMirrorRequest{Name: args[0], DryRun: true}) // it reads all files
	done()
	if err != nil {
		return err
	}
	if !env.JSON() {
		env.Note("%s in %s, %s below %s; nothing is removed on either side", countedFiles(r.GetWrites(), "written"), r.GetDir(),
			countedFiles(r.GetPuts(), "put"), r.GetPrefix())
	}
	if !o.dryRun {
		if _, err := cli.AskWithin(ctx, env.Timeout, env.Agent().Mirrors.ResetMirror, &apiv1.ResetMirrorRequest{Name: args[0]}); err != nil {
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
	if n == 1 {
		return "1 file is " + verb
	}
	return fmt.Sprintf("%d files are %s", n, verb)
}
