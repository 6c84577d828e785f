package policyedit

import (
	"context"
	"fmt"
	"time"

	"syncagent/acl"
	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/text/shell"
)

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
	for _, i := range policy.OpenInvitations(now.All) {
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
