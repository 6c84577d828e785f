package policyedit

import (
	"context"
	"fmt"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

// waysBack returns the open invitations by which the host with a key could join again with a new one. Nobody knows which files a host
// has, so these are the invitations to the groups that it has or had, and the permanent ones, which all hosts share.
func waysBack(ctx context.Context, env *cli.Env, p *cli.Policy, key record.PublicKey) []acl.Invitation {
	open := OpenInvitations(p.All)
	if len(open) == 0 {
		return nil
	}
	texts := []*acl.File{p.All} // the newest first
	log, _ := askLog(ctx, env)  // without it, only the text in force tells
	for _, t := range log {
		if !t.Untrusted {
			texts = append(texts, t.File)
		}
	}
	if slices.ContainsFunc(texts, func(f *acl.File) bool { _, invites := f.Invitation(key); return invites }) {
		return nil
	}
	texts = slices.DeleteFunc(texts, func(f *acl.File) bool { return revokes(f, key) })
	if len(texts) == 0 { // it was revoked long ago, and the invitations may have been renewed since
		return nil
	}
	open = slices.DeleteFunc(open, func(i acl.Invitation) bool { return !texts[0].HasKey(i.Key) }) // made since its revocation
	texts = slices.DeleteFunc(texts, func(f *acl.File) bool { return f.AliasOf(key) == "" })
	switch {
	case len(texts) == 0: // it may have come by any of them
		return open
	case !slices.ContainsFunc(texts, func(f *acl.File) bool { return isHost(f, f.AliasOf(key)) }):
		return nil
	}
	return slices.DeleteFunc(open, func(i acl.Invitation) bool {
		return !i.Permanent && !slices.ContainsFunc(texts, func(f *acl.File) bool { return inGroup(f, i.Group, f.AliasOf(key)) })
	})
}

// closeWaysBack retires the invitations by which the hosts could return that the `revoke` lines of a written text put out. Next is the
// parsed text.
func (p *change) closeWaysBack(ctx context.Context, env *cli.Env, text []byte, next *acl.File) (_ []byte, closed []acl.Invitation, err error) {
	if p.now == nil {
		return text, nil, nil
	}
	ways := map[record.PublicKey]bool{}
	for _, id := range p.now.All.Lacks(next).Revoked {
		for _, i := range waysBack(ctx, env, p.now, id.Key) {
			ways[i.Key] = true
		}
	}
	closed = slices.DeleteFunc(OpenInvitations(next), func(i acl.Invitation) bool { return !ways[i.Key] })
	text, err = p.closeInvitations(ctx, env, text, closed)
	return text, closed, err
}

// isHost reports whether a `peer` rule covers an identity, even if that is retired. Any other identity is a job or a person.
func isHost(f *acl.File, alias string) bool {
	return slices.ContainsFunc(f.Rules, func(r acl.Rule) bool {
		return r.Op == acl.Peer && (r.Subject == "*" || r.Subject == alias || inGroup(f, r.Subject, alias))
	})
}

func inGroup(f *acl.File, group, alias string) bool {
	return slices.ContainsFunc(f.Groups, func(g acl.Group) bool { return g.Name == group && slices.Contains(g.Members, alias) })
}

// OpenInvitations returns the invitations by which a host can still join.
func OpenInvitations(f *acl.File) []acl.Invitation {
	return slices.DeleteFunc(f.Invitations(), func(i acl.Invitation) bool { return time.Now().After(i.Until) || revokes(f, i.Key) })
}

func revokes(f *acl.File, key record.PublicKey) bool {
	return slices.ContainsFunc(f.Revoked, func(r acl.KeyLine) bool { return r.Key == key })
}

// closeInvitations returns a text in which invitations have ended. They stay open a little longer only if a member needs that, because
// its admission is dated ahead of this machine's clock.
func (p *change) closeInvitations(ctx context.Context, env *cli.Env, text []byte, open []acl.Invitation) (closed []byte, err error) {
	if len(open) == 0 {
		return text, nil
	}
	now := time.Now().Truncate(time.Second) // the text has whole seconds
	for _, grace := range []time.Duration{0, time.Second, acl.InvitationGrace, 10 * acl.InvitationGrace} {
		closed = text
		for _, i := range open {
			if !i.Until.After(now.Add(grace)) {
				continue
			}
			closed, err = acl.Retire(closed, i.Key, now.Add(grace))
			if err != nil {
				return nil, err
			}
		}
		expels, err := p.keepsMore(ctx, env, text, closed)
		unknown := err != nil && grace < acl.InvitationGrace // a revocation must not fail for that question
		if !expels && !unknown {
			break
		}
	}
	return closed, nil
}

// reportClosed says which invitations a command has retired, and how to renew them.
func reportClosed(env *cli.Env, closed []acl.Invitation, who, adminKey string, dryRun bool) {
	verb := "is"
	if dryRun {
		verb = "would be"
	}
	for _, i := range closed {
		env.Warn("the invitation %s %s retired, because %s could join again with it: its hosts stay, and new ones are refused", i.Name, verb, who)
		env.Hint("to renew it:\n%s", stepsToRenew(i, adminKey))
	}
}

// warnOfOpenInvitations names the invitations that the owners of replaced admin keys have made.
func warnOfOpenInvitations(ctx context.Context, env *cli.Env) {
	now, err := env.Policy(ctx)
	if err != nil {
		env.Warn("cannot tell whether invitations stay open, which `syncagent acl invite` lists: %v", err)
		return
	}
	for _, i := range OpenInvitations(now.All) {
		if i.Ended(time.Now()) {
			continue
		}
		env.Warn("the invitation %s stays open: anyone who has it can join until %s, and read what %s may read",
			i.Name, i.Until.Format(time.DateOnly), i.Group)
		env.Hint("if a former admin has it, replace the invitation before any secret:\n%s", stepsToReplace(i, "NEWKEY"))
	}
}

// stepsToRenew returns the commands that renew an invitation, as lines of a hint.
func stepsToRenew(i acl.Invitation, adminKey string) string {
	spread := "give it to new hosts in place of the old one"
	if i.Permanent {
		spread = "put it in place of the old one in the shared file and on every other host, and restart the agents: see docs/joining.md\n" +
			"  # on hosts that follow a services file, also run `syncagent services enable` again"
	}
	return fmt.Sprintf("  %s%s > invitation\n  # %s", i.RenewCommand(), adminKeyFlag(adminKey), spread)
}

// stepsToReplace is stepsToRenew for an invitation that is still open.
func stepsToReplace(i acl.Invitation, adminKey string) string {
	end := "syncagent acl retire " + shell.Quote(i.Name) // hosts that have come and gone cannot get a new invitation, and a revocation would void what they wrote
	if i.Permanent {
		end = "syncagent acl revoke " + shell.Quote(i.Name)
	}
	return fmt.Sprintf("%s\n  %s%s", stepsToRenew(i, adminKey), end, adminKeyFlag(adminKey))
}

func adminKeyFlag(file string) string {
	if file == "" {
		return ""
	}
	return " --admin-key " + shell.Quote(file)
}
