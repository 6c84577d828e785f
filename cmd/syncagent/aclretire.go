package main

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"syncagent/acl"
)

type retireOptions struct {
	adminKey string
	at       string
	loss     lossOptions
}

var _ = command("acl", "hosts", (*cli).runACLRetire, func(c *cli, cmd *cobra.Command, o *retireOptions) {
	cmd.Use = "retire KEY|NAME"
	cmd.SuggestFor = []string{"remove", "delete", "del", "rm", "leave", "forget", "evict", "kick"}
	cmd.Short = "Remove a host whose key is destroyed, and keep what it wrote"
	cmd.Long = `Remove a host from the network after its key was destroyed, for example because the host
was wiped. It loses all rights, and what it wrote until then stays. If anyone may still
have the key, use ` + "`syncagent acl revoke`" + `: they could backdate writes.`
	cmd.Flags().StringVar(&o.at, "at", "", "keep only what it wrote up to the time `T` (default: now)")
	addAdminKeyFlag(cmd, &o.adminKey)
	o.loss.add(cmd)
})

func (c *cli) runACLRetire(ctx context.Context, words []string, o retireOptions) error {
	until := time.Now()
	if o.at != "" {
		var err error
		until, err = parseMoment("--at", o.at, until)
		if err != nil {
			return err
		}
	}
	until = until.Add(time.Second) // the text has whole seconds
	return c.editPolicy(ctx, o.adminKey, c.guardLoss(o.loss), func(p *change) ([]byte, error) {
		text, key, err := p.now.edit(words[0])
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(p.now.File.Invitations(), func(i acl.Invitation) bool { return i.Key == key }) {
			until = until.Add(time.Minute) // the clocks of hosts that came by it may be ahead
		}
		text, err = acl.Retire(text, key, until)
		if err != nil {
			err = usagef("%v", err)
		}
		return text, err
	})
}
