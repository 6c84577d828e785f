package aclcmd

import (
	"context"
	"strings"

	"syncagent/acl"
	"syncagent/cmd/syncagent/internal/cli"
)

// AddRules appends rules to the policy in force, for a command that needs them. They must not break its tests.
func AddRules(ctx context.Context, env *cli.Env, adminKey string, rules []string) error {
	if len(rules) == 0 {
		return nil
	}
	format := env.Format
	env.Format = "" // the caller has a result of its own to print
	defer func() { env.Format = format }()
	err := editPolicy(ctx, env, adminKey, nil, func(p *change) ([]byte, error) {
		text := append(acl.Unsigned(p.now.Text), strings.Join(rules, "\n")+"\n"...)
		_, err := checkDraft(ctx, env, "the policy with "+strings.Join(rules, ", "), text)
		return text, err
	})
	if err != nil {
		return err
	}
	for _, rule := range rules {
		env.Note("added to the policy: %s", rule)
	}
	return nil
}
