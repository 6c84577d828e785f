package policyedit

import (
	"context"
	"time"

	"syncagent/agent/api"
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
	out, err := run{consent: consent{yes: o.Loss.yes}}.apply(ctx, env, o.AdminKey, edit)
	if err == nil && out.StaysAdmin {
		return staysAdmin(edit.Who)
	}
	return err
}

// staysAdmin ends the removal of an identity whose key is also an admin key.
func staysAdmin(who string) error {
	return api.Errorf("partly", "%s has lost its rights to values, but is still an admin key, and can take them back", who).
		WithHint("remove it: `syncagent acl handover` with the keys that stay")
}
