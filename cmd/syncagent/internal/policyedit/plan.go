package policyedit

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
)

// Plan is what a policy file would change. Making one needs neither the admin key nor the right to read any value.
type Plan struct {
	Differs bool              // applying the file would sign a new policy
	Lines   []string          // that come and go, as from acl.Changes
	Rights  []acl.RightChange // that come and go

	Outdated error // the file would undo changes that it has not seen
	Refusal  error // another guard of Apply that needs no values refuses it

	file    policyFile
	options ApplyOptions
	change  *change
	all     *acl.File // the new text, with lines for its invited hosts
	ending  []string  // groups that the file removes, and whose services must end first
	signed  []byte    // the last text that the plan has put in force
}

// NewPlan compares a file with the policy in force. WithServices says that a services file for the new policy is published in the same
// run, so the policy may remove groups that have services now.
func NewPlan(ctx context.Context, env *cli.Env, name string, o ApplyOptions, withServices bool) (*Plan, error) {
	file, err := readFile(env, name)
	if err != nil {
		return nil, err
	}
	o.strict = true
	plan := &Plan{file: file, options: o}
	plan.change, err = rehearse(ctx, env, file, o, true, func(ctx context.Context, p *change) error {
		guard := guardWithoutValues(env, o.Loss)
		if withServices && p.now != nil {
			served, _ := p.warnOfLostServices(ctx, env.Aside(io.Discard)) // the plan of the services fails if they cannot be read
			plan.ending = slices.Compact(slices.Sorted(slices.Values(append(served, p.interimGroups()...))))
		}
		if len(plan.ending) == 0 {
			guard = guardServices(env, o.Loss.drop, guard)
		}
		plan.Refusal = guard(ctx, p)
		return nil
	})
	if err != nil {
		return nil, err
	}
	plan.Outdated = plan.change.outdated
	return plan, plan.compare(ctx, env)
}

// rehearse makes the change of a file, and signs nothing. A blind change asks the agent nothing about values.
func rehearse(ctx context.Context, env *cli.Env, file policyFile, o ApplyOptions, blind bool, check func(context.Context, *change) error) (*change, error) {
	network, err := signing.FindNetwork(ctx, env)
	if err != nil {
		return nil, err
	}
	p := &change{network: network.ID, admins: network.Admins, dryRun: true, blind: blind}
	return p, p.draft(ctx, env, nil, check, func(p *change) ([]byte, error) { return p.fromFile(ctx, env, file, o) })
}

// guardWithoutValues is the part of guardLoss that judges by the two texts alone.
func guardWithoutValues(env *cli.Env, o lossOptions) func(context.Context, *change) error {
	return func(_ context.Context, p *change) error {
		if err := acceptLosses(env, p, o, &effect{}); err != nil {
			return err
		}
		return p.confirm(env, o.yes, returningKeys(p.file(), p.next), "")
	}
}

// dryRun is `acl apply --dry-run`: it runs all guards, and prints the lines and rights that would change.
func dryRun(ctx context.Context, env *cli.Env, file policyFile, o ApplyOptions) error {
	p, err := rehearse(ctx, env, file, o, false, guardServices(env, o.Loss.drop, guardLoss(env, o.Loss)))
	if err != nil {
		return cli.NeedsRead(err, "/")
	}
	plan := &Plan{change: p}
	if err := plan.compare(ctx, env); err != nil {
		return err
	}
	if !plan.Differs {
		env.Note("nothing to change")
		return nil
	}
	for _, d := range plan.Differences() {
		d.show(env)
	}
	reportClosed(env, p.closed, "a revoked host", o.AdminKey, true)
	env.Note("dry run: nothing changed")
	return nil
}

// compare finds the lines and rights that change. The agent's own preview would need the right to read everything.
func (plan *Plan) compare(ctx context.Context, env *cli.Env) (err error) {
	p := plan.change
	plan.Differs = p.text != nil
	if !plan.Differs {
		return nil
	}
	plan.Lines = acl.Changes(cmp.Or(p.file(), &acl.File{}), p.next)
	var before *acl.Policy
	plan.all = p.next
	if p.now != nil {
		before = acl.CompileFile(p.network, p.now.All)
		plan.all, err = p.withInvited(ctx, env)
		if err != nil {
			return err
		}
	}
	plan.Rights, err = acl.Diff(ctx, before, acl.CompileFile(p.network, plan.all))
	return err
}

