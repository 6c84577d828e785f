package policy

import (
	"context"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/internal/record"
)

// waysBack returns the open invitations by which the host with a key could join again with a new one. Nobody knows which files a host
// has, so these are the invitations to the groups that it has or had, and the permanent ones, which all hosts share.
func (p *change) waysBack(ctx context.Context, key record.PublicKey) []acl.Invitation {
	open := OpenInvitations(p.now.All)
	if len(open) == 0 {
		return nil
	}
	texts := []*acl.File{p.now.All} // the newest first
	log, _ := p.agent.Log(ctx)      // without it, only the text in force tells
	for _, t := range log {
		if !t.Untrusted {
			texts = append(texts, t.File)
		}
	}
	if slices.ContainsFunc(texts, func(f *acl.File) bool { _, invites := f.Invitation(key); return invites }) {
		return nil
	}
	texts = slices.DeleteFunc(texts, func(f *acl.File) bool { return Revokes(f, key) })
	if len(texts) == 0 { // it was revoked long ago, and the invitations may have been renewed since
		return nil
	}
	open = slices.DeleteFunc(open, func(i acl.Invitation) bool { return !texts[0].HasKey(i.Key) }) // made since its revocation
	texts = slices.DeleteFunc(texts, func(f *acl.File) bool { return f.AliasOf(key) == "" })
	switch {
	case len(texts) == 0: // it may have come by any of them
		return open
	case !slices.ContainsFunc(texts, func(f *acl.File) bool { return isHost(f, f.AliasOf(key)) }):
		return nil
	}
	return slices.DeleteFunc(open, func(i acl.Invitation) bool {
		return !i.Permanent && !slices.ContainsFunc(texts, func(f *acl.File) bool { return inGroup(f, i.Group, f.AliasOf(key)) })
	})
}

// closeWaysBack retires the invitations by which the hosts could return that the `revoke` lines of a written text put out. Next is the
// parsed text.
func (p *change) closeWaysBack(ctx context.Context, text []byte, next *acl.File) (_ []byte, closed []acl.Invitation, err error) {
	if p.now == nil {
		return text, nil, nil
	}
	ways := map[record.PublicKey]bool{}
	for _, id := range p.now.All.Lacks(next).Revoked {
		for _, i := range p.waysBack(ctx, id.Key) {
			ways[i.Key] = true
		}
	}
	closed = slices.DeleteFunc(OpenInvitations(next), func(i acl.Invitation) bool { return !ways[i.Key] })
	text, err = p.closeInvitations(ctx, text, closed)
	return text, closed, err
}

// OpenInvitations returns the invitations by which a host can still join.
func OpenInvitations(f *acl.File) []acl.Invitation {
	return slices.DeleteFunc(f.Invitations(), func(i acl.Invitation) bool { return time.Now().After(i.Until) || Revokes(f, i.Key) })
}

// closeInvitations returns a text in which invitations have ended. They stay open a little longer only if a member needs that, because
// its admission is dated ahead of this machine's clock.
func (p *change) closeInvitations(ctx context.Context, text []byte, open []acl.Invitation) (closed []byte, err error) {
	if len(open) == 0 {
		return text, nil
	}
	now := time.Now().Truncate(time.Second) // the text has whole seconds
	for _, grace := range []time.Duration{0, time.Second, acl.InvitationGrace, 10 * acl.InvitationGrace} {
		closed = text
		for _, i := range open {
			if !i.Until.After(now.Add(grace)) {
				continue
			}
			closed, err = acl.Retire(closed, i.Key, now.Add(grace))
			if err != nil {
				return nil, err
			}
		}
		expels, err := p.keepsMore(ctx, text, closed)
		unknown := err != nil && grace < acl.InvitationGrace // a revocation must not fail for that question
		if !expels && !unknown {
			break
		}
	}
	return closed, nil
}
