package deploycmd

import (
	"context"

	"syncagent/agent/api"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
	"syncagent/cmd/syncagent/internal/servicesedit"
)

func (c *comparison) comparePolicy(ctx context.Context, env *cli.Env, o policyedit.ApplyOptions) (err error) {
	if c.Policy == "" {
		return nil
	}
	if _, err := env.Policy(ctx); err != nil { // the first policy comes from `init` or `acl apply`
		return err
	}
	c.policy, err = policyedit.NewPlan(ctx, env, c.Policy, o, c.Services != "")
	if err != nil {
		return err
	}
	c.note(c.policy.Outdated, c.policy.Refusal)
	return nil
}

func (c *comparison) compareServices(ctx context.Context, env *cli.Env, o policyedit.ApplyOptions) (err error) {
	if c.Services == "" {
		return nil
	}
	run := servicesedit.Run{Policy: c.policy, Supplied: c.prefixes(), Unseen: c.defers(api.ServicesPrefix), AgentRule: c.agentRule}
	c.services, err = servicesedit.NewPlan(ctx, env, c.Services, run)
	if err != nil {
		return needsRead(err, api.ServicesPrefix)
	}
	if !o.Overwrite {
		c.note(c.services.Outdated, nil)
	}
	if c.policy != nil && len(c.services.Rules) > 0 { // `services apply` would add them, and the next run would find the policy file outdated
		c.note(nil, api.Errorf(api.CodePrecondition, "%s", cli.Listed(c.Services+" needs rules that "+c.Policy+" lacks", c.services.Rules)).
			WithHint("add them to %s", c.Policy))
	}
	if len(c.services.Stranded) > 0 && !o.Loss.Drop() { // --keep would keep the values for good
		c.note(nil, api.Errorf(api.CodePrecondition, "%s", cli.Listed(c.Services+" ends registrations whose values hosts cannot delete without these rules", c.services.Stranded)).
			WithHint("keep them in %s until a later commit, or apply with --drop", c.Policy))
	}
	return nil
}
