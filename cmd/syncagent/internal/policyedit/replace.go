package policyedit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

// This file is `acl admit --replace` where the old or the new host came by an invitation. The two then have different names in the
// policy, and only the plain name says that they belong together. Anyone with the invitation can claim that name.

// succession is a host that takes the name of an absent one.
type succession struct {
	old, heir acl.Identity
	claimed   bool // the admin has not named the key of the heir
}

// identity returns what the heir becomes.
func (s succession) identity() acl.Identity { return acl.Identity{Alias: s.old.Alias, Key: s.heir.Key} }

// roster is the hosts among which successions are found.
type roster struct {
	waitingList
	plain   map[record.PublicKey]string
	reached map[string]bool // by peer ID
}

func askRoster(ctx context.Context, env *cli.Env, l waitingList) (*roster, error) {
	r := &roster{waitingList: l, plain: l.policy.All.PlainNames(), reached: map[string]bool{}}
	if len(r.plain) == 0 {
		return r, nil
	}
	var err error
	r.reached, err = policy.Reached(ctx, agent{env})
	return r, err
}

// succession returns the hosts that a word means: their plain name, or the full name or key of one of them. It returns nil if no
// invited host is concerned, or if there is none to replace.
func (r *roster) succession(word string) (*succession, error) {
	name, chosen := r.plainName(word)
	running, absent := r.called(name)
	isChosen := func(id acl.Identity) bool { return id.Key == chosen }
	if i := slices.IndexFunc(running, isChosen); i >= 0 {
		return r.successionOf(running[i], name)
	}
	if i := slices.IndexFunc(absent, isChosen); i >= 0 {
		absent = absent[i : i+1]
	}
	switch {
	case !r.anyInvited(running, absent):
		return nil, nil
	case len(running) == 0:
		return nil, api.Errorf(api.CodeNotFound, "no connected host is called %s", name).
			WithHint("start the agent on the new host; `syncagent status` there says why it does not join")
	case mayBeCut(name) && len(absent) > 0:
		why := fmt.Sprintf("the policy keeps only %d characters of a name, so it cannot tell these hosts apart", record.MaxHeartbeatName)
		return nil, policy.RefuseNamesakes(why, slices.Concat(running, absent)).WithHint("give the full name that `syncagent id` prints on the new host")
	case len(running) > 1:
		return nil, policy.RefuseNamesakes("several connected hosts are called "+name, running).
			WithHint("stop the old host if it still runs; give the full name that `syncagent id` prints on the new one")
	}
	s, err := r.pair(running[0], name, absent)
	if s == nil {
		return nil, err
	}
	if text := r.policy.File; text.HasKey(s.heir.Key) && !text.HasKey(s.old.Key) { // it may be the absent one that only claims the name
		return nil, policy.RefuseNamesakes("the policy names the connected "+name+", and not the absent one", []acl.Identity{s.heir, s.old}).
			WithHint("if the connected one is the new host: syncagent acl admit %s --replace", shell.Quote(s.heir.Alias))
	}
	s.claimed = true
	return s, nil
}

// successionOf is succession for a new host whose key the admin has given.
func (r *roster) successionOf(heir acl.Identity, name string) (*succession, error) {
	isHeir := func(id acl.Identity) bool { return id.Key == heir.Key }
	running, absent := r.called(name)
	if !r.anyInvited(running, absent) {
		return nil, nil
	}
	running = slices.DeleteFunc(running, isHeir)
	absent = slices.DeleteFunc(absent, isHeir)
	if len(absent) == 0 && len(running) > 0 && r.mayInherit(heir.Key) {
		return nil, policy.RefuseNamesakes("every other host called "+name+" is connected", running).WithHint("stop the old host first")
	}
	return r.pair(heir, name, absent)
}

// mayBeCut reports whether hosts with different names may have this plain name in the policy.
func mayBeCut(name string) bool { return len(name) >= record.MaxHeartbeatName }

// pair finds the one host that heir replaces. A retired one counts only if all are retired, or if it may be the only one with that name.
func (r *roster) pair(heir acl.Identity, name string, absent []acl.Identity) (*succession, error) {
	live := slices.DeleteFunc(slices.Clone(absent), func(id acl.Identity) bool { return !r.policy.Live(id.Key) })
	if len(live) > 0 && !mayBeCut(name) {
		absent = live
	}
	switch {
	case len(absent) == 0 || !r.mayInherit(heir.Key):
		return nil, nil
	case len(absent) > 1 && mayBeCut(name):
		return nil, policy.RefuseNamesakes(heir.Alias+" could replace several absent hosts", absent).
			WithHint("give the full name of the old one as NAME: syncagent acl admit %s --replace", shell.Quote("identity NAME "+heir.Key.String()))
	case len(absent) > 1:
		return nil, policy.RefuseNamesakes(heir.Alias+" could replace several absent hosts", absent).
			WithHint("give the full name of the one to replace, and retire the others")
	}
	return &succession{old: absent[0], heir: heir}, nil
}

// mayInherit reports whether a key has no name yet but the one by its invitation. So a repeated command changes nothing.
func (r *roster) mayInherit(key record.PublicKey) bool {
	id := acl.Identity{Alias: r.policy.All.AliasOf(key), Key: key}
	_, own := id.PlainName()
	return own || id.Alias == ""
}

