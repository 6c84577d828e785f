package policyedit

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/internal/text/shell"
)

// chooseHosts returns the hosts that the lines or names mean, or all that wait, without those that are admitted already.
func chooseHosts(ctx context.Context, env *cli.Env, words []string, o AdmitOptions) ([]acl.Identity, error) {
	names := strings.Fields(unquoted(strings.Join(words, " ")))
	if len(names) == 2 && acl.CheckAlias(names[0]) == nil && acl.LooksLikeKey(names[1]) { // the word identity is missing
		return chooseLines(ctx, env, append([]string{"identity"}, words...), o)
	}
	if !o.All && (len(names) == 0 || slices.Contains(names, "identity") || names[0] == "-" || names[0][0] == '@') {
		return chooseLines(ctx, env, words, o)
	}
	l, err := awaitHosts(ctx, env, names, o)
	if err != nil {
		return nil, err
	}
	var chosen []*apiv1.WaitingHost
	var hosts []acl.Identity
	if o.All {
		chosen, err = chooseAll(env, l.waitingList)
	} else {
		chosen, hosts, err = chooseNamed(env, l.waitingList, l.names, o.GroupGiven)
	}
	if err != nil {
		return nil, err
	}
	for _, s := range l.successions {
		if err := s.confirm(env, o.Yes); err != nil {
			return nil, err
		}
		hosts = append(hosts, s.identity())
	}
	if len(chosen) > 0 && !o.Yes && env.Stdin.IsTerminal() {
		listWaiting(env, l.waitingList, chosen)
		if err := env.Confirm(false, "admit "+api.Counted(len(chosen), "host")); err != nil {
			return nil, err
		}
	}
	for _, h := range chosen {
		env.Note("to admit: %s from %s, key %s", h.GetName(), h.GetAddr(), h.GetPeerId())
		id, err := acl.ParseIdentity("identity " + h.GetName() + " " + h.GetPeerId())
		if err != nil {
			return nil, cli.Usagef("%v", err)
		}
		hosts = append(hosts, id)
	}
	return hosts, nil
}

// chooseLines returns the hosts that identity lines mean.
func chooseLines(ctx context.Context, env *cli.Env, words []string, o AdmitOptions) ([]acl.Identity, error) {
	hosts, err := identityLines(env, words, o.origins)
	if err != nil {
		return nil, err
	}
	split := isSplit(words)
	for _, id := range hosts {
		if split && o.origins[id.Key] == policy.FromJoin {
			o.origins[id.Key] = policy.Split
		}
	}
	if o.Replace { // policy.Admit checks the keys that replace none
		return hosts, inheritNames(ctx, env, hosts)
	}
	for _, id := range hosts {
		if err := o.origins[id.Key].RefuseDefaultGroup(id.Alias); err != nil && !o.GroupGiven {
			return nil, err
		}
	}
	return hosts, nil
}

// candidates holds the hosts that the given names may refer to at present.
type candidates struct {
	waitingList
	successions []succession
	names       []string // that mean no succession
	refusal     error    // may pass when the new host has joined, or the connection of the old one has ended
}

func askCandidates(ctx context.Context, env *cli.Env, names []string, replace bool) (c candidates, err error) {
	c.names = names
	c.waitingList, err = askWaiting(ctx, env)
	if err != nil || !replace {
		return c, err
	}
	r, err := askRoster(ctx, env, c.waitingList)
	if err != nil {
		return c, err
	}
	offline := policy.OfflineKeys(ctx, agent{env}, func(f policy.Finding) { Show(env, f) })
	c.replaceable = func(key record.PublicKey) bool { return !r.reached[key.String()] && offline(key) }
	c.successions, c.names, c.refusal = r.split(names)
	return c, nil
}

