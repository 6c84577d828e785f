package policyedit

import (
	"context"

	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
)

// AddRules appends rules to the policy in force, for a command that needs them. They must not break its tests.
func AddRules(ctx context.Context, env *cli.Env, adminKey string, rules []string) error {
	if len(rules) == 0 {
		return nil
	}
	if _, err := (run{step: true, onlyAdds: true}).apply(ctx, env, adminKey, policy.AddRules(rules)); err != nil {
		return err
	}
	for _, rule := range rules {
		env.Note("added to the policy: %s", rule)
	}
	env.Hint("if you keep the policy in a file, add that there too")
	return nil
}
