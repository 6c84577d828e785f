package aclcmd

import (
	"context"

	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/editor"
	"syncagent/cmd/syncagent/internal/hostcmd"
)

// Edit returns the command `syncagent acl edit`.
func Edit(env *cli.Env) *cobra.Command {
	var o applyOptions
	cmd := &cobra.Command{
		Use:   "edit",
		Short: "Change the policy in an editor",
		Long: `Open the policy in force in $VISUAL, $EDITOR or vi, and apply the result as "syncagent acl apply"
does. If it is refused, or somebody else has changed the policy meanwhile, nothing is written, and
the error names a file with your text.`,
		Example:     `  syncagent acl edit`,
		Annotations: cli.Manual("policy.md#change-the-policy"),
		RunE:        cli.RunWith(env, runEdit, &o),
	}
	o.add(cmd)
	return cmd
}

func runEdit(ctx context.Context, env *cli.Env, _ []string, o applyOptions) error {
	admin, err := hostcmd.LoadAdmin(ctx, env, o.adminKey)
	if err != nil {
		return err
	}
	opened, err := env.Policy(ctx)
	if err != nil {
		return err
	}
	if err := admin.CheckBase(opened.Signed); err != nil {
		return err
	}
	// The signatures stay in the file: by them, apply tells an edited copy from a policy that was written from scratch.
	d, err := editor.OpenApplied(env, "the policy", "policy.txt", opened.Encode(), "syncagent acl apply")
	if err != nil {
		return err
	}
	ctx, stop := d.Edit(ctx)
	defer stop()
	_, err = d.Save(ctx, func() error {
		return applyFile(ctx, env, d.File, o, func(p *change) error {
			if p.now == nil || p.now.Hash != opened.Hash {
				return d.Outdated()
			}
			return nil
		})
	})
	return err
}
