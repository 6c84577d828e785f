package policyedit

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"
	"time"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

// InviteOptions are the flags of Invite.
type InviteOptions struct {
	AdminKey    string
	Until, Away string
	Hosts       int
	Permanent   bool
	Peers       []string
}

// terms returns the invitation that the options describe.
func (o *InviteOptions) terms(now time.Time) (i acl.Invitation, err error) {
	i, err = signing.InvitationTerms(o.Until, o.Hosts, now)
	if err != nil || o.Permanent {
		return i, err
	}
	away, err := cli.ParsePositive("--away", o.Away)
	if err != nil {
		return i, err
	}
	i.Away, i.Permanent = int(away/(24*time.Hour)), false
	if i.Away < 1 || i.Away > acl.MaxAwayDays || away%(24*time.Hour) != 0 {
		return i, cli.Usagef("--away %s: want whole days, 1d to %dd", o.Away, acl.MaxAwayDays)
	}
	return i, nil
}

// Invite makes an invitation, or lists them.
func Invite(ctx context.Context, env *cli.Env, args []string, o InviteOptions) error {
	if len(args) == 0 {
		env.IgnoredExcept("without @GROUP, the command lists the invitations")
		return listInvitations(ctx, env)
	}
	group := args[0]
	i, err := o.terms(time.Now())
	if err != nil {
		return err
	}
	peers, err := signing.CheckPeers(o.Peers)
	if err != nil {
		return err
	}
	admin, err := signing.LoadAdmin(ctx, env, o.AdminKey)
	if err != nil {
		return err
	}
	if _, err := admin.Genesis(); err != nil { // before the policy changes
		return err
	}
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return err
	}
	i.Key, i.Group = record.KeyOf(key), group
	out, err := run{onlyAdds: true}.applyAs(ctx, env, admin, policy.Invite{Invitation: i})
	if err != nil {
		return err
	}
	i.Name = out.Invitation
	token, err := admin.NewToken(ctx, env, time.Until(i.Until), peers...)
	if err != nil {
		return err
	}
	text := acl.InvitationText(token.Text, key)
	env.Show(map[string]any{"invitation": text, "name": i.Name, "group": group, "until": i.Until.Format(time.RFC3339)}, func() { fmt.Fprintln(env.Stdout, text) })
	env.Note("anyone who has this text can add hosts to %s until %s; to end it: syncagent acl retire %s", group, i.Until.Format(time.DateOnly), shell.Quote(i.Name))
	return nil
}

func listInvitations(ctx context.Context, env *cli.Env) error {
	now, err := env.Policy(ctx)
	if err != nil {
		return err
	}
	answer, err := cli.Ask(ctx, env, env.Agent().Fleet.Hosts, &apiv1.HostsRequest{})
	if err != nil {
		return err
	}
	invitations, count := now.File.Invitations(), map[string]int{}
	for _, h := range answer.GetHosts() {
		for _, name := range slices.Compact(h.GetInvitations()) {
			keepsPlace := slices.ContainsFunc(invitations, func(i acl.Invitation) bool { return i.Name == name && i.Permanent })
			if keepsPlace || !h.GetStopped() || h.GetReport() != nil {
				count[name]++
			}
		}
	}
	if len(invitations) == 0 {
		env.Note("there is no invitation; `syncagent acl invite @GROUP` makes one, with --permanent for hosts that stay")
	}
	cli.ShowTable(env, invitations, func(i acl.Invitation) any {
		return map[string]any{
			"name": i.Name, "group": i.Group, "until": i.Until.Format(time.RFC3339), "hosts": count[i.Name], "max_hosts": i.Hosts, "away_days": i.Away,
			"permanent": i.Permanent,
		}
	}, []string{"INVITATION", "GROUP", "UNTIL", "HOSTS", "AWAY"}, func(i acl.Invitation) []string {
		away := strconv.Itoa(i.Away) + "d"
		if i.Permanent {
			away = "permanent"
		}
		return []string{i.Name, i.Group, i.Until.Format(time.DateOnly), fmt.Sprintf("%d of %d", count[i.Name], i.Hosts), away}
	})
	return nil
}
