package kv

import (
	"context"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/server/access"
	"syncagent/internal/record"
)

// Where the rights of this host do not suffice, a refusal names the hosts whose rights do. That follows from the policy alone. A caller that
// may not see the policy is told only if it has the right itself, so that nothing but its choice of host is wrong.

// hostsNamed is how many hosts a refusal names.
const hostsNamed = 5

// right is the right to read, or to write.
type right struct {
	verb      string
	hostHas   func(p *acl.Policy, host record.PublicKey, path string) bool
	callerHas func(c access.Rights, p *acl.Policy, path string) bool
}

var (
	toRead  = right{"read", (*acl.Policy).MayReadPath, access.Rights.MayRead}
	toWrite = right{"write", (*acl.Policy).MayWritePath, access.Rights.MayWrite}
)

// hostsWith returns the names of a few members that have a right to a path, if this host lacks it and the caller may know them.
func (s *Service) hostsWith(ctx context.Context, r right, path string) (names []string) {
	p, caller := s.Store.Policy(), access.CallerOf(ctx)
	mayKnow := caller.Policy || r.callerHas(caller, p, path)
	if !mayKnow || record.Reserved(path) || r.hostHas(p, s.Self, path) {
		return nil
	}
	for _, k := range p.Members() {
		if r.hostHas(p, k, path) && !p.Stopped(k) {
			names = append(names, p.Alias(k))
		}
	}
	slices.Sort(names)
	return names[:min(len(names), hostsNamed)]
}

// withHosts adds the hosts that have a right to the error of a refusal.
func (s *Service) withHosts(ctx context.Context, refusal error, r right, path string) error {
	names := s.hostsWith(ctx, r, path)
	if len(names) == 0 {
		return refusal
	}
	e := ErrorOf(refusal)
	return e.WithHint("use a host that may %s it: %s\n%s", r.verb, strings.Join(names, ", "), e.Hint)
}
