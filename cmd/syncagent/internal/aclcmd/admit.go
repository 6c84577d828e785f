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
}

// Admit returns the command `syncagent acl admit`.
func Admit(env *cli.Env) *cobra.Command {
	var o admitOptions
	cmd := &cobra.Command{
		Use:        "admit NAME...|LINE...|@FILE|-",
		SuggestFor: []string{"accept", "approve"},
		Short:      "Admit hosts that ran `syncagent join`",
		Long: `Admit new hosts: add them to the policy and to a group, sign the policy with the admin key and
put it in force. Running it again changes nothing.

NAME is a host that ` + "`syncagent acl pending`" + ` lists. The command waits ten seconds (--timeout) for a
host that has just started. LINE is what ` + "`syncagent join`" + ` printed on the new host (identity NAME
PEERID). Lines can also come from a FILE or standard input (-).

--all admits all waiting hosts, except those that were removed from the policy and those whose
name already has permissions: admit these by name. If it admits no host, the exit code is 3 if none
was waiting, and 8 if all were left out.

--replace rotates a key: the new key of a job or a reinstalled host gets the old name, groups and
permissions. The old key is retired as NAME-oldN, and what it wrote stays, with its history. If some
values exist only on the old host, the command fails without --drop.

If anyone else may have the old key, use ` + "`syncagent acl revoke`" + ` instead. Then admit the new key
with --group for each of its groups, or with --group '' for a job that has none.

If no key has the name, --replace without --group warns and adds the new key to @hosts. It refuses
to do that for a revoked name, unless ` + "`syncagent acl log`" + ` shows that the name was in @hosts.

With invited hosts, --replace gives the connected host of that name the full name of the offline
one, and so its groups and {self} paths. Anyone with the invitation can claim a name. So the command
shows both keys, and needs a confirmation, -y, or the full name of the new host. It refuses if
several hosts claim the name.

A host that joined with an invitation is already a member. Once admitted, it stays one even if
the invitation is revoked or the host is offline for a long time.

For a member, --group adds it to that group, and creates the group if the policy has none. The
member keeps its other groups. An invited host can be named without the end of its key.`,
		Example: "  syncagent acl admit web2 web3\n  syncagent acl admit 'identity web2 12D3KooW...'\n  syncagent acl admit @lines.txt\n  syncagent acl admit web2 --group @db",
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
			left, err = guardUnreplaced(ctx, env, p.now, hosts)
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
		disconnected, replacesRunning := disconnectedKeys(ctx, env), false
		var gone []string
		for _, id := range hosts {
			switch old, taken := now.KeyOf(id.Alias); {
			case !taken || old == id.Key:
			case !disconnected(old):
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
