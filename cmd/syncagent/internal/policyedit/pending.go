package policyedit

import (
	"context"
	"fmt"
	"slices"
	"time"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

// Pending lists the hosts that wait for admission.
func Pending(ctx context.Context, env *cli.Env, _ []string) error {
	l, err := askWaiting(ctx, env)
	if err != nil {
		return err
	}
	if len(l.hosts) == 0 {
		env.Note("no host waits for admission")
		return nil
	}
	listWaiting(env, l, l.hosts)
	left := 0
	for _, h := range l.hosts {
		if why := l.whyNotAutomatic(h); why != "" {
			left++
			env.Warn("%s: %s; --all leaves it out", h.GetPeerId(), why)
		}
	}
	if left == len(l.hosts) {
		env.Hint("to admit a host anyway, name it; or %s", identityLineHint)
		return nil
	}
	env.Note("`syncagent acl admit NAME...` or `--all` admits them")
	return nil
}

// waitingList are the hosts that wait for admission, beside the policy in force.
type waitingList struct {
	hosts       []*apiv1.WaitingHost
	policy      *cli.Policy
	replaceable func(record.PublicKey) bool // whether a host that waits may get the name of this key; nil: it is not asked
}

func askWaiting(ctx context.Context, env *cli.Env) (l waitingList, err error) {
	r, err := cli.Ask(ctx, env, env.Agent().Fleet.Waiting, &apiv1.WaitingRequest{})
	if err != nil {
		return l, err
	}
	l.hosts = r.GetHosts()
	l.policy, err = env.Policy(ctx)
	if err != nil {
		return l, err
	}
	for _, h := range l.hosts { // a host that was away for too long takes itself for a member, and does not say its name
		key, err := record.ParsePublicKey(h.GetPeerId())
		if err == nil && h.GetName() == "" && l.policy.File.AliasOf(key) == "" {
			h.Name = l.policy.All.AliasOf(key)
		}
	}
	return l, nil
}

func listWaiting(env *cli.Env, l waitingList, hosts []*apiv1.WaitingHost) {
	cli.ShowTable(env, hosts, func(h *apiv1.WaitingHost) any {
		return map[string]any{
			"name": h.GetName(), "peer_id": h.GetPeerId(), "addr": h.GetAddr(), "since": h.GetSince().AsTime().Format(time.RFC3339), "note": l.whyNotAutomatic(h),
		}
	}, []string{"NAME", "ADDRESS", "WAITING", "KEY"}, func(h *apiv1.WaitingHost) []string {
		return []string{cli.OrDash(h.GetName()), h.GetAddr(), time.Since(h.GetSince().AsTime()).Round(time.Second).String(), h.GetPeerId()}
	})
}

// whyNotAutomatic says why a host is admitted only if an admin names it. Anybody who reaches a member can wait with any name, and
// must not get by that what the policy gives to somebody else.
func (l waitingList) whyNotAutomatic(h *apiv1.WaitingHost) string {
	name, f := h.GetName(), l.policy.File
	is := func(key record.PublicKey) bool { return key.String() == h.GetPeerId() }
	switch {
	case slices.ContainsFunc(l.policy.All.Former, func(k acl.KeyLine) bool { return is(k.Key) }):
		return "it was taken out of the policy"
	case slices.ContainsFunc(f.Retired, func(r acl.Retired) bool { return is(r.Key) }):
		if i := slices.IndexFunc(f.Identities, func(id acl.Identity) bool { return is(id.Key) }); i >= 0 {
			return fmt.Sprintf("its key, that of %s, is retired", f.Identities[i].Alias)
		}
		return "its key is retired"
	case name == "":
		return "its name is not known"
	case acl.CheckAlias(name) != nil:
		return fmt.Sprintf("its name %q is invalid", name)
	case slices.ContainsFunc(l.hosts, func(o *apiv1.WaitingHost) bool { return o != h && o.GetName() == name }):
		return fmt.Sprintf("its name %q is used by two hosts", name)
	case slices.ContainsFunc(f.Identities, func(id acl.Identity) bool { return id.Alias == name }):
		return fmt.Sprintf("its name belongs to another host; if that was installed anew: syncagent acl admit %s --replace", shell.Quote(name))
	case f.Names(name):
		return fmt.Sprintf("the policy has rights for its name %q already", name)
	}
	return ""
}
