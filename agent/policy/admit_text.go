package policy

import (
	"fmt"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/agent/inforce"
	"syncagent/internal/record"
)

// admitText adds hosts to the text in force. It returns nil if the text has them already.
func (p *change) admitText(hosts []acl.Identity, o Admit) (text []byte, err error) {
	now := p.now
	text, groups, err := p.admitGroups(hosts, o)
	if err != nil {
		return nil, err
	}
	var plain []acl.Identity // admitted in one edit, since each edit parses the whole text
	for _, id := range hosts {
		_, taken := now.All.KeyOf(id.Alias)
		isNew := !taken && !now.All.HasKey(id.Key)
		if isNew || isAdmitted(now, id) {
			plain = append(plain, id)
			continue
		}
		text, err = admitPlain(text, plain, groups) // the hosts keep the order of the list
		if err != nil {
			return nil, err
		}
		plain = nil
		text, err = admitOne(now, text, id, groups, o)
		if err != nil {
			return nil, err
		}
	}
	text, err = admitPlain(text, plain, groups)
	if err != nil {
		return nil, err
	}
	return unlessInForce(now, text), nil
}

func isAdmitted(now *inforce.Policy, id acl.Identity) bool {
	return now.File.AliasOf(id.Key) == id.Alias && now.Live(id.Key)
}

// admitGroups returns the groups that the hosts get, and the text in force with those that are new. The list is never empty: "" is no group.
func (p *change) admitGroups(hosts []acl.Identity, o Admit) (text []byte, groups []string, err error) {
	now := p.now
	text = now.Text
	for _, group := range o.Groups {
		if group == "" { // it overrides the groups before it, such as the default of a wrapper
			groups = nil
		} else if !slices.Contains(groups, group) {
			groups = append(groups, group)
		}
	}
	if !o.GroupGiven && !now.File.HasGroup(DefaultGroup) {
		p.note("the policy has no group %s, so the host gets only the rights of *; choose a group with --group", DefaultGroup)
		groups = nil
	}
	if len(groups) == 0 {
		return text, []string{""}, nil
	}
	// A new host in a group without rules could not even replicate, so for it an unknown group stays an error.
	isNewHost := func(id acl.Identity) bool { return !now.Live(id.Key) && o.Origins[id.Key] != FromIDNew }
	if slices.ContainsFunc(hosts, isNewHost) {
		return text, groups, nil
	}
	for _, group := range groups {
		if now.File.HasGroup(group) {
			continue
		}
		text, err = acl.AddGroup(text, group)
		if err != nil {
			return nil, nil, usagef("--group: %v", err)
		}
		p.note("%s is a new group; `syncagent acl apply` gives it rules", group)
	}
	return text, groups, nil
}

// addToGroups is acl.AdmitAll for several groups.
func addToGroups(text []byte, hosts []acl.Identity, groups []string) (_ []byte, err error) {
	for _, group := range groups {
		text, err = acl.AdmitAll(text, hosts, group)
		if err != nil {
			return nil, err
		}
	}
	return text, nil
}

// admitPlain admits hosts that replace nobody and came by no invitation.
func admitPlain(text []byte, hosts []acl.Identity, groups []string) ([]byte, error) {
	if len(hosts) == 0 {
		return text, nil
	}
	text, err := addToGroups(text, hosts, groups)
	if err != nil {
		return nil, usagef("%v", err).WithHint("%s", identitiesHint)
	}
	return text, nil
}

func admitOne(p *inforce.Policy, text []byte, id acl.Identity, groups []string, o Admit) (_ []byte, err error) {
	old, taken := p.All.KeyOf(id.Alias)
	taken = taken && old != id.Key
	hint := identitiesHint
	switch guest := p.All.AliasOf(id.Key); {
	case slices.ContainsFunc(p.All.Revoked, func(k acl.KeyLine) bool { return k.Key == id.Key }):
		return nil, usagef("%s is permanently revoked: the host needs a new identity", id.Key).WithHint("%s", hint)
	case taken && o.Replace:
		text, err = replaceText(p, text, old, id)
		if err != nil {
			return nil, usagef("%v", err)
		}
		if !o.GroupGiven {
			return text, nil // it has the groups of the old key
		}
	case guest != "" && p.File.AliasOf(id.Key) == "": // it has a name and groups by its invitation
		id.Alias = guest
		text, err = acl.Adopt(text, p.All, id.Key)
		if err != nil || !o.GroupGiven {
			return text, err
		}
	case taken && o.GroupGiven: // `join` prints --group for every host
		hint = fmt.Sprintf("if %s was installed anew, give --replace in place of --group: it gets its name and groups back, and what it wrote stays", id.Alias)
	case taken:
		hint = fmt.Sprintf("if %s was installed anew, add --replace: it gets its name back, and what it wrote stays", id.Alias)
	}
	text, err = addToGroups(text, []acl.Identity{id}, groups)
	if err != nil {
		return nil, usagef("%v", err).WithHint("%s", hint)
	}
	return text, nil
}

// replaceText gives the name of an old key to a host. Invited hosts get lines first, so that both keep their groups.
func replaceText(p *inforce.Policy, text []byte, old record.PublicKey, id acl.Identity) (_ []byte, err error) {
	for _, key := range []record.PublicKey{old, id.Key} {
		text, err = acl.Adopt(text, p.All, key)
		if err != nil {
			return nil, err
		}
	}
	return acl.Replace(text, id, time.Now().Add(time.Second))
}
