package aclcmd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/crdtstore/record"
	"syncagent/internal/shell"
)

// waysBack returns the open invitations by which the host with a key could join again with a new one. Nobody knows which files a host
// has, so these are the invitations to its groups, and the permanent ones, which all hosts share.
func waysBack(ctx context.Context, env *cli.Env, p *cli.Policy, key record.PublicKey) []acl.Invitation {
	open := openInvitations(p)
	if len(open) == 0 || isInvitation(p, key) {
		return nil
	}
	if alias := p.All.AliasOf(key); alias != "" {
		return slices.DeleteFunc(open, func(i acl.Invitation) bool {
			shared := i.Permanent && p.Member(key)
			return !inGroup(p.All, i.Group, alias) && !shared
		})
	}
	log, _ := askLog(ctx, env) // without it, all invitations are named
	for _, t := range log {
		if _, invites := t.File.Invitation(key); invites {
			return nil
		}
		if !t.untrusted && revokes(t.File, key) { // it never got those that were made since
			open = slices.DeleteFunc(open, func(i acl.Invitation) bool { return !t.File.HasKey(i.Key) })
		}
	}
	last := slices.IndexFunc(log, func(t loggedText) bool { return !t.untrusted && t.File.AliasOf(key) != "" })
	if last < 0 {
		return open
	}
	named := log[last].File
	if then := acl.CompileFile(p.Network, named); then.Live(key) && !then.Member(key) { // a client, such as a job
		return slices.DeleteFunc(open, func(i acl.Invitation) bool { return !inGroup(named, i.Group, named.AliasOf(key)) })
	}
	return open
}

func inGroup(f *acl.File, group, alias string) bool {
	return slices.ContainsFunc(f.Groups, func(g acl.Group) bool { return g.Name == group && slices.Contains(g.Members, alias) })
}

func openInvitations(p *cli.Policy) []acl.Invitation {
	return slices.DeleteFunc(p.All.Invitations(), func(i acl.Invitation) bool { return time.Now().After(i.Until) || revokes(p.All, i.Key) })
}

func revokes(f *acl.File, key record.PublicKey) bool {
	return slices.ContainsFunc(f.Revoked, func(r acl.KeyLine) bool { return r.Key == key })
}

// warnOfWayBack prints the commands that replace an invitation.
func warnOfWayBack(env *cli.Env, who string, i acl.Invitation, adminKey string) {
	env.Warn("with the invitation %s, %s can join again under a new key until %s, and read what %s may read",
		i.Name, who, i.Until.Format(time.DateOnly), i.Group)
	env.Hint("if it had that invitation, replace the invitation before any secret:\n%s", stepsToReplace(i, adminKey))
}

// warnOfOpenInvitations is warnOfWayBack for the owners of replaced admin keys, who have made the invitations.
func warnOfOpenInvitations(ctx context.Context, env *cli.Env) {
	now, err := env.Policy(ctx)
	if err != nil {
		env.Warn("cannot tell whether invitations stay open, which `syncagent acl invite` lists: %v", err)
		return
	}
	for _, i := range openInvitations(now) {
		if i.Ended(time.Now()) {
			continue
		}
		env.Warn("the invitation %s stays open: anyone who has it can join until %s, and read what %s may read",
			i.Name, i.Until.Format(time.DateOnly), i.Group)
		env.Hint("if a former admin has it, replace the invitation before any secret:\n%s", stepsToReplace(i, "NEWKEY"))
	}
}

// stepsToReplace returns the commands that replace an invitation, as lines of a hint.
func stepsToReplace(i acl.Invitation, adminKey string) string {
	withKey := ""
	if adminKey != "" {
		withKey = " --admin-key " + shell.Quote(adminKey)
	}
	// Hosts that have come and gone cannot get a new invitation, and a revocation would void what they wrote.
	spread := "give it to new hosts in place of the old one"
	end := "syncagent acl retire " + shell.Quote(i.Name)
	if i.Permanent {
		spread = "put it in place of the old one on every other host, and restart the agents: see docs/joining.md\n" +
			"  # on hosts that follow a services file, also run `syncagent services enable` again"
		end = "syncagent acl revoke " + shell.Quote(i.Name)
	}
	return fmt.Sprintf("  %s%s > invitation\n  # %s\n  %s%s", i.RenewCommand(), withKey, spread, end, withKey)
}
