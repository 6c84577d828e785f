package policyedit

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

// A command that loses the race against another change starts again after a random time. One of the racing commands wins each round.
const (
	maxAttempts = 1000
	retryStep   = 20 * time.Millisecond // the longest pause doubles with each attempt
	retryMost   = 2 * time.Second
)

// run says how a command puts an edit in force.
type run struct {
	consent
	once      bool                    // the command cannot start again from a newer policy
	confirms  bool                    // the command asks the members itself whether they have the text, and then reports Unseen
	onlyAdds  bool                    // the change takes no right away, so no other member has to confirm it
	resigns   bool                    // a repeated command signs the same rules again, so its base does not show what it takes away
	step      bool                    // the command has a result of its own, so that of this change is only a note
	checkBase func(*acl.Signed) error // refuses the policy in force, which may be nil; optional
}

// outcome is the last attempt of a run. It is valid even with an error.
type outcome struct {
	policy.Report
	signed []byte // nil: no text was put in force
}

// apply is applyAs for the admin key that a flag names.
func (r run) apply(ctx context.Context, env *cli.Env, adminKey string, edit policy.Edit) (outcome, error) {
	admin, err := signing.LoadAdmin(ctx, env, adminKey)
	if err != nil {
		return outcome{}, err
	}
	return r.applyAs(ctx, env, admin, edit)
}

// applyAs plans an edit, reviews it and signs it. It returns when the text is in force on the agent, and the members that are reached
// have had a moment to get it. If another change comes first, it starts again.
func (r run) applyAs(ctx context.Context, env *cli.Env, admin *signing.Admin, edit policy.Edit) (outcome, error) {
	for attempt, wait := 1, retryStep; ; attempt, wait = attempt+1, min(2*wait, retryMost) {
		base, err := r.load(ctx, env, admin)
		if err != nil {
			return outcome{}, err
		}
		plan, err := r.plan(ctx, env, base, edit)
		if err != nil {
			return outcome{}, err
		}
		out := outcome{Report: plan.Report}
		switch {
		case plan.Repeats:
			r.showResult(env, base.InForce().Serial, fmt.Sprintf("%x", base.InForce().Hash), "nothing to change")
		case plan.Text == nil:
			env.Note("nothing to change")
		case r.dryRun:
			env.Note("dry run: nothing changed")
		default:
			out.signed, err = r.sign(ctx, env, admin, base, plan)
		}
		if err == nil && plan.Text == nil && !r.dryRun {
			err = removeLeftovers(ctx, env, plan.Leftovers)
		}
		if err == nil {
			return out, r.conclude(ctx, env, base, out)
		}
		if api.CodeOf(err) != api.CodePrecondition || r.once || attempt == maxAttempts {
			return out, err
		}
		if !pause.For(ctx, rand.N(wait)) {
			return out, ctx.Err()
		}
	}
}

// conclude reports on a change that is in force on the agent, and returns why it is not complete.
func (r run) conclude(ctx context.Context, env *cli.Env, base *policy.Base, out outcome) error {
	change := reach{signed: out.signed, onlyAdds: r.onlyAdds || base.InForce() == nil} // without a policy, nobody had a right
	if out.signed != nil && !r.resigns {
		change.before = base.InForce()
	}
	if out.signed != nil {
		Show(env, out.Afterwards...)
	}
	if r.confirms || r.dryRun {
		return nil
	}
	if err := change.confirm(ctx, env); err != nil {
		return err
	}
	switch {
	case out.StaysAdmin != "":
		return staysAdmin(out.StaysAdmin)
	case out.Unseen:
		return unseenError(ctx, env)
	}
	return nil
}

const (
	stillAdmin     = "the key that was %s has lost its rights to values, but is still an admin key, and can sign any policy"
	hintStillAdmin = "remove it: `syncagent acl handover` with the keys that stay"
)

// staysAdmin ends the removal of an identity whose key is also an admin key.
func staysAdmin(name string) error {
	return api.Errorf("partly", stillAdmin, name).WithHint(hintStillAdmin + "; then repeat this command")
}

// load returns what the change starts from, if the admin may build on it.
func (r run) load(ctx context.Context, env *cli.Env, admin *signing.Admin) (*policy.Base, error) {
	base, err := policy.Load(ctx, agent{env}, policy.Signer{Network: admin.ID, Admins: admin.Admins, Key: record.KeyOf(admin.Key)})
	if err == nil {
		err = admin.CheckBase(base.InForce())
	}
	if err == nil && r.checkBase != nil {
		err = r.checkBase(base.InForce())
	}
	return base, err
}

// sign puts the text of a plan in force, and returns it even if a later step fails. It fails with CodePrecondition if another text has
// replaced the base.
func (r run) sign(ctx context.Context, env *cli.Env, admin *signing.Admin, base *policy.Base, plan *policy.Plan) ([]byte, error) {
	sealed, err := plan.Seal(ctx)
	Show(env, sealed.Findings...)
	if err != nil {
		return nil, err
	}
	signed := admin.SignPolicy(sealed.Text, base.InForce())
	applied, err := cli.Ask(ctx, env, env.Agent().Policy.Apply, &apiv1.ApplyRequest{Signed: signed})
	if err != nil {
		return nil, err
	}
	admin.Applied(env, signed)
	r.showResult(env, applied.GetSerial(), applied.GetHash(), fmt.Sprintf("policy with serial %d is in force here", applied.GetSerial()))
	for _, fork := range sealed.Open {
		env.Warn("%s was made at the same time elsewhere, and is not merged: `syncagent acl log` says what to do", policy.NameOf(fork))
	}
	return signed, removeLeftovers(ctx, env, plan.Leftovers)
}

// showResult prints which policy is in force.
func (r run) showResult(env *cli.Env, serial uint64, hash, note string) {
	if r.step {
		env.Note("%s", note)
		return
	}
	env.Show(map[string]any{"serial": serial, "hash": hash}, func() { env.Note("%s", note) })
}
