//go:build linux && !client

package deploycmd

import (
	"context"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
	"syncagent/cmd/syncagent/internal/servicesedit"
	"syncagent/internal/text/shell"
)

// drift is a part that was changed in another way than by its file. Nobody has edited that file since, so it asks for nothing.
type drift struct{ part, name string }

// warnOfDrift names the parts that a run leaves as they are, although they differ.
func (c *comparison) warnOfDrift(env *cli.Env) {
	for _, d := range c.drifts {
		env.Warn("the fleet has drifted from %s: apply leaves that part alone, because nobody has edited the file", d.name)
	}
	if len(c.drifts) > 0 {
		env.Hint("`syncagent save %s` takes the drift into the repository, and `syncagent apply --overwrite` undoes it", shell.Quote(c.name))
	}
}

// withSave replaces the first hint about an outdated file, which suggests a copy of the signed text. A repository gets its files from save.
func (c *comparison) withSave(outdated error) error {
	e := api.ErrorOf(outdated)
	_, rest, _ := strings.Cut(e.Hint, "\n")
	hint := "to keep these changes, commit your edit, run `syncagent save " + shell.Quote(c.name) + " --overwrite`, and take the edit back from `git diff`\n" +
		"`syncagent apply --overwrite` undoes them\n" + rest
	return e.WithHint("%s", strings.TrimSpace(hint))
}

func (c *comparison) hasDrifted(part string) bool {
	return slices.ContainsFunc(c.drifts, func(d drift) bool { return d.part == part })
}

// comparePolicy first finds out which services the run publishes, because the policy may take the groups and rules of those that end.
func (c *comparison) comparePolicy(ctx context.Context, env *cli.Env, o policyedit.ApplyOptions) (err error) {
	next, err := c.nextServices(ctx, env, o.Overwrite)
	if err != nil || c.Policy == "" {
		return err
	}
	if _, err := env.Policy(ctx); err != nil { // the first policy comes from `init` or `acl apply`
		return err
	}
	c.policy, err = policyedit.NewPlan(ctx, env, c.Policy, o, next, c.records.latest.Files.Policy)
	if api.CodeOf(err) == api.CodeWrongNetwork { // the policy file has a network line
		return api.ErrorOf(err).WithHint("check that this is the fleet you mean\n" +
			"for a second fleet, copy the deploy file, name that network and a new policy file in the copy, and run `syncagent save` with it")
	}
	if err != nil {
		return err
	}
	c.stamps.Policy = c.policy.Stamp
	if c.policy.Drift {
		c.drifts = slices.Insert(c.drifts, 0, drift{partPolicy, c.Policy})
	}
	c.note(c.policy.Outdated, c.policy.Refusal)
	return nil
}

// nextServices returns the services that the run publishes, or nil if it leaves them as they are.
func (c *comparison) nextServices(ctx context.Context, env *cli.Env, overwrite bool) (services.Outlines, error) {
	if c.Services == "" {
		return nil, nil
	}
	text, err := servicesedit.ReadFile(env, c.Services)
	if err != nil {
		return nil, err
	}
	drifted, stamp, err := servicesedit.Drifted(ctx, env, text, c.records.latest.Files.Services)
	if err != nil {
		return nil, err
	}
	c.stamps.Services = stamp
	if drifted && !overwrite {
		c.drifts = append(c.drifts, drift{partServices, c.Services})
		return nil, nil
	}
	next, err := services.OutlinesOf(text)
	if err != nil {
		return services.Outlines{}, nil //nolint:nilerr // compareServices names the faults, with their lines
	}
	return next, nil
}

func (c *comparison) compareServices(ctx context.Context, env *cli.Env, o policyedit.ApplyOptions) (err error) {
	if c.Services == "" || c.hasDrifted(partServices) {
		return nil
	}
	run := servicesedit.Run{Policy: c.policy, Supplied: c.prefixes(), Unseen: c.defers(api.ServicesPrefix), AgentRule: c.agentRule}
	if c.records.latest.Run != "" {
		run.Deployed = &c.records.latest.Files.Services
	}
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
