package aclcmd

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/hostcmd"
)

const (
	admitWait  = 10 * time.Second // a host is listed, and says its name, some seconds after its start
	admitRetry = 300 * time.Millisecond

	identitiesHint   = "`syncagent acl show` lists the identities"
	identityLineHint = "give the line that `syncagent join` printed there: syncagent acl admit 'identity NAME PEERID'"
)

type admitOptions struct {
	adminKey          string
	groups            []string
	groupGiven        bool // else groups has only the default
	all, replace, yes bool
	drop              bool

	fromIDNew map[string]bool // by peer ID; chooseHosts fills it
}

// Admit returns the command `syncagent acl admit`.
func Admit(env *cli.Env) *cobra.Command {
	var o admitOptions
	cmd := &cobra.Command{
		Use:        "admit NAME...|LINE...|@FILE|-",
		SuggestFor: []string{"accept", "approve"},
		Short:      "Admit hosts that ran `syncagent join`",
		Long: `Add hosts or keys to the policy and to a group. Running it again changes nothing.

NAME is a member, or a host that "syncagent acl pending" lists. LINE is what "syncagent join" or
"syncagent id new" has printed; FILE or standard input (-) has such lines. A line of "id new" needs
--group, unless it replaces a key.`,
		Example: `  # Admit a host that is waiting
  syncagent acl admit web2

  # Add a member to a group
  syncagent acl admit web2 --group @db

  # Give a CI job a key of its own, outside of all groups
  syncagent acl admit "$(syncagent id new deploy)" --group ''

  # Rotate that key, and keep its name and permissions
  syncagent acl admit "$(syncagent id new deploy --out deploy-new.key)" --replace`,
		Args: func(cmd *cobra.Command, words []string) error {
			if o.all {
				return cli.Args(0)(cmd, words)
			}
			return cli.Args(-1, "NAME")(cmd, words)
		},
		ValidArgsFunction: env.Completer(func(ctx context.Context, given []string) []string { return waitingNames(ctx, env, given) }),
		PreRun:            func(cmd *cobra.Command, _ []string) { o.groupGiven = cmd.Flags().Changed("group") },
		RunE:              cli.RunWith(env, runAdmit, &o),
	}
	cmd.Flags().BoolVar(&o.all, "all", false, "admit all waiting hosts")
	cmd.Flags().BoolVar(&o.replace, "replace", false, "retire the key that has this name, and give the name to the new key")
	cmd.Flags().BoolVar(&o.drop, "drop", false, "accept that values are lost with the replaced host, or replaced by versions that were void")
	cmd.Flags().BoolVarP(&o.yes, "yes", "y", false, "do not ask for confirmation")
	cmd.Flags().StringArrayVar(&o.groups, "group", []string{DefaultGroup}, "`@NAME` of a group to add the host to; can be repeated")
	cmd.Flags().Lookup("group").DefValue = DefaultGroup // without the brackets of a list
	hostcmd.AddAdminKeyFlag(cmd, &o.adminKey)
	cmd.MarkFlagsMutuallyExclusive("all", "replace")
	return cmd
}

func runAdmit(ctx context.Context, env *cli.Env, args []string, o admitOptions) error {
	o.fromIDNew = map[string]bool{}
	hosts, err := chooseHosts(ctx, env, args, o)
	if err == nil {
		err = checkKeys(ctx, env, hosts)
	}
	if err != nil || len(hosts) == 0 {
		return err
	}
	var last *change
	err = editPolicy(ctx, env, o.adminKey, guardAdmission(env, hosts, o), func(p *change) (text []byte, err error) {
		last = p
		left := hosts
		if o.replace && !o.groupGiven {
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
	if err == nil && o.replace && last.signed != nil {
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
func guardAdmission(env *cli.Env, hosts []acl.Identity, o admitOptions) func(context.Context, *change) error {
	return func(ctx context.Context, p *change) error {
		now := p.now.All
		known := slices.ContainsFunc(hosts, func(id acl.Identity) bool { return now.HasKey(id.Key) })
		if !o.replace && !known {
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
		return guardLoss(env, lossOptions{keep: o.replace, drop: o.drop, yes: o.yes, admits: true, byRules: !known, wiped: !replacesRunning, gone: gone})(ctx, p)
	}
}

// waitingNames returns the names of the hosts that wait for admission, without those that are given already.
func waitingNames(ctx context.Context, env *cli.Env, given []string) (names []string) {
	l, _ := askWaiting(ctx, env)
	for _, h := range l.hosts {
		if acl.CheckAlias(h.GetName()) == nil && !slices.Contains(given, h.GetName()) {
			names = append(names, h.GetName())
		}
	}
	return names
}
