package aclcmd

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/hostcmd"
)

type retireOptions struct {
	adminKey string
	at       string
	loss     lossOptions
}

// Retire returns the command `syncagent acl retire`.
func Retire(env *cli.Env) *cobra.Command {
	var o retireOptions
	cmd := &cobra.Command{
		Use:        "retire KEY|NAME",
		SuggestFor: []string{"remove", "delete", "del", "rm", "forget", "evict", "kick"},
		Short:      "Remove a host whose key is destroyed, and keep what it wrote",
		Long: `Remove a host that was wiped, or end an invitation. It loses all permissions, and what it wrote
stays. If anyone may still have the key, use "syncagent acl revoke": they could backdate writes.`,
		Example: `  # Remove a host that is gone
  syncagent acl retire web3

  # End an invitation; its hosts stay
  syncagent acl retire invite-hosts`,
		RunE: cli.RunWith(env, runRetire, &o),
	}
	cmd.Flags().StringVar(&o.at, "at", "", "keep only what it wrote up to the time `T` (default: now)")
	hostcmd.AddAdminKeyFlag(cmd, &o.adminKey)
	o.loss.add(cmd)
	return cmd
}

func runRetire(ctx context.Context, env *cli.Env, args []string, o retireOptions) error {
	until := time.Now()
	if o.at != "" {
		o.loss.backdated = true
		var err error
		until, err = cli.ParseMoment("--at", o.at, until)
		if err != nil {
			return err
		}
	}
	until = until.Add(time.Second) // the text has whole seconds
	return editPolicy(ctx, env, o.adminKey, guardLoss(env, o.loss), func(p *change) ([]byte, error) {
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
