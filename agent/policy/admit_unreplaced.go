package policy

import (
	"context"
	"slices"
	"sync"

	"syncagent/acl"
	"syncagent/agent/inforce"
	"syncagent/internal/record"
)

// guardUnreplaced checks `admit --replace` without --group, and returns the hosts that are left to admit. A key that replaces none joins
// the default group. Scripts rely on that for new hosts, but it must not make a host of a job.
func (p *change) guardUnreplaced(ctx context.Context, hosts []acl.Identity, origins map[record.PublicKey]Origin) ([]acl.Identity, error) {
	now := p.now
	hosts = slices.DeleteFunc(slices.Clone(hosts), func(id acl.Identity) bool { return isAdmitted(now, id) })
	log := sync.OnceValue(func() []LoggedText {
		texts, err := p.agent.Log(ctx)
		if err != nil {
			p.warn("cannot tell which groups these names had in earlier policies: %v", err)
		}
		return texts
	})
	for _, id := range hosts {
		_, taken := now.All.KeyOf(id.Alias)
		if taken || now.All.AliasOf(id.Key) != "" || Revokes(now.All, id.Key) { // admitOne replaces, adopts or refuses it
			continue
		}
		revoked, wasHost := lastHolder(now, log(), id.Alias)
		switch {
		case origins[id.Key] != FromJoin && !revoked:
			return nil, origins[id.Key].RefuseDefaultGroup(id.Alias)
		case !now.File.HasGroup(DefaultGroup):
			p.warn("%s replaces no key, and joins no group", id.Alias)
		case revoked && !wasHost:
			return nil, usagef("%s is revoked, so there is no key to replace, and `syncagent acl log` does not show that it was in %s", id.Alias, DefaultGroup).
				WithHint("name its groups: --group %s for a host, or --group '' for a job that has only the rules of its name", DefaultGroup)
		default:
			p.warn("%s replaces no key, and joins %s", id.Alias, DefaultGroup)
		}
	}
	return hosts, nil
}

// lastHolder reports whether the last key with a free name was revoked, and whether it is known to have been in the default group.
func lastHolder(now *inforce.Policy, log []LoggedText, name string) (revoked, wasHost bool) {
	revoked = acl.RevokedAs(now.Text, name)
	for _, t := range log {
		if t.Untrusted {
			continue
		}
		revoked = revoked || acl.RevokedAs(t.Text, name) // a file from git may have dropped the comment since
		if key, named := t.File.KeyOf(name); named {
			return revoked || Revokes(now.All, key), inGroup(t.File, DefaultGroup, name)
		}
	}
	return revoked, false
}