// awaitHosts returns the list when it has all that the names mean, or, without names, when each host has said its name. It waits for
// those that may come yet.
func awaitHosts(ctx context.Context, env *cli.Env, names []string, o AdmitOptions) (candidates, error) {
	end := time.Now().Add(cmp.Or(env.Timeout, admitWait))
	if env.Timeout < cli.ShortTimeout {
		env.Timeout = 0 // it was for hosts that may come yet: the agent, which asks all others, has its usual time for each answer
	}
	for {
		l, err := askCandidates(ctx, env, names, o.Replace)
		if err != nil {
			return l, err
		}
		complete := len(l.hosts) > 0 && !slices.ContainsFunc(l.hosts, func(h *apiv1.WaitingHost) bool { return l.whyNotAutomatic(h) != "" && h.GetName() == "" })
		if !o.All {
			missing := slices.IndexFunc(l.names, func(name string) bool { return len(l.named(name, false)) == 0 && !l.admitted(name) })
			complete = missing < 0 || userfile.IsRegular(l.names[missing]) || l.checkUnique(l.names[missing]) != nil
		}
		if complete && l.refusal == nil || time.Now().After(end) {
			return l, l.refusal
		}
		if !pause.For(ctx, admitRetry) {
			return l, ctx.Err()
		}
	}
}

// named returns the hosts that wait with this name or key. A reinstalled host may still be listed with its old key,
// which is retired: without retired ones it is left out.
func (l waitingList) named(name string, retired bool) (found []*apiv1.WaitingHost) {
	for _, h := range l.hosts {
		gone := slices.ContainsFunc(l.policy.File.Retired, func(r acl.Retired) bool { return r.Key.String() == h.GetPeerId() })
		if h.GetPeerId() == name || h.GetName() == name && (retired || !gone) {
			found = append(found, h)
		}
	}
	return found
}

// admitted reports whether a name or key belongs to a member. With --replace, a member counts only while it runs:
// otherwise its host may have been reinstalled.
func (l waitingList) admitted(name string) bool {
	key, err := l.policy.All.Find(name)
	retired := slices.ContainsFunc(l.policy.File.Retired, func(r acl.Retired) bool { return r.Key == key })
	return err == nil && l.policy.All.AliasOf(key) != "" && !retired && (l.replaceable == nil || !l.replaceable(key))
}

// chooseAll returns the hosts that can be admitted without being named.
func chooseAll(env *cli.Env, l waitingList) (chosen []*apiv1.WaitingHost, err error) {
	for _, h := range l.hosts {
		if why := l.whyNotAutomatic(h); why != "" {
			env.Warn("left out %s from %s: %s", h.GetPeerId(), h.GetAddr(), why)
			continue
		}
		chosen = append(chosen, h)
	}
	switch {
	case len(l.hosts) == 0:
		return nil, api.Errorf(api.CodeNotFound, "no host waits for admission").
			WithHint("`syncagent acl pending` lists those that do, once their agents run; or %s", identityLineHint)
	case len(chosen) == 0:
		return nil, api.Errorf("partly", "nobody was admitted: all waiting hosts were left out").WithHint("to admit a host anyway, name it; or %s", identityLineHint)
	case len(chosen) < len(l.hosts):
		env.Hint("to admit a host anyway, name it; or %s", identityLineHint)
	}
	return chosen, nil
}

