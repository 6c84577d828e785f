package policyedit

import (
	"context"
	"time"

	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
)

// RetireOptions are the flags of Retire.
type RetireOptions struct {
	AdminKey string
	At       string
	Loss     lossOptions
}

// Retire ends the rights of a key, and keeps what it wrote.
func Retire(ctx context.Context, env *cli.Env, args []string, o RetireOptions) (err error) {
	edit := policy.Retire{Who: args[0], At: time.Now(), Backdated: o.At != "", OnLoss: o.Loss.onLoss()}
	if edit.Backdated {
		edit.At, err = cli.ParseMoment("--at", o.At, edit.At)
		if err != nil {
			return err
		}
	}
	_, err = run{consent: consent{yes: o.Loss.yes}}.apply(ctx, env, o.AdminKey, edit)
	return err
}
