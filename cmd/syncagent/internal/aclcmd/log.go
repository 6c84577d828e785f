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
	"syncagent/internal/record"
)

// Log returns the command `syncagent acl log`.
func Log(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "log",
		Short: "List the policy in force and earlier ones",
		Long: `List the policies that this agent keeps, with their serials, the time at which each arrived here,
and who has signed it. An admin key has a name if the policy has an identity line for it.`,
		Example: `  syncagent acl log`,
		RunE:    cli.Run(env, runLog),
	}
}

func runLog(ctx context.Context, env *cli.Env, _ []string) error {
	r, err := cli.Ask(ctx, env, env.Agent().Policy.Log, &apiv1.LogRequest{})
	if err != nil {
		return err
	}
	log, err := policy.ParseLog(r)
	if err != nil {
		return err
	}
	names := map[*apiv1.PolicyText][]string{} // of its signers, in their order
	for i, t := range r.GetTexts() {
		names[t] = []string{}
		for _, id := range t.GetSigners() {
			key, _ := record.ParsePublicKey(id) // the zero key has no name
			names[t] = append(names[t], policy.SignerName(log, log[i].Signed, key))
		}
	}
	cli.ShowTable(env, r.GetTexts(), func(t *apiv1.PolicyText) any {
		line := map[string]any{
			"serial": t.GetSerial(), "hash": t.GetHash(), "signers": t.GetSigners(), "in_force": t.GetInForce(), "revokes": t.GetRevokes(),
			"untrusted": t.GetUntrusted(), "unmerged": t.GetUnmerged(), "signer_names": names[t],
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
		for i, id := range t.GetSigners() { // any admin can change a name, so the end of the key stays
			signers = append(signers, names[t][i]+"…"+id[max(0, len(id)-8):])
		}
		return []string{fmt.Sprint(t.GetSerial()), taken, t.GetHash()[:min(12, len(t.GetHash()))], strings.Join(signers, " "), fmt.Sprint(t.GetRevokes()), state}
	})
	explainForks(env, log)
	return nil
}

// explainForks lists the changes of forks that the policy in force lacks.
func explainForks(env *cli.Env, log []policy.LoggedText) {
	at := slices.IndexFunc(log, func(t policy.LoggedText) bool { return t.InForce })
	if at < 0 || !slices.ContainsFunc(log, func(t policy.LoggedText) bool { return t.Unmerged }) {
		return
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
}
