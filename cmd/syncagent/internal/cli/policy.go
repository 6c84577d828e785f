package cli

import (
	"context"
	"fmt"
	"strings"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
)

// Policy is the policy in force on the agent.
type Policy struct {
	*acl.Signed
	All *acl.File // what the agent judges by: File, with its lines for invited hosts and for what counts of other texts

	// See apiv1.ShowResponse.
	Branch            string
	Others, Untrusted []*acl.Signed

	compiled *acl.Policy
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
	p := &Policy{Signed: signed, Branch: r.GetBranch()}
	p.All, err = acl.ParseWithGuests(signed.Text, r.GetGuests()+r.GetImplied())
	if err != nil {
		return nil, err
	}
	p.Others, err = parseAll(r.GetOthers())
	if err != nil {
		return nil, err
	}
	p.Untrusted, err = parseAll(r.GetUntrusted())
	return p, err
}

func parseAll(texts [][]byte) (all []*acl.Signed, err error) {
	for _, text := range texts {
		signed, err := acl.ParseSigned(text)
		if err != nil {
			return nil, err
		}
		all = append(all, signed)
	}
	return all, nil
}

// Compiled returns what the agent judges by, ready for access decisions.
func (p *Policy) Compiled() *acl.Policy {
	if p.compiled == nil { // callers ask once for each host
		p.compiled = acl.CompileFile(p.Network, p.All)
	}
	return p.compiled
}

// maxListed bounds the lines that one warning lists.
const maxListed = 50

// Listed returns a message with lines of a policy, or names of hosts, below it.
func Listed(what string, lines []string) string {
	if len(lines) > maxListed {
		lines = append(lines[:maxListed:maxListed], fmt.Sprintf("and %d more: `syncagent acl show SERIAL` prints a policy", len(lines)-maxListed))
	}
	return what + ":\n  " + strings.Join(lines, "\n  ")
}
