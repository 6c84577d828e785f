package policyedit

import (
	"cmp"
	"context"
	"slices"

	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
)

// Show prints findings.
func Show(env *cli.Env, findings ...policy.Finding) {
	for _, f := range findings {
		switch f.Level {
		case policy.Note:
			env.Note("%s", f.Text)
		case policy.Warning:
			env.Warn("%s", f.Text)
		case policy.Hint:
			env.Hint("%s", f.Text)
		}
	}
}

// consent says how the question of a plan is answered.
type consent struct {
	yes    bool // the admin has confirmed it in advance
	dryRun bool // nothing is signed, so nobody is asked
}

// review prints a plan, and asks its question. It returns an error unless the text may be signed.
func (c consent) review(env *cli.Env, plan *policy.Plan) error {
	Show(env, plan.Findings...)
	q := plan.Question
	if plan.Refusal != nil || q == nil {
		return plan.Refusal
	}
	if len(q.Risks) > 0 && !c.yes && !env.Stdin.IsTerminal() {
		Show(env, q.Warnings...)
		return q.Unconfirmed()
	}
	Show(env, slices.Concat(q.Risks, q.Warnings)...)
	return env.WarnAndAsk(c.yes || c.dryRun || q.Harmless, nil, q.Hint, q.Action)
}

// plan makes the plan of an edit, and reviews it. The plan is never nil.
func (c consent) plan(ctx context.Context, env *cli.Env, base *policy.Base, edit policy.Edit) (*policy.Plan, error) {
	makePlan := base.Plan
	if c.dryRun {
		makePlan = base.DryRun
	}
	plan, err := makePlan(ctx, edit)
	return plan, cmp.Or(c.review(env, plan), err)
}
