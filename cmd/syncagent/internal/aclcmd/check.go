package aclcmd

import (
	"context"

	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
	"syncagent/internal/text/printable"
)

// Check returns the command `syncagent acl check`.
func Check(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:        "check [FILE]",
		SuggestFor: []string{"test"},
		Short:      "Check a policy for errors and likely mistakes, and run its tests",
		Long: `Check a policy file, signed or not: list all errors with line and column, run its test lines, and
warn of likely mistakes. Without FILE, check the policy in force.`,
		Example:     `  syncagent acl check policy.txt`,
		Annotations: cli.Manual("policy.md#change-the-policy"),
		RunE:        cli.Run(env, runCheck),
	}
}

func runCheck(ctx context.Context, env *cli.Env, args []string) error {
	name, file, err := policyedit.CheckedPolicy(ctx, env, args)
	if err != nil {
		return err
	}
	tests := len(file.Tests)
	warnings := acl.Lint(file)
	for _, w := range warnings {
		env.Warn("%s: %s", name, w)
	}
	env.Show(map[string]any{
		"ok": true, "serial": file.Serial, "identities": len(file.Identities), "rules": len(file.Rules), "tests": tests, "warnings": len(warnings),
	}, func() {
		env.Passed("%s: ok, %s, %s, %s", name,
			printable.Plural(len(file.Identities), "identity", "identities"), api.Counted(len(file.Rules), "rule"), api.Counted(tests, "test"))
	})
	return nil
}
