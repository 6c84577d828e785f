package aclcmd

import (
	"context"

	"github.com/spf13/cobra"

	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
	"syncagent/cmd/syncagent/internal/signing"
)

// Admit returns the command `syncagent acl admit`.
func Admit(env *cli.Env) *cobra.Command {
	var o policyedit.AdmitOptions
	cmd := &cobra.Command{
		Use:        "admit NAME...|LINE...|@FILE|-",
		SuggestFor: []string{"accept", "approve"},
		Short:      "Admit hosts that ran `syncagent join`",
		Long: `Add hosts or keys to the policy and to a group. Running it again changes nothing.

NAME is a member, or a host that "syncagent acl pending" lists. LINE is what "syncagent join" or
"syncagent id new" has printed; FILE or standard input (-) has such lines. A line of "id new", or one
without quotes, needs --group unless it replaces a key.`,
		Example: `  # Admit a host that is waiting
  syncagent acl admit web2

  # Add a member to a group
  syncagent acl admit web2 --group @db

  # Give a CI job a key of its own, outside of all groups
  syncagent acl admit "$(syncagent id new deploy)" --group ''

  # Rotate that key, and keep its name and permissions
  syncagent acl admit "$(syncagent id new deploy --out deploy-new.key)" --replace`,
		Args: func(cmd *cobra.Command, words []string) error {
			if o.All {
				return cli.Args(0)(cmd, words)
			}
			return cli.Args(-1, "NAME")(cmd, words)
		},
		ValidArgsFunction: env.Completer(func(ctx context.Context, given []string) []string { return policyedit.WaitingNames(ctx, env, given) }),
		PreRun:            func(cmd *cobra.Command, _ []string) { o.GroupGiven = cmd.Flags().Changed("group") },
		RunE:              cli.RunWith(env, policyedit.Admit, &o),
	}
	cmd.Flags().BoolVar(&o.All, "all", false, "admit all waiting hosts")
	cmd.Flags().BoolVar(&o.Replace, "replace", false, "retire the key that has this name, and give the name to the new key")
	cmd.Flags().BoolVar(&o.Drop, "drop", false, "accept that values are lost with the replaced host, or replaced by versions that were void")
	cmd.Flags().BoolVarP(&o.Yes, "yes", "y", false, "do not ask for confirmation")
	cmd.Flags().StringArrayVar(&o.Groups, "group", []string{policy.DefaultGroup}, "`@NAME` of a group to add the host to; can be repeated")
	cmd.Flags().Lookup("group").DefValue = policy.DefaultGroup // without the brackets of a list
	signing.AddAdminKeyFlag(cmd, &o.AdminKey)
	cmd.MarkFlagsMutuallyExclusive("all", "replace")
	return cmd
}
