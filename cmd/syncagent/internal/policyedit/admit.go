package policyedit

import (
	"context"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
)

const (
	admitWait  = 10 * time.Second // a host is listed, and says its name, some seconds after its start
	admitRetry = 300 * time.Millisecond

	identityLineHint = "give the line that `syncagent join` printed there: syncagent acl admit 'identity NAME PEERID'"
)

// AdmitOptions are the flags of Admit.
type AdmitOptions struct {
	AdminKey          string
	Groups            []string
	GroupGiven        bool // else Groups has only the default
	All, Replace, Yes bool
	Drop              bool

	origins map[record.PublicKey]policy.Origin // chooseHosts fills it
}

// Admit adds hosts or keys to the policy, or to groups.
func Admit(ctx context.Context, env *cli.Env, args []string, o AdmitOptions) error {
	o.origins = map[record.PublicKey]policy.Origin{}
	hosts, err := chooseHosts(ctx, env, args, o)
	if err == nil {
		err = checkKeys(ctx, env, hosts)
	}
	if err != nil || len(hosts) == 0 {
		return err
	}
	edit := policy.Admit{Hosts: hosts, Groups: o.Groups, GroupGiven: o.GroupGiven, Replace: o.Replace, Drop: o.Drop, Origins: o.origins}
	_, err = run{consent: consent{yes: o.Yes}, onlyAdds: !o.Replace}.apply(ctx, env, o.AdminKey, edit)
	return err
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