// chooseNamed returns the hosts that wait with these names or keys, and the members that the command changes: all if they get a group,
// and otherwise those that came by an invitation.
func chooseNamed(env *cli.Env, l waitingList, names []string, toGroup bool) (chosen []*apiv1.WaitingHost, members []acl.Identity, err error) {
	plain := l.policy.All.PlainNames()
	for _, name := range names {
		if err := l.checkUnique(name); err != nil {
			return nil, nil, err
		}
		if len(l.named(name, false)) == 0 && l.admitted(name) {
			key, _ := l.policy.All.Find(name) // admitted has found it
			if l.policy.File.AliasOf(key) != "" && !toGroup {
				env.Note("%s is admitted already", name)
				continue
			}
			id := acl.Identity{Alias: l.policy.All.AliasOf(key), Key: key}
			if id.Alias != name {
				env.Note("%s is %s, key %s", name, id.Alias, key)
			}
			if l.replaceable != nil && !l.policy.File.HasKey(key) {
				env.Warn("%s replaces nobody: no absent host has its name. A revoked host leaves neither its name nor its groups", name)
			}
			members = append(members, id)
			continue
		}
		h, err := l.one(name)
		if err != nil {
			return nil, nil, err
		}
		if i := slices.IndexFunc(l.policy.Members(), func(m acl.Identity) bool { return plain[m.Key] != "" && m.MayBeCalled(name) }); i >= 0 && toGroup {
			return nil, nil, api.Errorf(api.CodePrecondition, "%s may mean the member %s, or a host that waits for admission", name, l.policy.Members()[i].Alias).
				WithHint("give the full name of the member, or the key that `syncagent acl pending` lists")
		}
		if old, known := l.policy.All.KeyOf(h.GetName()); known && l.replaceable != nil && !l.replaceable(old) {
			env.Warn("the host that has been %s is connected: the one that waits with this name may be a stranger", h.GetName())
		}
		if !slices.Contains(chosen, h) {
			chosen = append(chosen, h)
		}
	}
	return chosen, members, nil
}

// one returns the host that waits with a name or key.
func (l waitingList) one(name string) (*apiv1.WaitingHost, error) {
	found := l.named(name, false)
	if len(found) == 0 {
		found = l.named(name, true) // the policy says why it cannot come in
	}
	switch {
	case len(found) == 0 && userfile.IsRegular(name):
		return nil, cli.Usagef("%s is a file", name).WithHint("to admit the hosts in its lines: syncagent acl admit @%s", shell.Quote(name))
	case len(found) == 0:
		return nil, l.notFound(name)
	case len(found) > 1:
		var lines []string
		for _, h := range found {
			lines = append(lines, h.GetPeerId()+" from "+h.GetAddr())
		}
		return nil, api.Errorf(api.CodePrecondition, "%d hosts that call themselves %s %s", len(found), name, cli.Listed("wait for admission", lines)).
			WithHint("choose one by its key, which `syncagent id` prints on the host")
	}
	own := found[0].GetName()
	switch {
	case acl.CheckAlias(own) != nil:
		return nil, api.Errorf(api.CodePrecondition, "the host has no valid name").WithHint("%s", identityLineHint)
	case name != own && l.policy.File.Names(own): // it was named by its key
		return nil, api.Errorf(api.CodePrecondition, "the policy has rights for the name %s, by which this host calls itself", own).
			WithHint("if it is that host: syncagent acl admit %s", shell.Quote("identity "+own+" "+found[0].GetPeerId()))
	}
	return found[0], nil
}

// notFound returns the error for a name that means no host. It suggests those that have this name with or without a domain.
func (l waitingList) notFound(name string) error {
	var known []string
	for _, h := range l.hosts {
		known = append(known, h.GetName())
	}
	plain := l.policy.All.PlainNames()
	for _, m := range l.policy.Members() {
		known = append(known, cmp.Or(plain[m.Key], m.Alias))
	}
	alike := slices.DeleteFunc(known, func(other string) bool {
		differsByDomain := strings.HasPrefix(other, name+".") || strings.HasPrefix(name, other+".")
		return !differsByDomain || acl.CheckAlias(other) != nil // a host that waits chooses its own name
	})
	slices.Sort(alike)
	err := api.Errorf(api.CodeNotFound, "no host %s waits for admission", name)
	if len(alike) > 0 {
		return err.WithHint("did you mean %s?", strings.Join(slices.Compact(alike), " or "))
	}
	return err.WithHint("`syncagent acl pending` lists those that do, once their agents run; or %s", identityLineHint)
}
