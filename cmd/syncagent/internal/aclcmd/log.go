package aclcmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
)

// Log returns the command `syncagent acl log`.
func Log(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "log",
		Short: "List the policy in force and earlier ones",
		Long: `List the policies that the agent keeps, with the time at which each arrived here: the one in
force, the last ten, and all that revoke keys, because a revocation is permanent.
` + "`syncagent acl show SERIAL` prints one of them.",
		RunE: cli.Run(env, runLog),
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
		}
		if t.GetTaken() != nil {
			line["taken"] = t.GetTaken().AsTime().Format(time.RFC3339)
		}
		return line
	}, []string{"SERIAL", "TAKEN", "HASH", "SIGNED BY", "REVOKES", ""}, func(t *apiv1.PolicyText) []string {
		state, taken := "", "-"
		if t.GetTaken() != nil {
			taken = t.GetTaken().AsTime().Local().Format(time.DateTime)
		}
		if t.GetInForce() {
			state = "in force"
		}
		var signers []string
		for _, s := range t.GetSigners() {
			signers = append(signers, "…"+s[max(0, len(s)-8):])
		}
		return []string{fmt.Sprint(t.GetSerial()), taken, t.GetHash()[:min(12, len(t.GetHash()))], strings.Join(signers, " "), fmt.Sprint(t.GetRevokes()), state}
	})
	return nil
}
