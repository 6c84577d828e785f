package policy

import (
	"context"
	"slices"

	"syncagent/acl"
)

// Invite is the edit that adds an invitation. The plan chooses its name.
type Invite struct{ acl.Invitation }

func (i Invite) text(_ context.Context, p *change) ([]byte, error) {
	if p.now == nil {
		return nil, Missing()
	}
	if !p.now.File.HasGroup(i.Group) {
		return nil, usagef("the policy has no group %s", i.Group).
			WithHint("names of groups begin with @; `syncagent acl show` lists them, and a line `group @NAME` adds one")
	}
	permanent := func(o acl.Invitation) bool { return o.Permanent && o.Group == i.Group }
	if !i.Permanent && slices.ContainsFunc(p.now.File.Invitations(), permanent) {
		p.caution("this does not renew the permanent invitation of %s: without --permanent, --wait all skips a host that is stopped", i.Group)
	}
	i.Name = p.now.File.InvitationName(i.Group)
	p.Invitation = i.Name
	return acl.Invite(p.now.Text, i.Invitation)
}

// An invitation takes nothing away.
func (Invite) guard(context.Context, *change) error { return nil }
