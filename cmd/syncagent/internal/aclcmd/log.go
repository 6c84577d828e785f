package aclcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
)

// Log returns the command `syncagent acl log`.
func Log(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "log",
		Short:   "List the policy in force and earlier ones",
		Long:    `List the policies that this agent keeps, with their serials and the time at which each arrived here.`,
		Example: `  syncagent acl log`,
		RunE:    cli.Run(env, runLog),
	}
}

func runLog(ctx context.Context, env *cli.Env, _ []string) error {
	r, err := cli.Ask(ctx, env, env.Agent().Policy.Log, &apiv1.LogRequest{})
	if err != nil {
		return err
	}
	cli.ShowTable(env, r.GetTexts(), func(t *apiv1.PolicyText) any {
		line := map[string]any{
			"serial": t.GetSerial(), "hash": t.GetHash(), "signers": t.GetSigners(), "in_force": t.GetInForce(), "revokes": t.GetRevokes(),
			"untrusted": t.GetUntrusted(), "unmerged": t.GetUnmerged(),
		}
		if t.GetTaken() != nil {
			line["taken"] = t.GetTaken().AsTime().Format(time.RFC3339)
		}
		return line
	}, []string{"SERIAL", "TAKEN", "HASH", "SIGNED BY", "REVOKES", ""}, func(t *apiv1.PolicyText) []string {
		state, taken := "", "-"
		if t.GetTaken() != nil {
			taken = env.FormatTime(t.GetTaken().AsTime())
		}
		switch {
		case t.GetInForce():
			state = "in force"
		case t.GetUntrusted() && t.GetUnmerged():
			state = "not trusted, not merged"
		case t.GetUntrusted():
			state = "not trusted"
		case t.GetUnmerged():
			state = "not merged"
		}
		var signers []string
		for _, s := range t.GetSigners() {
			signers = append(signers, "…"+s[max(0, len(s)-8):])
		}
		return []string{fmt.Sprint(t.GetSerial()), taken, t.GetHash()[:min(12, len(t.GetHash()))], strings.Join(signers, " "), fmt.Sprint(t.GetRevokes()), state}
	})
	return explainForks(env, r)
}

// explainForks lists the changes of forks that the policy in force lacks.
func explainForks(env *cli.Env, r *apiv1.LogResponse) error {
	if !slices.ContainsFunc(r.GetTexts(), (*apiv1.PolicyText).GetUnmerged) {
		return nil
	}
	log, err := policy.ParseLog(r)
	at := slices.IndexFunc(log, func(t policy.LoggedText) bool { return t.InForce })
	if err != nil || at < 0 {
		return err
	}
	for _, t := range log {
		if !t.Unmerged {
			continue
		}
		name := policy.NameOf(t.Signed)
		if t.Untrusted {
			name += ", which may be a thief's"
		}
		if missing := policy.MissingChanges(log[at].File, log[at].Signed, t.Signed, log); len(missing) > 0 {
			env.Warn("%s", cli.Listed("the policy in force lacks changes of "+name, missing))
		}
	}
	env.Hint("to merge: syncagent acl show > FILE, add the changes that you want, syncagent acl apply FILE --merge")
	return nil
}
