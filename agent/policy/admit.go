package policy

import (
	"context"
	"slices"

	"syncagent/acl"
	"syncagent/internal/record"
)

// DefaultGroup is the group that the first policy of a network has, and that admit uses unless told otherwise.
const DefaultGroup = "@hosts"

const identitiesHint = "`syncagent acl show` lists the identities"

// Admit is the edit that adds keys to the policy, or to groups.
type Admit struct {
	Hosts      []acl.Identity
	Groups     []string
	GroupGiven bool // else Groups has only the default
	Replace    bool // a host takes the place of the key that has its name
	Drop       bool // the admin accepts the losses
	Origins    map[record.PublicKey]Origin
}

// Origin says how a key has reached the command.
type Origin int

// The origins. Only the first says that the key is a host's.
const (
	FromJoin  Origin = iota // a whole line of `join`, or the name of a host
	FromIDNew               // a line of `id new`, which may be a job's
	Split                   // a line that a shell has split into words; it drops the comment of `id new`, and all flags after that
)

func (a Admit) text(ctx context.Context, p *change) (text []byte, err error) {
	if p.now == nil {
		return nil, Missing()
	}
	left := a.Hosts
	if a.Replace && !a.GroupGiven {
		left, err = p.guardUnreplaced(ctx, a.Hosts, a.Origins)
	}
	if err != nil || len(left) == 0 {
		return nil, err
	}
	text, err = p.admitText(left, a)
	if text != nil {
		_, err = CheckDraft(ctx, p.agent, "policy", text)
	}
	return text, err
}

// guard runs guardLoss for the admissions that can change a value: a key that was known brings back what it wrote, and one that is
// replaced loses its rights. A new key changes nothing, so the agent is spared a preview.
func (a Admit) guard(ctx context.Context, p *change) error {
	now := p.now.All
	known := slices.ContainsFunc(a.Hosts, func(id acl.Identity) bool { return now.HasKey(id.Key) })
	if !a.Replace && !known {
		return nil
	}
	o := lossOptions{keep: a.Replace, drop: a.Drop, admits: true, byRules: !known, wiped: true}
	offline := p.offlineKeys(ctx)
	for _, id := range a.Hosts {
		old, taken := now.KeyOf(id.Alias)
		if !taken || old == id.Key {
			continue
		}
		if a.Replace { // the note gives the peer ID too, because a revocation frees the name for the next key
			p.noteAfterwards("the old key of %s is retired, and is now called %s (%s)", id.Alias, p.next.AliasOf(old), old)
		}
		switch {
		case !offline(old):
			o.wiped = false
		case p.now.Member(old):
			p.noteUnsent("the old " + id.Alias)
			o.gone = append(o.gone, old.String())
		}
	}
	return p.guardLoss(ctx, o)
}

// RefuseDefaultGroup returns an error unless a key with this name may join the default group, which has the rights of a host.
func (o Origin) RefuseDefaultGroup(name string) error {
	const hint = "add --group '' for a job that has only the rules of its name, or --group " + DefaultGroup + " for a host"
	switch o {
	case FromIDNew:
		return usagef("the line of `id new` does not say whether %s is a job or a host", name).WithHint(hint)
	case Split:
		return usagef("a shell has split the line of %s into words, and may have dropped its end, so it needs --group", name).
			WithHint(hint + "\nput the flags before the line, because a shell ignores all that follows a #; over ssh, quotes need a second pair")
	default:
		return nil
	}
}
