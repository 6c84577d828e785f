//go:build linux && !client

package deploycmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
	"syncagent/cmd/syncagent/internal/servicesedit"
	"syncagent/cmd/syncagent/internal/valuediff"
	"syncagent/cmd/syncagent/internal/writer"
)

// planOptions are the flags of apply that decide whether it refuses.
type planOptions struct {
	policyedit.ApplyOptions
	leaveBehind bool
}

// Plan returns the command `syncagent plan`.
func Plan(env *cli.Env) *cobra.Command {
	var o planOptions
	cmd := &cobra.Command{
		Use:        "plan FILE",
		SuggestFor: []string{"drift", "preview"},
		Short:      "Show how the fleet differs from a repository",
		Long: `Compare the policy, the services file and the directories that FILE names with the fleet, and name
the hosts that would reload. Change nothing, and print no private value. The exit code is 10 if
anything differs, and 6 if apply would refuse. FILE is YAML, and each of its settings is optional:

  {name: web, network: ID, policy: policy.txt, services: services.yaml,
   directories: [{dir: conf, prefix: /conf}]}`,
		Example:     `  syncagent plan deploy.yaml`,
		Annotations: cli.Manual("git.md"),
		RunE:        cli.RunWith(env, runPlan, &o),
	}
	o.Loss.AddFlags(cmd)
	cmd.Flags().BoolVar(&o.Overwrite, "overwrite", false, "")
	cmd.Flags().BoolVar(&o.leaveBehind, "leave-behind", false, "")
	for _, name := range []string{"keep", "drop", "yes", "overwrite", "leave-behind"} {
		cmd.Flags().Lookup(name).Usage = "judge the commit as apply does with this flag"
	}
	return cmd
}

func runPlan(ctx context.Context, env *cli.Env, args []string, o planOptions) error {
	c, err := newComparison(env, args[0])
	if err != nil {
		return err
	}
	c.confirm(o.Loss.Yes())
	c.quotedFlags = flagsWithoutKey(env)
	out := &planPrinter{env: env}
	if err := c.records.read(ctx, env); err != nil {
		return err
	}
	if err := c.comparePolicy(ctx, env, o.ApplyOptions); err != nil {
		return err
	}
	if c.policyDiffers() || c.hasDrifted(partPolicy) {
		out.policy(c.Policy, c.policy)
	}
	if err := c.compareServices(ctx, env, o.ApplyOptions); err != nil {
		return err
	}
	if c.servicesDiffer() || (c.services != nil && c.services.Refused) {
		out.services(c.Services, c.services)
	}
	if c.hasDrifted(partServices) {
		out.changes(servicesedit.DriftOf(ctx, env.Aside(io.Discard), c.Services))
		out.drift(partServices)
	}
	if err := c.compareValues(ctx, writer.SessionOf(env, env.Agent()), valuediff.DifferTo(env, out.value)); err != nil {
		return err
	}
	for _, at := range c.records.left.paths {
		out.print(partValues, map[string]string{"part": partValues, "path": at, "change": "left_behind"}, "left behind "+at)
	}
	c.records.printNotes(env)
	if err := c.checkRecord(ctx, env, o.Overwrite, o.leaveBehind); err != nil {
		c.refusals = slices.Insert(c.refusals, 0, err)
	}
	refusing, err := c.findRefusals(ctx, env)
	if err != nil {
		return err
	}
	for _, h := range refusing {
		out.remark(partValues, "refused", "stored values are not in force on "+h.GetName()+": "+h.GetError())
	}
	reloads, err := c.findReloads(ctx, env)
	if err != nil {
		return err
	}
	c.compareLosses(ctx, env)
	out.result(reloads, slices.Concat(c.outdated, c.refusals))
	c.warnOfDrift(env)
	return c.verdict(env, out.parts)
}

