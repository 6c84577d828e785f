package policyedit

import (
	"context"
	"maps"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/policy"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/edition"
)

// Plan is the policy's part of a deploy. Making one needs neither the admin key nor the right to read any value.
type Plan struct {
	Differs  bool     // applying the file would sign a new policy
	Lines    []string // that come and go, as from acl.Changes
	Outdated error    // the file would undo changes that it has not seen
	Refusal  error    // another guard of Apply that needs no values refuses it

	// Drift says that the file asks for nothing, although the policy differs: see policy.Comparison. Differs is false then.
	Drift bool
	Stamp edition.Stamp // for the next deploy to pass as earlier; may be zero

	ChangesValues bool // it makes versions void, or lets void ones count again; CheckLosses sets it

	file     policy.File
	options  ApplyOptions
	base     *acl.Signed // with which the rest of the run is checked
	compared *policy.Comparison
	changes  *policy.Changes // nil unless it differs or has drifted
	signed   []byte          // the last text that the plan has put in force
	unseen   bool            // see policy.Report
}

// NewPlan compares a file with the policy in force. Next has the services that the same run publishes, or is nil. The policy may remove the
// groups and rules of services that end.
func NewPlan(ctx context.Context, env *cli.Env, name string, o ApplyOptions, next services.Outlines, earlier edition.Stamp) (*Plan, error) {
	file, err := o.readFile(env, name)
	if err != nil {
		return nil, err
	}
	file.Strict, file.Deployed = true, true
	file.Services, file.Earlier = next, earlier
	base, err := loadWithoutKey(ctx, env)
	if err != nil {
		return nil, err
	}
	return planFile(ctx, env, base, file, o)
}

func planFile(ctx context.Context, env *cli.Env, base *policy.Base, file policy.File, o ApplyOptions) (*Plan, error) {
	c, err := base.Compare(ctx, file)
	plan := &Plan{Outdated: c.Outdated, Drift: c.Drift, Stamp: c.Stamp, file: file, options: o, base: base.InForce(), compared: c}
	if !c.Drift {
		plan.Differs = c.Text != nil
		plan.Refusal = consent{yes: o.Loss.yes, dryRun: true}.review(env, c.Plan)
	}
	if err != nil {
		return nil, err
	}
	if c.Text == nil {
		return plan, nil
	}
	plan.changes, err = c.Changes(ctx)
	if err != nil {
		return nil, err
	}
	plan.Lines = plan.changes.Lines
	return plan, nil
}

// Differences returns the lines, rights and hosts that come and go, as commands print them. After drift, they are those of --overwrite.
func (plan *Plan) Differences() []Difference {
	if plan.changes == nil {
		return nil
	}
	all := differencesOf(plan.changes.Lines, plan.changes.Rights)
	for _, name := range plan.changes.Removed {
		all = append(all, Difference{"removes the host " + name, map[string]any{"type": "removed_host", "host": name}})
	}
	return all
}

// Saved returns the policy in force as a file for a repository, and the standing of the file that it would replace, which may be nil.
func Saved(ctx context.Context, env *cli.Env, file []byte) (text []byte, _ edition.Standing, err error) {
	base, err := loadWithoutKey(ctx, env)
	switch {
	case err != nil:
		return nil, edition.Edited, err
	case base.InForce() == nil:
		return nil, edition.Edited, policy.Missing()
	case file == nil:
		return base.Saved(), edition.Edited, nil
	}
	standing, err := base.Standing(ctx, file)
	return base.Saved(), standing, err
}

// Policies answers questions about a policy. A cli.Env does so for the one in force.
type Policies interface {
	Policy(ctx context.Context, paths ...string) (*cli.Policy, error)
	ShowPolicy(ctx context.Context, r *apiv1.ShowRequest) (*apiv1.ShowResponse, error)
}

// Next answers as the agent will once the file is in force. The plan may be nil.
func (plan *Plan) Next(env *cli.Env) Policies {
	if plan == nil || !plan.Differs {
		return env
	}
	return plan.changes
}

