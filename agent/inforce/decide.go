package inforce

import (
	"slices"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

// maxPaths bounds the paths of a request: the answer has a number for each path and identity.
const maxPaths = 1024

// spareChecks is how many checks a draft may take beyond twice those of the policy in force. Nobody has signed a draft, and an identity
// without any right may send one: a megabyte of identities and tests would take a minute.
const spareChecks = 1 << 20

// Judge returns the policy of a draft with the hosts that came by its invitations.
type Judge func(draft *acl.File) (*acl.Policy, error)

// Decide answers a request by a policy, which must not be nil.
func Decide(p *acl.Policy, request *apiv1.ShowRequest, judge Judge) (*apiv1.Decisions, error) {
	paths := request.GetPaths()
	if len(paths) > maxPaths {
		return nil, api.Errorf(api.CodeBadRequest, "%d paths, the limit is %d", len(paths), maxPaths)
	}
	d := &apiv1.Decisions{}
	if text := request.GetDraft(); len(text) > 0 {
		draft, err := acl.Parse(acl.Unsigned(text))
		if err != nil {
			return nil, api.Errorf(api.CodeBadPolicy, "%w", err)
		}
		invited := len(p.Guests())
		need := checks(draft, request, invited)
		limit := 2*checks(p.File(), request, invited) + spareChecks
		if need > limit {
			return nil, api.Errorf(api.CodeTooLarge, "the draft takes %d checks of an identity, the limit is %d", need, limit).
				WithHint("`syncagent acl check FILE` tests a policy of any size")
		}
		p, err = judge(draft)
		if err != nil {
			return nil, err
		}
		d.FailedTests = failedTests(p)
		if len(draft.Invitations()) > 0 {
			d.Invited = p.GuestLines() + p.Implied()
		}
	}
	for _, id := range p.File().Identities {
		if p.Live(id.Key) {
			d.Identities = append(d.Identities, &apiv1.LiveIdentity{
				PeerId: id.Key.String(), Name: id.Alias, Member: p.Member(id.Key), Rights: rightsAt(p, id.Key, paths),
			})
		}
	}
	if who := request.GetSubject(); who != "" {
		if len(paths) != 1 {
			return nil, api.Errorf(api.CodeBadRequest, "a subject needs one path, and got %d", len(paths))
		}
		d.Rules = rulesAt(p, who, paths[0])
	}
	return d, nil
}

// checks returns how often the answer to a request looks at an identity of a text or at an invited host, at most.
func checks(text *acl.File, request *apiv1.ShowRequest, invited int) int64 {
	each := len(text.Tests) + len(request.GetPaths())
	if request.GetSubject() != "" {
		each += len(text.Rules)
	}
	return int64(each)*int64(len(text.Identities)) + int64(each+len(text.Rules))*int64(invited)
}

func rightsAt(p *acl.Policy, key record.PublicKey, paths []string) (rights []uint32) {
	for _, path := range paths {
		var has acl.Op
		if p.MayReadPath(key, path) {
			has |= acl.Read
		}
		if p.MayWritePath(key, path) {
			has |= acl.Write
		}
		rights = append(rights, uint32(has))
	}
	return rights
}

func rulesAt(p *acl.Policy, who, path string) (rules []*apiv1.PolicyRule) {
	if key, err := p.File().Find(who); err == nil && !acl.IsSubject(who) {
		who = p.Alias(key)
	}
	for _, r := range p.RulesAt(who, path) {
		rules = append(rules, &apiv1.PolicyRule{Line: int64(r.Line), Subject: r.Subject, Path: r.Path, Operations: uint32(r.Op)})
	}
	return rules
}

// FailedTests describes the test lines of a text that do not hold. A text is tested alone, so the result is the same on every host.
func FailedTests(text *acl.File) []string { return failedTests(acl.CompileFile(text.Network, text)) }

func failedTests(p *acl.Policy) (failed []string) {
	for _, f := range p.RunTests() {
		failed = append(failed, f.String())
	}
	return failed
}

// ReturningReaders returns the names of the keys that an admin has retired, and that may read something by the next policy. Invited hosts
// that were only away for too long are not among them.
func ReturningReaders(now, next *acl.Policy) (names []string) {
	if now == nil {
		return nil
	}
	prefixes := slices.AppendSeq([]string{"/"}, next.Prefixes())
	for _, r := range now.File().Retired {
		if next.Live(r.Key) && !now.Invited(r.Key) && slices.ContainsFunc(prefixes, func(at string) bool { return next.MayReadPath(r.Key, at) }) {
			names = append(names, next.Alias(r.Key))
		}
	}
	return names
}