// withInvited returns the new text with lines for the hosts that the agent would admit by its invitations.
func (p *change) withInvited(ctx context.Context, env *cli.Env) (*acl.File, error) {
	if len(p.next.Invitations()) == 0 {
		return p.next, nil
	}
	then, err := env.AskPolicy(ctx, &apiv1.ShowRequest{Draft: p.text})
	if err != nil {
		return nil, err
	}
	answer, err := cli.Ask(ctx, env, env.Agent().Fleet.Hosts, &apiv1.HostsRequest{Timeout: durationpb.New(time.Millisecond)})
	if err != nil {
		return nil, err
	}
	cameBy := map[string][]string{} // it lacks the hosts that the text in force names
	for _, h := range answer.GetHosts() {
		cameBy[h.GetPeerId()] = h.GetInvitations()
	}
	names, groups := map[string]bool{}, groupsByName(p.now.All)
	for _, id := range p.next.Identities {
		names[id.Alias], names[id.Key.String()] = true, true
	}
	invitations := p.now.File.Invitations()
	var lines strings.Builder
	for _, id := range p.now.All.Identities {
		if !then.Live(id.Key) || names[id.Alias] || names[id.Key.String()] {
			continue
		}
		fmt.Fprintln(&lines, id)
		by := cameBy[id.Key.String()]
		for _, i := range invitations {
			next, stays := p.next.Invitation(i.Key)
			if stays && slices.Contains(groups[id.Alias], i.Group) && (len(by) == 0 || slices.Contains(by, i.Name)) {
				fmt.Fprintln(&lines, "group", next.Group, id.Alias)
			}
		}
	}
	return acl.ParseWithGuests(p.text, "\n"+lines.String())
}

// Differences returns the lines and rights as commands print them.
func (plan *Plan) Differences() []Difference { return differencesOf(plan.Lines, plan.Rights) }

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
	return drafted{env, plan}
}

type drafted struct {
	env  *cli.Env
	plan *Plan
}

func (d drafted) ShowPolicy(ctx context.Context, r *apiv1.ShowRequest) (*apiv1.ShowResponse, error) {
	r.Draft = d.plan.change.text
	return d.env.ShowPolicy(ctx, r)
}

func (d drafted) Policy(ctx context.Context, paths ...string) (*cli.Policy, error) {
	p := d.plan.change
	then, err := d.env.AskPolicy(ctx, &apiv1.ShowRequest{Paths: paths, Draft: p.text})
	if err != nil {
		return nil, err
	}
	then.Signed = &acl.Signed{Text: p.text, File: p.next, Serial: p.serial, Network: p.network}
	then.All = d.plan.all
	return then, nil
}

// CheckLosses runs the guards of Apply that look at the values. It needs the right to read all of them. It returns the paths of the
// registrations that the caller will have to delete, because their hosts lose their place and the policy does not void them.
func (plan *Plan) CheckLosses(ctx context.Context, env *cli.Env) (deletes []string, err error) {
	p, err := rehearse(ctx, env, plan.file, plan.options, false, func(ctx context.Context, p *change) error {
		p.ending = plan.ending
		_, _ = p.warnOfLostServices(ctx, env.Aside(io.Discard)) // for the registrations; NewPlan has judged the rest
		return guardLoss(env, plan.options.Loss)(ctx, p)
	})
	if err != nil {
		return nil, cli.NeedsRead(err, "/")
	}
	return slices.Sorted(maps.Keys(p.leftovers)), nil
}

// Signed reports whether the plan has put a policy in force, even if that step has failed afterwards.
func (plan *Plan) Signed() bool { return plan.signed != nil }

// apply puts a text in force in place of base, with which the rest of the run has been checked.
func (plan *Plan) apply(ctx context.Context, env *cli.Env, file policyFile, o ApplyOptions, base *acl.Signed) error {
	p, err := applyFile(ctx, env, file, o, func(p *change) error {
		if p.now == nil || p.now.Hash != base.Hash {
			return api.Errorf(api.CodePrecondition, "somebody has changed the policy meanwhile").WithHint("run this command again")
		}
		p.confirms = true
		return nil
	})
	if p != nil && p.signed != nil {
		plan.signed = p.signed
	}
	return err
}

// memberWait is how long Await waits without --timeout, as --wait does for a value.
const memberWait = 10 * time.Second

// Await returns when all members have the policy in force, or all that are connected. Invited hosts that have stopped do not count.
func (plan *Plan) Await(ctx context.Context, env *cli.Env, onlyConnected bool) error {
	awaited := func(m member) bool { return !m.GetStopped() && (m.reached() || !onlyConnected) }
	open, _, err := awaitMembers(ctx, env, member.hasPolicy, func(open []member, _ int, waited time.Duration) bool {
		return waited < cmp.Or(env.Timeout, memberWait) && slices.ContainsFunc(open, awaited)
	})
	open = slices.DeleteFunc(open, func(m member) bool { return !awaited(m) })
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		return api.Errorf(api.CodeReplicas, "cannot tell which members have the policy: %v", err)
	case lostToFork(ctx, env, plan.signed):
		return api.Errorf(api.CodeReplicas, "another policy was made at the same time, and is in force instead").WithHint("`syncagent acl log` says what to do")
	case len(open) > 0:
		return api.Errorf(api.CodeReplicas, "the policy is not confirmed by %s", namesOf(open)).
			WithHint("a host gets it when it connects; --wait connected leaves out hosts that are off")
	}
	return nil
}
