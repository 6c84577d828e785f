package deploycmd

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/agent/keys"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/record"
)

// rights tells what the caller may do once the new policy is in force. That policy may bring the rights which the rest of the run needs,
// or take them away.
type rights struct {
	env   *cli.Env
	next  policyedit.Policies
	write writer.Options
}

// identities returns the keys of the caller and of the agent's host. A caller without an identity of its own acts as that host. Now is
// nil if the caller may not see the policy, which any identity may.
func (r rights) identities(ctx context.Context, now *cli.Policy, keyFile string) (caller, host record.PublicKey, err error) {
	id, err := cli.Ask(ctx, r.env, r.env.Agent().Agent.ID, &apiv1.IDRequest{})
	if err != nil {
		return caller, host, err
	}
	host, err = record.ParsePublicKey(id.GetPeerId())
	if keyFile == "" {
		return host, host, err
	}
	key, notIdentity := keys.Load(keyFile) // it may be that of a certificate
	if notIdentity != nil || (keyFile != r.write.Key && (now == nil || !now.All.HasKey(record.KeyOf(key)))) {
		return host, host, err
	}
	return record.KeyOf(key), host, err
}

// author returns the key that signs the writes of the run, and its name for a rule.
func (r rights) author(ctx context.Context) (key record.PublicKey, name string, err error) {
	now, err := r.env.Policy(ctx)
	if api.CodeOf(err) == api.CodeDenied {
		now = nil
	} else if err != nil {
		return key, "", err
	}
	key, _, err = r.identities(ctx, now, cmp.Or(r.write.Key, r.env.Server.Key))
	if now != nil {
		name = now.All.AliasOf(key)
	}
	return key, cmp.Or(name, "NAME"), err
}

// policies returns the policy in force and the new one, with the rights at some paths.
func (r rights) policies(ctx context.Context, paths []string) (now, next *cli.Policy, err error) {
	now, err = r.env.Policy(ctx, paths...)
	if err != nil {
		return nil, nil, err
	}
	next, err = r.next.Policy(ctx, paths...)
	return now, next, err
}

// bringsRead reports whether the new policy lets the caller and its agent read some prefixes, and the one in force does not.
func (r rights) bringsRead(ctx context.Context, prefixes []string) bool {
	now, next, err := r.policies(ctx, prefixes)
	if err != nil {
		return false
	}
	caller, host, err := r.identities(ctx, now, r.env.Server.Key)
	reads := func(p *cli.Policy) bool {
		return !slices.ContainsFunc(prefixes, func(at string) bool { return !p.May(caller, acl.Read, at) || !p.May(host, acl.Read, at) })
	}
	return err == nil && reads(next) && !reads(now)
}

// checkWrite returns an error unless the caller will be allowed to write some paths.
func (r rights) checkWrite(ctx context.Context, paths []string, policyChanges bool) error {
	w, err := writer.New(ctx, r.env, r.write)
	if err != nil {
		return err
	}
	for chunk := range slices.Chunk(paths, batch.MaxPaths) {
		if policyChanges {
			chunk, err = r.allowedByBoth(ctx, chunk)
		}
		if err == nil && len(chunk) > 0 {
			err = w.CheckRights(ctx, chunk...) // the agent knows of local_rules too
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkUnregister returns an error unless the caller will be allowed to delete some registrations. The key of --key does not sign that.
func (r rights) checkUnregister(ctx context.Context, paths []string) error {
	r.write.Key = ""
	err := r.checkWrite(ctx, paths, true)
	if api.CodeOf(err) != api.CodeDenied {
		return err
	}
	var rules []string
	for _, at := range paths {
		rules = append(rules, "`NAME "+path.Dir(at)+" write`")
	}
	slices.Sort(rules)
	return api.Errorf(api.CodeDenied, "the registrations of hosts that lose their place must be deleted, but %w", err).
		WithHint("the caller needs the rule %s", strings.Join(slices.Compact(rules), " and "))
}

// allowedByBoth fails unless the new policy lets the caller write all paths. It returns those that the one in force allows too.
func (r rights) allowedByBoth(ctx context.Context, paths []string) (allowed []string, err error) {
	now, next, err := r.policies(ctx, paths)
	if err != nil {
		return nil, err
	}
	caller, _, err := r.identities(ctx, now, cmp.Or(r.write.Key, r.env.Server.Key))
	if err != nil {
		return nil, err
	}
	for _, at := range paths {
		if !next.May(caller, acl.Write, at) {
			name := cmp.Or(next.All.AliasOf(caller), now.All.AliasOf(caller), caller.String())
			return nil, api.Errorf(api.CodeDenied, "the new policy does not let %s write %s", name, at).
				WithHint("add a rule such as `%s %s rw` to the policy file", name, at)
		}
		if now.May(caller, acl.Write, at) {
			allowed = append(allowed, at)
		}
	}
	return allowed, nil
}
