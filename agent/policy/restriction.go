package policy

import (
	"context"
	"slices"

	"syncagent/acl"
	"syncagent/agent/inforce"
	"syncagent/internal/record"
)

// A host that lacks a new right only has to wait for it. But while the other hosts lack a policy that takes a right away, the key still
// has that right there. So such a change is done only when it has left the host that made it.

// Restriction is what a change of the policy has taken away.
type Restriction struct {
	Any    bool                      // a key or a certificate has lost a right, or an invitation has ended
	Joined map[record.PublicKey]bool // the members that came with the change, such as the new key of a host
}

// RestrictionSince compares the policy in force with an earlier text. If that is nil, it takes the last one with other rules: a command
// that finds nothing to change may repeat that change. It needs no right to read values.
func RestrictionSince(ctx context.Context, agent Agent, earlier *acl.Signed) (r Restriction, err error) {
	now, err := askPolicy(ctx, agent)
	if err != nil {
		return r, err
	}
	if earlier == nil {
		earlier, err = previous(ctx, agent, now)
	}
	if err != nil || earlier == nil {
		return r, err
	}
	back := examine(agent, now)
	back.text, back.next = acl.SetHeader(earlier.Text, back.network, back.serial), earlier.File
	all, err := back.withInvited(ctx)
	if err != nil {
		return r, err
	}
	before := acl.CompileFile(back.network, all)
	rights, err := acl.Diff(ctx, before, acl.CompileFile(back.network, now.All))
	r.Any = putsOut(earlier.File, now.File) || slices.ContainsFunc(rights, func(c acl.RightChange) bool { return c.Lost != 0 })
	r.Joined = map[record.PublicKey]bool{}
	for _, m := range now.Members() {
		r.Joined[m.Key] = !before.Member(m.Key)
	}
	return r, err
}

// previous returns the last text before the one in force that says something else, or nil if the agent has none.
func previous(ctx context.Context, agent Agent, now *inforce.Policy) (*acl.Signed, error) {
	log, err := agent.Log(ctx)
	for _, t := range log {
		if t.Serial < now.Serial && now.Descends(t.Signed) && len(acl.Changes(t.File, now.File)) > 0 {
			return t.Signed, nil
		}
	}
	return nil, err
}

// putsOut reports whether a text ends a key or an open invitation. A comparison of rights misses the invited hosts that are gone by now,
// and those that might have come.
func putsOut(before, after *acl.File) bool {
	added := before.Lacks(after)
	ofHost := func(r acl.Retirement) bool {
		_, invites := after.Invitation(r.Key)
		return !invites
	}
	narrowed := func(was acl.Invitation) bool {
		is, stays := after.Invitation(was.Key)
		return !stays || is.Until.Before(was.Until) || is.Group != was.Group || is.Hosts < was.Hosts
	}
	return len(added.Revoked) > 0 || slices.ContainsFunc(added.Retired, ofHost) || slices.ContainsFunc(OpenInvitations(before), narrowed)
}
