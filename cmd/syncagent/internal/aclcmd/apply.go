package aclcmd

import (
	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
)

// Apply returns the command `syncagent acl apply`.
func Apply(env *cli.Env) *cobra.Command {
	var o policyedit.ApplyOptions
	cmd := &cobra.Command{
		Use:   "apply FILE|-",
		Short: "Sign a policy file and put it in force",
		Long: `Check a policy file, sign it with the admin key, and put it in force on all hosts.

A policy also applies to past writes. If this one would lose values or undo a change that the file
has not seen, the command changes nothing and exits with 6. An unchanged text is not signed again.`,
		Example: `  # Apply an edited copy from "syncagent acl show"
  syncagent acl apply policy.txt

  # Take a write permission away, but keep what was written with it
  syncagent acl apply policy.txt --keep`,
		RunE: cli.RunWith(env, policyedit.Apply, &o),
	}
	o.AddFlags(cmd)
	cmd.Flags().BoolVar(&o.Overwrite, "overwrite", false, "undo changes that were made since the file was saved")
	cmd.Flags().BoolVarP(&o.DryRun, "dry-run", "n", false, "run all checks and print what would change, but change nothing")
	return cmd
}
