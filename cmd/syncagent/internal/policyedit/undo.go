package policyedit

import (
	"bytes"
	"context"
	"errors"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/policy"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
)

// Between returns the lines and rights that differ between two signed texts. The first may be nil.
func Between(ctx context.Context, env *cli.Env, before, after *acl.Signed) ([]Difference, error) {
	rightsAfter, err := rightsOf(ctx, env, after)
	if err != nil {
		return nil, err
	}
	was, rightsBefore := &acl.File{}, (*acl.Policy)(nil)
	if before != nil {
		was = before.File
		rightsBefore, err = rightsOf(ctx, env, before)
		if err != nil {
			return nil, err
		}
	}
	rights, err := acl.Diff(ctx, rightsBefore, rightsAfter)
	return differencesOf(acl.Changes(was, after.File), rights), err
}

// rightsOf returns the policy of a text, with the hosts that its invitations admit. Only the agent knows those.
func rightsOf(ctx context.Context, env *cli.Env, s *acl.Signed) (*acl.Policy, error) {
	if len(s.File.Invitations()) == 0 {
		return acl.CompileFile(s.Network, s.File), nil
	}
	answer, err := env.ShowPolicy(ctx, &apiv1.ShowRequest{Draft: s.Text})
	if err != nil {
		return nil, err
	}
	all, err := acl.ParseWithGuests(s.Text, answer.GetDecisions().GetInvited())
	if err != nil {
		return nil, err
	}
	return acl.CompileFile(s.Network, all), nil
}

// NewUndoPlan is NewPlan for the policy in force without a change. That policy must have the given hash.
func NewUndoPlan(ctx context.Context, env *cli.Env, u policy.Undo, inForce [32]byte, o ApplyOptions, next services.Outlines) (*Plan, error) {
	base, err := loadWithoutKey(ctx, env)
	if err != nil {
		return nil, err
	}
	if now := base.InForce(); now == nil || now.Hash != inForce {
		return nil, api.Errorf(api.CodePrecondition, "somebody has changed the policy meanwhile").WithHint("run this command again")
	}
	file, err := base.Undoing(u)
	if err != nil {
		return nil, err
	}
	file.OnLoss, file.Services = o.Loss.onLoss(), next
	return planFile(ctx, env, base, file, o)
}

// Gains returns the rights that the plan gives. The plan may be nil.
func (plan *Plan) Gains() (gains []Difference) {
	if plan == nil || plan.changes == nil {
		return nil
	}
	for _, r := range plan.changes.Rights {
		gains = append(gains, differencesOf(nil, []acl.RightChange{{Subject: r.Subject, Path: r.Path, Gained: r.Gained}})...)
	}
	return gains
}

// CheckUndo is CheckLosses for an undo. No void version may return, whatever the flags say. The given writes may become void, because
// they are the change itself, or its undo.
func (plan *Plan) CheckUndo(ctx context.Context, env *cli.Env, u policy.Undo, own []record.ID) error {
	var findings bytes.Buffer
	plan.file.OnLoss = plan.options.Loss.onLoss()
	rest, err := plan.options.rehearse(ctx, env.Aside(&findings), plan.compared.Remainder())
	switch {
	case rest == nil:
	case rest.Losses.Revives():
		return api.Errorf(api.CodePrecondition, "the earlier rules would let void versions count again, and undo never brings those back").
			WithHint("`syncagent acl revert %d` lists them, and asks", u.Before.Serial)
	case errors.Is(err, policy.ErrVoids) && rest.Losses.VoidsOnly(own):
		plan.file.OnLoss, plan.ChangesValues = policy.Drop, true
		return nil
	default:
		plan.ChangesValues = rest.Losses.Values.Count+rest.Losses.Undeleted.Count > 0
	}
	_, _ = findings.WriteTo(env.Stderr)
	return err
}

// Confirm notes that the user has seen the findings of the plan and agreed, so signing asks nothing. The plan may be nil.
func (plan *Plan) Confirm() {
	if plan != nil {
		plan.options.Loss.yes = true
	}
}
