package policyedit

import (
	"context"

	"syncagent/acl"
	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
)

// Revert puts the rules of an earlier policy in force again.
func Revert(ctx context.Context, env *cli.Env, args []string, o ApplyOptions) error {
	old, err := ChoosePolicy(ctx, env, args)
	if err != nil {
		return err
	}
	if old.GetInForce() {
		env.Note("nothing to change")
		return reach{}.confirm(ctx, env)
	}
	signed, err := acl.ParseSigned(old.GetSigned())
	if err != nil {
		return err
	}
	r := run{consent: consent{yes: o.Loss.yes}, resigns: true, once: true} // a second attempt would also undo a change that the admin has not seen
	_, err = r.apply(ctx, env, o.AdminKey, policy.Revert{To: signed, Untrusted: old.GetUntrusted(), OnLoss: o.Loss.onLoss()})
	return err
}
