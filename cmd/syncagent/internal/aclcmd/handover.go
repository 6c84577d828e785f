package aclcmd

import (
	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
)

// Handover returns the command `syncagent acl handover`.
func Handover(env *cli.Env) *cobra.Command {
	var o policyedit.HandoverOptions
	cmd := &cobra.Command{
		Use:   "handover [KEY...|@FILE]",
		Short: "Rotate the admin keys",
		Long: `Replace all admin keys with the KEYs. Hosts switch without a restart, even those that are offline
now or join with an older token. Without KEY, list the admin keys that each host trusts.

A KEY is a key file or its peer ID. A majority of the current keys must sign, and one of the new
ones. Repeat --admin-key, or sign in turn: --out writes a file, which the next admin gives as @FILE.`,
		Example: `  # Rotate the admin key
  syncagent id new --out new.key
  syncagent acl handover new.key --admin-key admin.key

  # See which keys the hosts trust
  syncagent acl handover`,
		RunE: cli.RunWith(env, policyedit.Handover, &o),
	}
	cmd.Flags().StringArrayVar(&o.AdminKeys, "admin-key", nil, "sign with the keys in `FILE`; - is standard input")
	cmd.Flags().StringVar(&o.From, "from", "", "sign the policy with this `SERIAL`, and drop later changes, including revocations by the replaced keys")
	cmd.Flags().StringVar(&o.Out, "out", "", "only sign the handover, and write it to `FILE` for the next admin")
	cmd.Flags().BoolVar(&o.CutOff, "cut-off", false, "continue even if some hosts cannot switch to the new keys")
	o.Loss.AddFlags(cmd)
	return cmd
}