func (r *roster) anyInvited(lists ...[]acl.Identity) bool {
	return slices.ContainsFunc(slices.Concat(lists...), func(id acl.Identity) bool { return r.plain[id.Key] != "" })
}

// plainName returns the plain name that a word stands for, and the key if the word is a full name or a key.
func (r *roster) plainName(word string) (string, record.PublicKey) {
	if waiting := r.named(word, false); len(waiting) > 0 {
		key, _ := record.ParsePublicKey(word) // zero for a name
		return waiting[0].GetName(), key
	}
	key, err := r.policy.All.Find(word)
	if err == nil && r.plain[key] != "" && (word == key.String() || word == r.policy.All.AliasOf(key)) {
		return r.plain[key], key
	}
	return word, record.PublicKey{}
}

// called returns the hosts with a plain name. Those that wait for admission count as running.
func (r *roster) called(name string) (running, absent []acl.Identity) {
	for _, id := range r.policy.All.Identities {
		hasName := id.Alias == name || r.plain[id.Key] != "" && id.MayBeCalled(name)
		switch {
		case !hasName || policy.IsInvitation(r.policy, id.Key):
		case r.reached[id.Key.String()]:
			running = append(running, id)
		default:
			absent = append(absent, id)
		}
	}
	for _, h := range r.named(name, false) {
		key, err := record.ParsePublicKey(h.GetPeerId())
		if err == nil && r.policy.All.AliasOf(key) == "" {
			running = append(running, acl.Identity{Alias: name, Key: key})
		}
	}
	return running, absent
}

// presentName returns the name of the host that had this full name until it replaced another, and otherwise the word.
func (r *roster) presentName(word string) string {
	name := word[:max(0, strings.LastIndexByte(word, '-'))]
	if _, taken := r.policy.All.KeyOf(word); taken {
		return word
	}
	for _, m := range r.policy.Members() {
		if acl.GuestAlias(name, m.Key) == word {
			return m.Alias
		}
	}
	return word
}

// runningName returns the full name of the only running host with a plain name that others have too, and otherwise the word.
func (r *roster) runningName(word string) string {
	running, absent := r.called(word)
	if len(running) == 1 && len(absent) > 0 {
		return running[0].Alias
	}
	return word
}

// split returns the successions that words mean, and the words that mean none.
func (r *roster) split(words []string) (found []succession, rest []string, err error) {
	for _, word := range words {
		word = r.presentName(word)
		s, err := r.succession(word)
		switch {
		case err != nil:
			return nil, nil, err
		case s == nil:
			rest = append(rest, r.runningName(word))
			continue
		}
		i := slices.IndexFunc(found, func(o succession) bool { return o.old.Key == s.old.Key || o.heir.Key == s.heir.Key })
		switch {
		case i < 0:
			found = append(found, *s)
		case found[i].identity() != s.identity():
			return nil, nil, cli.Usagef("%s: a host can replace only one other, and be replaced only once", word)
		}
	}
	return found, rest, nil
}

// confirm shows both keys, and asks unless the admin has named the new one.
func (s succession) confirm(env *cli.Env, yes bool) error {
	show := env.Note
	asks := s.claimed && !yes
	if asks {
		show = env.Warn // also with --quiet
	}
	show("the new host gets the name, the groups and the paths of the old one, which is retired:\n  old  %s %s\n  new  %s %s",
		s.old.Alias, s.old.Key, s.heir.Alias, s.heir.Key)
	if asks && !env.Stdin.IsTerminal() {
		return cli.Usagef("will not replace %s without confirmation: any new host can claim its name", s.old.Alias).
			WithHint("compare the new key with `syncagent id` on that host; then add -y, or give its full name or key")
	}
	return env.Confirm(!asks, "replace "+s.old.Alias)
}

// inheritNames gives identity lines the names of the invited hosts that they replace.
func inheritNames(ctx context.Context, env *cli.Env, hosts []acl.Identity) error {
	now, err := env.Policy(ctx)
	if err != nil {
		return err
	}
	r, err := askRoster(ctx, env, waitingList{policy: now})
	if err != nil {
		return err
	}
	for i, id := range hosts {
		if old, taken := now.All.KeyOf(id.Alias); taken && old != id.Key {
			continue // the line names both hosts
		}
		name, _ := id.PlainName()
		s, err := r.successionOf(id, name)
		present := acl.Identity{Alias: now.All.AliasOf(id.Key), Key: id.Key}
		switch {
		case s != nil:
			hosts[i] = s.identity()
			err = s.confirm(env, true)
		case present.MayBeCalled(name): // the command is repeated
			hosts[i] = present
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkUnique refuses a name that several hosts of the policy have, unless a waiting host has it too.
func (l waitingList) checkUnique(name string) error {
	_, err := l.policy.All.Find(name)
	if !errors.Is(err, acl.ErrAmbiguous) || len(l.named(name, false)) > 0 {
		return nil
	}
	return api.Errorf(api.CodePrecondition, "%w", err).
		WithHint("if the host was reinstalled: syncagent acl admit %s --replace", shell.Quote(name))
}
