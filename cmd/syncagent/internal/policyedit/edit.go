package policyedit

import (
	"cmp"
	"context"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/editor"
	"syncagent/cmd/syncagent/internal/signing"
)

// Edit opens the policy in an editor, and applies the result.
func Edit(ctx context.Context, env *cli.Env, _ []string, o ApplyOptions) error {
	admin, err := signing.LoadAdmin(ctx, env, o.AdminKey)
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
	stillOpened := func(now *acl.Signed) error {
		if now == nil || now.Hash != opened.Hash {
			return d.Outdated()
		}
		return nil
	}
	ctx, stop := d.Edit(ctx)
	defer stop()
	var incomplete error // the text is in force, so its draft can go
	_, err = d.Save(ctx, func() error {
		file, err := o.readFile(env, d.File)
		if err != nil {
			return err
		}
		out, err := o.applyFile(ctx, env, file, run{checkBase: stillOpened})
		switch code := api.CodeOf(err); {
		case code == api.CodeReplicas:
			incomplete = api.ErrorOf(err).WithHint("keep this agent running; `%s` succeeds once another member has the policy", repeatPolicy)
		case code == "partly" && out.signed != nil:
			incomplete = err
		default:
			return err
		}
		return nil
	})
	return cmp.Or(err, incomplete)
}
