package aclcmd

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/hostcmd"
)

// Revert returns the command `syncagent acl revert`.
func Revert(env *cli.Env) *cobra.Command {
	var o applyOptions
	cmd := &cobra.Command{
		Use:   "revert SERIAL",
		Short: "Go back to an earlier policy",
		Long: `Go back to an earlier policy. It gets a new serial. ` + "`syncagent acl log`" + ` lists them.
Revoked keys stay revoked. As with apply, live values are lost only with --drop.`,
		RunE: cli.RunWith(env, runRevert, &o),
	}
	hostcmd.AddAdminKeyFlag(cmd, &o.adminKey)
	o.loss.add(cmd)
	return cmd
}

func runRevert(ctx context.Context, env *cli.Env, args []string, o applyOptions) error {
	old, err := choosePolicy(ctx, env, args)
	if err != nil {
		return err
	}
	if old.GetInForce() {
		env.Note("nothing to change")
		return nil
	}
	var revoked []string
	err = applyPolicy(ctx, env, o.adminKey, guardLoss(env, o.loss), func(p *change) ([]byte, error) {
		text, err := p.keepFormer(acl.Unsigned(old.GetSigned()))
		if err == nil {
			revoked, err = revokedSince(old.GetSigned(), text)
		}
		return text, err
	})
	if err == nil && len(revoked) > 0 {
		env.Note("still revoked: %s; a revocation is permanent, `syncagent acl revoke --help` says how to bring a host back", strings.Join(revoked, ", "))
	}
	return err
}

// revokedSince returns the names of identities in an old policy whose keys the new text revokes.
func revokedSince(old, text []byte) (names []string, err error) {
	before, err := acl.Parse(old)
	if err != nil {
		return nil, err
	}
	now, err := acl.Parse(text)
	if err != nil {
		return nil, err
	}
	for _, id := range before.Identities {
		if slices.ContainsFunc(now.Revoked, func(k acl.KeyLine) bool { return k.Key == id.Key }) {
			names = append(names, id.Alias)
		}
	}
	return names, nil
}