// CheckLosses runs the guards of Apply that look at the values. It needs the right to read all of them. It returns the paths of the
// registrations that the caller will have to delete, because their hosts lose their place and the policy does not void them.
func (plan *Plan) CheckLosses(ctx context.Context, env *cli.Env) (deletes []string, err error) {
	rest, err := plan.options.rehearse(ctx, env, plan.compared.Remainder())
	if err != nil {
		return nil, err
	}
	l := rest.Losses
	plan.ChangesValues = l.Values.Count+l.Undeleted.Count+l.Revived.Count+l.Displaced.Count > 0
	return slices.Sorted(maps.Keys(rest.Leftovers)), nil
}

// Signed reports whether the plan has put a policy in force, even if that step has failed afterwards.
func (plan *Plan) Signed() bool { return plan.signed != nil }

// Last returns the last policy that the plan has put in force. Signed must be true.
func (plan *Plan) Last() *acl.Signed {
	signed, _ := acl.ParseSigned(plan.signed) // the agent has parsed it
	return signed
}

// Unfinished reports whether Begin leaves something for Finish. The plan may be nil.
func (plan *Plan) Unfinished() bool { return plan != nil && plan.compared.NeedsInterim() }

// Begin puts the file in force, or the interim policy. The plan must differ.
func (plan *Plan) Begin(ctx context.Context, env *cli.Env) error {
	file := plan.file
	if plan.Unfinished() {
		file = plan.compared.Interim(plan.changes)
	}
	return plan.apply(ctx, env, file, plan.base)
}

// Finish removes the groups that Begin has kept. Their services must have ended.
func (plan *Plan) Finish(ctx context.Context, env *cli.Env) error {
	base := plan.base
	if plan.signed != nil {
		base = plan.Last()
	}
	file := plan.file
	file.Overwrite = true // the file has not seen the interim policy
	return plan.apply(ctx, env, file, base)
}

// apply puts a file in force in place of base.
func (plan *Plan) apply(ctx context.Context, env *cli.Env, file policy.File, base *acl.Signed) error {
	unchanged := func(now *acl.Signed) error {
		if now == nil || now.Hash != base.Hash {
			return api.Errorf(api.CodePrecondition, "somebody has changed the policy meanwhile").WithHint("run this command again")
		}
		return nil
	}
	out, err := plan.options.applyFile(ctx, env, file, run{confirms: true, step: true, checkBase: unchanged})
	if out.signed != nil {
		plan.signed = out.signed
		plan.unseen = plan.unseen || out.Unseen
	}
	if out.signed != nil && out.StaysAdmin != "" { // a commit cannot hand the network over
		env.Warn(stillAdmin, out.StaysAdmin)
		env.Hint(hintStillAdmin)
	}
	return err
}

// memberWait is how long Await waits without --timeout, as --wait does for a value.
const memberWait = 10 * time.Second

// Await returns when all members have the policy in force, or all that are connected. Invited hosts that have stopped do not count.
// A policy that takes a right away needs at least one other member.
func (plan *Plan) Await(ctx context.Context, env *cli.Env, onlyConnected bool) error {
	awaited := func(m member) bool { return !m.GetStopped() && (m.reached() || !onlyConnected) }
	patience := env.Patience(memberWait)
	others, confirmed, err := awaitMembers(ctx, env, member.hasPolicy, func(open []member, _ int, waited time.Duration) bool {
		return waited < patience && slices.ContainsFunc(open, awaited)
	})
	open := slices.DeleteFunc(slices.Clone(others), func(m member) bool { return !awaited(m) })
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		return api.Errorf(api.CodeReplicas, "cannot tell which members have the policy: %v", err)
	case lostToFork(ctx, env, plan.signed):
		return lostRace()
	case len(open) > 0:
		return api.Errorf(api.CodeReplicas, "the policy is not confirmed by %s", cli.Some(namesOf(open))).
			WithHint("a host gets it when it connects; --wait connected leaves out hosts that are off")
	case confirmed > 0 || len(others) == 0 || plan.Drift:
		return nil
	}
	var change reach
	if plan.Signed() {
		change.before = plan.base
	}
	if change.mustLeave(ctx, env, others) {
		return onlyHere(others)
	}
	return nil
}
