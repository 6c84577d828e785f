package deploycmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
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

// Plan returns the command `syncagent plan`.
func Plan(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:        "plan FILE",
		SuggestFor: []string{"drift", "preview"},
		Short:      "Show how the fleet differs from a repository",
		Long: `Compare the policy, the services file and the directories that FILE names with the fleet, and name
the hosts that would reload. Change nothing, and print no private value. The exit code is 10 if
anything differs. FILE is YAML, and each of its settings is optional:

  {name: web, policy: policy.txt, services: services.yaml, directories: [{dir: conf, prefix: /conf}]}`,
		Example:     `  syncagent plan deploy.yaml`,
		Annotations: cli.Manual("git.md"),
		RunE:        cli.Run(env, runPlan),
	}
}

func runPlan(ctx context.Context, env *cli.Env, args []string) error {
	c, err := newComparison(args[0])
	if err != nil {
		return err
	}
	out := &planPrinter{env: env}
	if err := c.records.read(ctx, env); err != nil {
		return err
	}
	if err := c.comparePolicy(ctx, env, policyedit.ApplyOptions{}); err != nil {
		return err
	}
	if c.policyDiffers() {
		out.policy(c.Policy, c.policy)
	}
	if err := c.compareServices(ctx, env, policyedit.ApplyOptions{}); err != nil {
		return err
	}
	if c.servicesDiffer() || (c.services != nil && c.services.Refused) {
		out.services(c.Services, c.services)
	}
	if err := c.compareValues(ctx, writer.SessionOf(env, env.Agent()), valuediff.DifferTo(env, out.value)); err != nil {
		return err
	}
	for _, at := range c.records.left.paths {
		out.print(partValues, map[string]string{"part": partValues, "path": at, "change": "left_behind"}, "left behind "+at)
	}
	c.records.printNotes(env)
	if err := c.records.refusal(c.differs(), false, false); err != nil {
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
	out.result(reloads, slices.Concat(c.outdated, c.refusals))
	if c.policyDiffers() {
		env.Note("only `syncagent apply` checks whether the new policy would lose values")
	}
	return c.verdict(env, out.parts)
}

// verdict returns the error of a plan. An outdated part is drift, which a plan is meant to find, and the cause of other refusals.
func (c *comparison) verdict(env *cli.Env, differing []string) error {
	warnings := slices.Concat(c.outdated, c.refusals)
	var err error
	switch {
	case len(c.outdated) == 0 && len(c.refusals) > 0:
		e := api.ErrorOf(c.refusals[0])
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

// planPrinter prints the differences, part by part.
type planPrinter struct {
	env   *cli.Env
	parts []string // that differ
}

// print prints one line of JSON, or a text below the heading of its part.
func (p *planPrinter) print(part string, fields any, text string) {
	first := !slices.Contains(p.parts, part)
	if first {
		p.parts = append(p.parts, part)
	}
	p.env.Show(fields, func() {
		if first {
			fmt.Fprintf(p.env.Stdout, "%s:\n", part)
		}
		for line := range strings.Lines(text) {
			fmt.Fprintln(p.env.Stdout, "  "+strings.TrimSuffix(line, "\n"))
		}
	})
}

// remark prints a difference that has no details.
func (p *planPrinter) remark(part, kind, text string) {
	p.print(part, map[string]string{"part": part, "type": kind, "message": text}, text)
}

func (p *planPrinter) policy(name string, plan *policyedit.Plan) {
	differences := plan.Differences()
	for _, d := range differences {
		fields := maps.Clone(d.Fields)
		fields["part"] = partPolicy
		p.print(partPolicy, fields, d.Text)
	}
	if len(differences) == 0 {
		p.remark(partPolicy, "text", name+" has other comments or another layout, and changes no rule")
	}
}

func (p *planPrinter) services(name string, plan *servicesedit.Plan) {
	for _, c := range plan.Changes {
		text := fmt.Sprintf("%s: %s %s\n", c.Group, c.Verb, c.Service)
		for _, s := range c.Settings {
			text += fmt.Sprintf("  %s: %s\n", s.Name, transition(c.Verb, s))
		}
		p.print(partServices, struct {
			Part string `json:"part"`
			servicesedit.Change
		}{partServices, c}, text)
	}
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

func (p *planPrinter) value(d *valuediff.Difference) {
	p.print(partValues, struct {
		Part string `json:"part"`
		*valuediff.Difference
	}{partValues, d}, d.String())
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
