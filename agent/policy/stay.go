package policy

import (
	"context"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/agent/inforce"
	"syncagent/internal/record"
)

// An earlier text does not name the invited hosts that have got a group since, nor the invitation that has replaced its own. Going back
// to it must not expel those hosts: that is what retire and revoke are for.

// keepRenewed adds the permanent invitations without which a member would be expelled.
func (p *change) keepRenewed(ctx context.Context, text []byte) ([]byte, error) {
	if !slices.ContainsFunc(p.origin.Invitations(), func(i acl.Invitation) bool { return i.Permanent }) {
		return text, nil
	}
	for _, i := range slices.Backward(p.now.File.Invitations()) {
		if !i.Permanent || p.origin.HasKey(i.Key) || !p.origin.HasGroup(i.Group) || p.origin.Names(i.Name) {
			continue
		}
		with, err := acl.Invite(text, i)
		if err != nil {
			return nil, err
		}
		needed, err := p.keepsMore(ctx, with, text)
		switch {
		case err != nil:
			return nil, err
		case needed:
			text = with
			p.caution("the invitation %s stays, because hosts depend on it", i.Name)
		case !i.Ended(time.Now()):
			p.caution("this removes the invitation %s: new hosts can no longer join by it", i.Name)
		}
	}
	return text, nil
}

// keepHeirs repeats the replacements of invited hosts. Otherwise a rebuilt host would lose its name to a retired key, and with it the
// groups that the text gives that name, and the files of its {self} paths.
func (p *change) keepHeirs(ctx context.Context, text []byte) ([]byte, error) {
	heirs := p.heirs()
	if len(heirs) == 0 {
		return text, nil
	}
	then, err := p.judge(ctx, text)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, heir := range heirs {
		at := slices.IndexFunc(p.now.File.Retired, func(r acl.Retired) bool { return memberName(then, r.Key) == heir.Alias })
		if at < 0 || p.origin.HasKey(heir.Key) || p.written.removed[heir.Key] {
			continue
		}
		old := p.now.File.Retired[at]
		if !p.origin.HasKey(old.Key) {
			groups := p.invitedGroups(heir.Alias)
			if len(groups) != 1 { // a guess could leave it a group that it has got since; keepFormer warns
				continue
			}
			text, err = acl.Admit(text, acl.Identity{Alias: heir.Alias, Key: old.Key}.String(), groups[0])
			if err != nil {
				return nil, err
			}
		}
		text, err = acl.Replace(text, heir, old.Until)
		if err != nil {
			return nil, err
		}
		names = append(names, heir.Alias)
	}
	p.cautionOf("these hosts were replaced since, and the new key keeps the name; to remove one, use `syncagent acl retire`", names)
	return text, nil
}

// heirs returns the members that have the full name of another key.
func (p *change) heirs() []acl.Identity {
	plain := p.now.File.PlainNames()
	return slices.DeleteFunc(slices.Clone(p.now.File.Identities), func(id acl.Identity) bool {
		_, own := id.PlainName()
		return own || plain[id.Key] == "" || !p.now.Live(id.Key)
	})
}

// invitedGroups returns those present groups of a host for which the earlier text has an invitation.
func (p *change) invitedGroups(name string) (groups []string) {
	for _, i := range p.origin.Invitations() {
		listed := slices.ContainsFunc(p.now.File.Groups, func(g acl.Group) bool { return g.Name == i.Group && slices.Contains(g.Members, name) })
		if listed && !slices.Contains(groups, i.Group) {
			groups = append(groups, i.Group)
		}
	}
	return groups
}

// memberName returns the name of a key by a draft, or "" if that makes it no member.
func memberName(draft *inforce.Policy, key record.PublicKey) string {
	for _, m := range draft.Members() {
		if m.Key == key {
			return m.Alias
		}
	}
	return ""
}

// keepsMore reports whether a present member stays one by a text, and not by another.
func (p *change) keepsMore(ctx context.Context, text, other []byte) (bool, error) {
	with, err := p.judge(ctx, text)
	if err != nil {
		return false, err
	}
	without, err := p.judge(ctx, other)
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(p.now.Members(), func(m acl.Identity) bool { return with.Member(m.Key) && !without.Member(m.Key) }), nil
}

// judge returns what the agent would decide by a text, in which an invitation may have been revoked since.
func (p *change) judge(ctx context.Context, text []byte) (*inforce.Policy, error) {
	text, err := acl.KeepFormer(text, &acl.File{Revoked: p.now.File.Revoked})
	if err != nil {
		return nil, err
	}
	return p.askDraft(ctx, text)
}

// keepFormer is acl.KeepFormer, but leaves invited hosts to the invitations of the text, unless a file has deleted their lines.
func (p *change) keepFormer(ctx context.Context, text []byte, before acl.File) ([]byte, error) {
	file, err := acl.Parse(text)
	if err != nil {
		return nil, err
	}
	if len(file.Invitations()) == 0 {
		return acl.KeepFormer(text, &before)
	}
	then, err := p.askDraft(ctx, text)
	if err != nil {
		return nil, err
	}
	// A full name counts too: while the text names a host, that publishes neither heartbeats nor a renewed invitation.
	plain := p.now.File.PlainNames()
	var names []string
	before.Identities = slices.DeleteFunc(slices.Clone(before.Identities), func(id acl.Identity) bool {
		invited := then.Live(id.Key) || plain[id.Key] != ""
		stays := invited && p.now.Live(id.Key) && !file.HasKey(id.Key) && !p.written.removed[id.Key]
		if stays {
			names = append(names, id.Alias)
		}
		return stays
	})
	p.cautionOf("these hosts depend on their invitation again; to remove one, use `syncagent acl retire`", names)
	var renamed []string
	for _, heir := range p.heirs() {
		if name := memberName(then, heir.Key); name != "" && name != heir.Alias {
			renamed = append(renamed, heir.Alias+" becomes "+name)
		}
	}
	p.cautionOf("this undoes `acl admit --replace`, so these hosts lose the files of their {self} paths", renamed)
	return acl.KeepFormer(text, &before)
}
