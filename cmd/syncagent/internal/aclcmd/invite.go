package aclcmd

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/hostcmd"
	"syncagent/internal/record"
	"syncagent/internal/shell"
)

type inviteOptions struct {
	adminKey    string
	until, away string
	hosts       int
	permanent   bool
	peers       []string
}

// Invite returns the command `syncagent acl invite`.
func Invite(env *cli.Env) *cobra.Command {
	var o inviteOptions
	cmd := &cobra.Command{
		Use:   "invite [@GROUP]",
		Short: "Let new hosts join without an admin",
		Long: `Print an invitation, with which new hosts join a group without an admin. It is a secret: anyone who
has it can add hosts until it expires. Without @GROUP, list the invitations.`,
		Example: `  # For servers that stay members until you retire them
  syncagent acl invite @hosts --permanent --until 365d > invitation

  # For an autoscaling group, whose hosts are retired after a week offline
  syncagent acl invite @hosts --until 90d --hosts 200 --away 7d > invitation

  # List the invitations
  syncagent acl invite`,
		RunE: cli.RunWith(env, runInvite, &o),
	}
	cmd.Flags().StringVar(&o.until, "until", "30d", "admit hosts until `T`, a date or a duration")
	cmd.Flags().IntVar(&o.hosts, "hosts", 1000, "admit at most `N` hosts at a time")
	cmd.Flags().StringVar(&o.away, "away", "30d", "retire a host that has been offline for `D`, in days")
	cmd.Flags().BoolVar(&o.permanent, "permanent", false, "keep its hosts until you retire them, however long they are offline")
	cmd.MarkFlagsMutuallyExclusive("away", "permanent")
	hostcmd.AddPeerFlag(cmd, &o.peers)
	hostcmd.AddAdminKeyFlag(cmd, &o.adminKey)
	return cmd
}

// terms returns the invitation that the options describe.
func (o *inviteOptions) terms(now time.Time) (i acl.Invitation, err error) {
	i, err = hostcmd.InvitationTerms(o.until, o.hosts, now)
	if err != nil || o.permanent {
		return i, err
	}
	away, err := cli.ParsePositive("--away", o.away)
	if err != nil {
		return i, err
	}
	i.Away, i.Permanent = int(away/(24*time.Hour)), false
	if i.Away < 1 || i.Away > acl.MaxAwayDays || away%(24*time.Hour) != 0 {
		return i, cli.Usagef("--away %s: want whole days, 1d to %dd", o.away, acl.MaxAwayDays)
	}
	return i, nil
}

func runInvite(ctx context.Context, env *cli.Env, args []string, o inviteOptions) error {
	if len(args) == 0 {
		env.IgnoredExcept("without @GROUP, the command lists the invitations")
		return listInvitations(ctx, env)
	}
	group := args[0]
	i, err := o.terms(time.Now())
	if err != nil {
		return err
	}
	peers, err := hostcmd.CheckPeers(o.peers)
	if err != nil {
		return err
	}
	admin, err := hostcmd.LoadAdmin(ctx, env, o.adminKey)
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
	err = applyAs(ctx, env, admin, nil, ofTextInForce(func(p *change) ([]byte, error) {
		if !p.now.File.HasGroup(group) {
			return nil, cli.Usagef("the policy has no group %s", group).WithHint("names of groups begin with @; `syncagent acl show` lists them, and a line `group @NAME` adds one")
		}
		if !i.Permanent && slices.ContainsFunc(p.now.File.Invitations(), func(o acl.Invitation) bool { return o.Permanent && o.Group == group }) {
			p.warnings = append(p.warnings, "this does not renew the permanent invitation of "+group+": without --permanent, --wait all skips a host that is stopped")
		}
		i.Name = p.now.File.InvitationName(group)
		return acl.Invite(p.now.Text, i)
	}))
	if err != nil {
		return err
	}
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