// flagsWithoutKey returns the flags that lead to the same agent. They leave out the key of a plan, which is not meant to write.
func flagsWithoutKey(env *cli.Env) string {
	other := env.Aside(io.Discard)
	other.Server.Cert, other.Server.Key = "", ""
	return writer.SessionOf(other, nil).Flags.Agent
}

// compareLosses notes why apply would refuse the new policy for the sake of values, if the caller may read them all.
func (c *comparison) compareLosses(ctx context.Context, env *cli.Env) {
	if !c.policyDiffers() || c.policy.Outdated != nil || c.policy.Refusal != nil {
		return
	}
	_, err := c.policy.CheckLosses(ctx, env.Aside(io.Discard)) // comparePolicy has shown the findings of the texts
	if api.CodeOf(err) == api.CodeDenied {
		env.Note("only `syncagent apply` checks whether the new policy would lose values, because this caller may not read /")
		return
	}
	c.note(nil, err)
}

// verdict returns the error of a plan: the first one with which apply would fail, if there is any.
func (c *comparison) verdict(env *cli.Env, differing []string) error {
	warnings := slices.Concat(c.outdated, c.refusals)
	var err error
	switch {
	case len(warnings) > 0:
		e := api.ErrorOf(warnings[0])
		err = api.Errorf(e.Code, "apply would refuse this: %w", e).WithHint("%s", e.Hint)
		warnings = warnings[1:]
	case len(differing) > 0:
		err = api.Errorf("not_applied", "the fleet differs from %s in: %s", c.name, strings.Join(differing, ", "))
	default:
		env.Note("no differences")
	}
	for _, w := range warnings {
		e := api.ErrorOf(w)
		env.Warn("apply would refuse this: %s", e.Message)
		for hint := range strings.Lines(e.Hint) {
			env.Hint("%s", strings.TrimSpace(hint))
		}
	}
	return err
}

func (p *planPrinter) changes(changes []servicesedit.Change) {
	for _, c := range changes {
		text := fmt.Sprintf("%s: %s %s\n", c.Group, c.Verb, c.Service)
		for _, s := range c.Settings {
			text += fmt.Sprintf("  %s: %s\n", s.Name, transition(c.Verb, s))
		}
		p.print(partServices, struct {
			Part string `json:"part"`
			servicesedit.Change
		}{partServices, c}, text)
	}
}

func (p *planPrinter) services(name string, plan *servicesedit.Plan) {
	p.changes(plan.Changes)
	switch {
	case !plan.Differs:
		p.remark(partServices, "refused", name+" is published, but hosts have refused it")
	case len(plan.Changes) == 0:
		p.remark(partServices, "text", name+" is not the published file, but changes no service that hosts run")
	}
	for _, rule := range plan.Rules {
		p.print(partServices, map[string]string{"part": partServices, "type": "rule", "line": rule}, "needs the rule "+rule)
	}
}

// transition describes how a setting changes. Quotes keep a text of several lines on one.
func transition(verb string, s servicesedit.Setting) string {
	quoted := func(text string) string {
		if text == "" {
			return "(not set)"
		}
		return fmt.Sprintf("%q", text)
	}
	switch verb {
	case "add":
		return quoted(s.New)
	case "remove":
		return quoted(s.Old)
	}
	return quoted(s.Old) + " -> " + quoted(s.New)
}

// result prints the last line, which tells a script that the plan is complete.
func (p *planPrinter) result(r reloads, refusals []error) {
	messages := []string{}
	for _, err := range refusals {
		messages = append(messages, api.ErrorOf(err).Message)
	}
	certain, possible := r.sorted()
	differs := len(p.parts) > 0
	p.env.Show(map[string]any{"part": "result", "differs": differs, "reloads": certain, "may_reload": possible, "refusals": messages}, func() {
		if differs {
			fmt.Fprintln(p.env.Stdout, "hosts that would reload:", cmp.Or(strings.Join(certain, " "), "none"))
		}
		if len(possible) > 0 {
			fmt.Fprintln(p.env.Stdout, "hosts that may reload:", strings.Join(possible, " "))
		}
	})
}
