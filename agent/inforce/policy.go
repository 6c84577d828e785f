// Package inforce tells commands what the policy in force decides. The agent answers with Decide, and commands read the answer with
// Ask. So they agree with what the agent enforces, including invited hosts and the lines that count of other texts.
package inforce

import (
	"context"
	"slices"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

// Policy is the policy in force on an agent, with the agent's answers to one request. If that has a draft, they are about the draft.
type Policy struct {
	*acl.Signed
	All *acl.File // for names and groups: File, with the agent's lines for invited hosts and for what counts of other texts

	// See apiv1.ShowResponse.
	Branch            string
	Others, Untrusted []*acl.Signed

	// See apiv1.Decisions.
	Rules       []*apiv1.PolicyRule
	FailedTests []string

	paths   []string // of the request
	live    map[record.PublicKey]*apiv1.LiveIdentity
	members []acl.Identity
}

// Show is the call of the agent with that name.
type Show func(context.Context, *apiv1.ShowRequest) (*apiv1.ShowResponse, error)

// Ask returns the policy in force. If there is none, the error of the agent says so.
func Ask(ctx context.Context, show Show, request *apiv1.ShowRequest) (*Policy, error) {
	r, err := show(ctx, request)
	if err != nil {
		return nil, err
	}
	p, err := parseTexts(r)
	if err != nil {
		return nil, err
	}
	decisions := r.GetDecisions()
	if decisions == nil || p.Branch == "" { // without them, no change would seem to take a right away
		return nil, api.Errorf(api.CodeOldVersion, "the agent is too old for this command").WithHint("upgrade it, or name another agent with --server")
	}
	p.paths, p.Rules, p.FailedTests = request.GetPaths(), decisions.GetRules(), decisions.GetFailedTests()
	p.live = make(map[record.PublicKey]*apiv1.LiveIdentity, len(decisions.GetIdentities()))
	for _, id := range decisions.GetIdentities() {
		key, err := record.ParsePublicKey(id.GetPeerId())
		if err != nil {
			return nil, err
		}
		p.live[key] = id
		if id.GetMember() {
			p.members = append(p.members, acl.Identity{Alias: id.GetName(), Key: key})
		}
	}
	return p, nil
}

func parseTexts(r *apiv1.ShowResponse) (*Policy, error) {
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

// SamePolicy reports whether two hosts have the same policy in force.
func SamePolicy(a, b *apiv1.HostReport) bool {
	return a.GetPolicySerial() == b.GetPolicySerial() && a.GetPolicyHash() == b.GetPolicyHash()
}

// Live reports whether a key is an identity that is neither revoked nor retired.
func (p *Policy) Live(key record.PublicKey) bool { return p.live[key] != nil }

// Member reports whether a key may replicate.
func (p *Policy) Member(key record.PublicKey) bool { return p.live[key].GetMember() }

// Members returns the identities that may replicate. They must not be changed.
func (p *Policy) Members() []acl.Identity { return p.members }

// May reports whether a key has all these rights at a path. It is false for a path that was not in the request.
func (p *Policy) May(key record.PublicKey, want acl.Op, path string) bool {
	i, rights := slices.Index(p.paths, path), p.live[key].GetRights()
	return i >= 0 && i < len(rights) && acl.Op(rights[i])&want == want
}
