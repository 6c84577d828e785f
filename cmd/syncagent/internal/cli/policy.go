package cli

import (
	"context"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
)

// Policy is the policy in force on the agent.
type Policy struct {
	*acl.Signed
	All *acl.File // File, and lines for the hosts that came by its invitations
}

// Policy returns the policy in force. If there is none, the error of the agent says so.
func (env *Env) Policy(ctx context.Context) (*Policy, error) {
	r, err := Ask(ctx, env, env.Agent().Policy.Show, &apiv1.ShowRequest{})
	if err != nil {
		return nil, err
	}
	signed, err := acl.ParseSigned(r.GetSigned())
	if err != nil {
		return nil, err
	}
	all, err := acl.ParseWithGuests(signed.Text, r.GetGuests())
	return &Policy{Signed: signed, All: all}, err
}

// Compiled returns the rules of the policy, including invited hosts, ready for access decisions.
func (p *Policy) Compiled() *acl.Policy { return acl.CompileFile(p.Network, p.All) }
