package aclcmd

import (
	"fmt"
	"slices"

	"syncagent/acl"
	"syncagent/cmd/syncagent/internal/cli"
)

// admitText adds hosts to the text in force. It returns nil if the text has them already.
func admitText(env *cli.Env, now *cli.Policy, hosts []acl.Identity, o admitOptions) (text []byte, err error) {
	group := o.group
	if !o.groupGiven && !now.File.HasGroup(group) {
		env.Note("the policy has no group %s, so the host gets only the rights of *; choose a group with --group", group)
		group = ""
	}
	text = now.Text
	// A new host in a group without rules could not even replicate, so for it an unknown group stays an error.
	onlyMembers := !slices.ContainsFunc(hosts, func(id acl.Identity) bool { return !now.Member(id.Key) })
	if o.groupGiven && group != "" && onlyMembers && !now.File.HasGroup(group) {
		text, err = acl.AddGroup(text, group)
		if err != nil {
			return nil, cli.Usagef("--group: %v", err)
		}
		env.Note("%s is a new group; `syncagent acl apply` gives it rules", group)
	}
	var plain []acl.Identity // admitted in one edit, since each edit parses the whole text
	for _, id := range hosts {
		_, taken := now.All.KeyOf(id.Alias)
		isNew := !taken && !now.All.HasKey(id.Key)
		admitted := now.File.AliasOf(id.Key) == id.Alias && now.Live(id.Key)
		if isNew || admitted {
			plain = append(plain, id)
			continue
		}
		text, err = admitPlain(text, plain, group) // the hosts keep the order of the list
		if err != nil {
			return nil, err
		}
		plain = nil
		text, err = admitOne(now, text, id, group, o)
		if err != nil {
			return nil, err
		}
	}
	text, err = admitPlain(text, plain, group)
	if err != nil {
		return nil, err
	}
	return unlessInForce(now, text), nil
}

// admitPlain admits hosts that replace nobody and came by no invitation.
func admitPlain(text []byte, hosts []acl.Identity, group string) ([]byte, error) {
	if len(hosts) == 0 {
		return text, nil
	}
	text, err := acl.AdmitAll(text, hosts, group)
	if err != nil {
		return nil, cli.Usagef("%v", err).WithHint("%s", identitiesHint)
	}
	return text, nil
}

func admitOne(p *cli.Policy, text []byte, id acl.Identity, group string, o admitOptions) (_ []byte, err error) {
	old, taken := p.All.KeyOf(id.Alias)
	taken = taken && old != id.Key
	hint := identitiesHint
	switch guest := p.All.AliasOf(id.Key); {
	case slices.ContainsFunc(p.All.Revoked, func(k acl.KeyLine) bool { return k.Key == id.Key }):
		return nil, cli.Usagef("%s is permanently revoked: the host needs a new identity", id.Key).WithHint("%s", hint)
	case taken && o.replace:
		text, err = replaceText(p, text, old, id)
		if err != nil {
			return nil, cli.Usagef("%v", err)
		}
		if !o.groupGiven {
			return text, nil // it has the groups of the old key
		}
	case guest != "" && p.File.AliasOf(id.Key) == "": // it has a name and groups by its invitation
		id.Alias = guest
		text, err = acl.Adopt(text, p.All, id.Key)
		if err != nil || !o.groupGiven {
			return text, err
		}
	case taken:
		hint = fmt.Sprintf("if %s was installed anew, add --replace: it gets its name back, and what it wrote stays", id.Alias)
	}
	text, err = acl.Admit(text, id.String(), group)
	if err != nil {
		return nil, cli.Usagef("%v", err).WithHint("%s", hint)
	}
	return text, nil
}
