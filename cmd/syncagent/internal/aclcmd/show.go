package aclcmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
)

// Show returns the command `syncagent acl show`.
func Show(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:         "show [SERIAL]",
		Short:       "Print the policy in force on this agent, with its signatures",
		Long:        `Print the policy in force, with its signatures. With SERIAL, print one that "syncagent acl log" lists.`,
		Example:     `  syncagent acl show > policy.txt`,
		Annotations: cli.Manual("policy.md#rules-and-groups"),
		RunE:        cli.Run(env, runShow),
	}
}

func runShow(ctx context.Context, env *cli.Env, args []string) error {
	text, err := policyedit.ChoosePolicy(ctx, env, args)
	if err != nil {
		return err
	}
	env.Show(map[string]any{"serial": text.GetSerial(), "hash": text.GetHash(), "text": string(text.GetSigned())}, func() {
		fmt.Fprintf(env.Stdout, "%s", text.GetSigned())
	})
	return nil
}
