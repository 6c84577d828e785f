package policyedit

import (
	"context"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/cmd/syncagent/internal/cli"
)

const (
	admitWait  = 10 * time.Second // a host is listed, and says its name, some seconds after its start
	admitRetry = 300 * time.Millisecond

	identitiesHint   = "`syncagent acl show` lists the identities"
	identityLineHint = "give the line that `syncagent join` printed there: syncagent acl admit 'identity NAME PEERID'"
)

// AdmitOptions are the flags of Admit.
type AdmitOptions struct {
	AdminKey          string
	Groups            []string
	GroupGiven        bool // else Groups has only the default
	All, Replace, Yes bool
	Drop              bool

	fromIDNew map[string]bool // by peer ID; chooseHosts fills it
}

// Admit adds hosts or keys to the policy, or to groups.
func Admit(ctx context.Context, env *cli.Env, args []string, o AdmitOptions) error {
	o.fromIDNew = map[string]bool{}
	hosts, err := chooseHosts(ctx, env, args, o)
	if err == nil {
		err = checkKeys(ctx, env, hosts)
	}
	if err != nil || len(hosts) == 0 {
		return err
	}
	var last *change
	err = editPolicy(ctx, env, o.AdminKey, guardAdmission(env, hosts, o), func(p *change) (text []byte, err error) {
		last = p
		left := hosts
		if o.Replace && !o.GroupGiven {
			left, err = guardUnreplaced(ctx, env, p.now, hosts, o.fromIDNew)
		}
		if err != nil || len(left) == 0 {
			return nil, err
		}
		text, err = admitText(env, p.now, left, o)
		if text != nil {
			_, err = checkDraft(ctx, env, "policy", text)
		}
		return text, err
	})
	if err == nil && o.Replace && last.signed != nil {
		noteOldKeys(env, last, hosts)
	}
	return err
}

// noteOldKeys names the keys that a change has replaced. It gives the peer ID too, because a revocation frees the name for the next one.
func noteOldKeys(env *cli.Env, p *change, hosts []acl.Identity) {
	for _, id := range hosts {
		if old, taken := p.now.All.KeyOf(id.Alias); taken && old != id.Key {
			env.Note("the old key of %s is retired, and is now called %s (%s)", id.Alias, p.next.AliasOf(old), old)
		}
	}
}

// guardAdmission is guardLoss for the admissions that can change a value: a key that was known brings back what it wrote, and one that is
// replaced loses its rights. A new key changes nothing, so the agent is spared a preview.
func guardAdmission(env *cli.Env, hosts []acl.Identity, o AdmitOptions) func(context.Context, *change) error {
	return func(ctx context.Context, p *change) error {
		now := p.now.All
		known := slices.ContainsFunc(hosts, func(id acl.Identity) bool { return now.HasKey(id.Key) })
		if !o.Replace && !known {
			return nil
		}
		offline, replacesRunning := offlineKeys(ctx, env), false
		var gone []string
		for _, id := range hosts {
			switch old, taken := now.KeyOf(id.Alias); {
			case !taken || old == id.Key:
			case !offline(old):
				replacesRunning = true
			case p.now.Member(old):
				noteUnsent(env, "the old "+id.Alias)
				gone = append(gone, old.String())
			}
		}
		return guardLoss(env, lossOptions{keep: o.Replace, drop: o.Drop, yes: o.Yes, admits: true, byRules: !known, wiped: !replacesRunning, gone: gone})(ctx, p)
	}
}

// WaitingNames returns the names of the hosts that wait for admission, without those that are given already.
func WaitingNames(ctx context.Context, env *cli.Env, given []string) (names []string) {
	l, _ := askWaiting(ctx, env)
	for _, h := range l.hosts {
		if acl.CheckAlias(h.GetName()) == nil && !slices.Contains(given, h.GetName()) {
			names = append(names, h.GetName())
		}
	}
	return names
}
