package policyedit

import (
	"context"
	"time"

	"syncagent/acl"
	"syncagent/cmd/syncagent/internal/cli"
)

// RetireOptions are the flags of Retire.
type RetireOptions struct {
	AdminKey string
	At       string
	Loss     lossOptions
}

// Retire ends the rights of a key, and keeps what it wrote.
func Retire(ctx context.Context, env *cli.Env, args []string, o RetireOptions) error {
	until := time.Now()
	if o.At != "" {
		o.Loss.backdated = true
		var err error
		until, err = cli.ParseMoment("--at", o.At, until)
		if err != nil {
			return err
		}
	}
	until = until.Add(time.Second) // the text has whole seconds
	return editPolicy(ctx, env, o.AdminKey, guardLoss(env, o.Loss), func(p *change) ([]byte, error) {
		text, key, err := textToEdit(p.now, args[0])
		if err != nil {
			return nil, err
		}
		if i, invites := p.now.File.Invitation(key); invites {
			if !i.Until.After(until.Add(acl.InvitationGrace)) && !p.now.File.Reminds(i) {
				return nil, nil // as after the revocation of one of its hosts
			}
			until = until.Add(acl.InvitationGrace)
		}
		if p.now.Member(key) && offlineKeys(ctx, env)(key) {
			noteUnsent(env, args[0])
		}
		text, err = acl.Retire(text, key, until)
		if err != nil {
			err = cli.Usagef("%v", err)
		}
		return text, err
	})
}

// noteUnsent names the loss that no agent can count.
func noteUnsent(env *cli.Env, host string) {
	env.Note("%s is not connected to this agent: writes that it has not sent to any host are lost with it", host)
}
