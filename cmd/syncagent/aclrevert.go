package main

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/acl"
)

var _ = command("acl", "policy", (*cli).runACLRevert, func(c *cli, cmd *cobra.Command, o *applyOptions) {
	cmd.Use = "revert SERIAL"
	cmd.Short = "Go back to an earlier policy"
	cmd.Long = `Go back to an earlier policy. It gets a new serial. ` + "`syncagent acl log`" + ` lists them.
Revoked keys stay revoked. As with apply, live values are lost only with --drop.`
	addAdminKeyFlag(cmd, &o.adminKey)
	o.loss.add(cmd)
})

func (c *cli) runACLRevert(ctx context.Context, words []string, o applyOptions) error {
	old, err := c.choosePolicy(ctx, words)
	if err != nil {
		return err
	}
	if old.GetInForce() {
		c.note("nothing to change")
		return nil
	}
	var revoked []string
	err = c.applyPolicy(ctx, o.adminKey, c.guardLoss(o.loss), func(p *change) ([]byte, error) {
		text, err := p.keepFormer(acl.Unsigned(old.GetSigned()))
		if err == nil {
			revoked, err = revokedSince(old.GetSigned(), text)
		}
		return text, err
	})
	if err == nil && len(revoked) > 0 {
		c.note("still revoked: %s; a revocation is permanent, `syncagent acl revoke --help` says how to bring a host back", strings.Join(revoked, ", "))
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
