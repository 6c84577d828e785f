package aclcmd

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"filippo.io/edwards25519"
	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/hostcmd"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/configs/usertext"
	"syncagent/crdtstore/record"
	"syncagent/internal/pause"
	"syncagent/internal/shell"
)

const (
	admitWait  = 10 * time.Second // a host is listed, and says its name, some seconds after its start
	admitRetry = 300 * time.Millisecond

	identitiesHint   = "`syncagent acl show` lists the identities"
	identityLineHint = "give the line that `syncagent join` printed there: syncagent acl admit 'identity NAME PEERID'"
)

type admitOptions struct {
	adminKey          string
	group             string
	groupGiven        bool // else group is the default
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
name already has rights: admit these by name. If it admits no host, the exit code is 3 if none
was waiting, and 8 if all were left out.

A reinstalled host has a new key. --replace gives it the old name, groups and rights. The old key
loses them, and what it wrote stays. If anyone else may have the old key, run
` + "`syncagent acl revoke NAME`" + ` first: that also voids what the key wrote. If only the old host
has some values, the command fails without --drop.

With invited hosts, --replace gives the connected host of that name the full name of the absent
one, and so its groups and {self} paths. Anyone with the invitation can claim a name. So the command
shows both keys, and needs a confirmation, -y, or the full name of the new host. It refuses if
several hosts claim the name.

A host that joined with an invitation is already a member. Once admitted, it stays one even if
the invitation is revoked or the host is away for a long time.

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
	cmd.Flags().BoolVar(&o.replace, "replace", false, "give the host the name of an old key, which is retired")
	cmd.Flags().BoolVar(&o.drop, "drop", false, "accept that values are lost with the replaced host, or replaced by versions that were void")
	cmd.Flags().BoolVarP(&o.yes, "yes", "y", false, "do not ask for confirmation")
	cmd.Flags().StringVar(&o.group, "group", DefaultGroup, "`@NAME` of the group to add the host to")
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
	return editPolicy(ctx, env, o.adminKey, guardAdmission(env, hosts, o), func(p *change) ([]byte, error) {
		text, err := admitText(env, p.now, hosts, o)
		if text != nil {
			_, err = checkDraft(ctx, env, "policy", text)
		}
		return text, err
	})
}

// guardAdmission is guardLoss for the admissions that can change a value: a key that was known brings back what it wrote, and one that is
// replaced loses its rights. A new key changes nothing, so the agent is spared a preview.
func guardAdmission(env *cli.Env, hosts []acl.Identity, o admitOptions) func(context.Context, *change) error {
	return func(ctx context.Context, p *change) error {
		now := p.now.All
		if !o.replace && !slices.ContainsFunc(hosts, func(id acl.Identity) bool { return now.HasKey(id.Key) }) {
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
		return guardLoss(env, lossOptions{keep: o.replace, drop: o.drop, yes: o.yes, admits: true, wiped: !replacesRunning, gone: gone})(ctx, p)
	}
}

// chooseHosts returns the hosts that the lines or names mean, or all that wait, without those that are admitted already.
func chooseHosts(ctx context.Context, env *cli.Env, words []string, o admitOptions) ([]acl.Identity, error) {
	names := strings.Fields(unquoted(strings.Join(words, " ")))
	if len(names) == 2 && acl.CheckAlias(names[0]) == nil && acl.LooksLikeKey(names[1]) { // the word identity is missing
		return chooseLines(ctx, env, []string{"identity", names[0], names[1]}, o)
	}
	if !o.all && (len(names) == 0 || slices.Contains(names, "identity") || names[0] == "-" || names[0][0] == '@') {
		return chooseLines(ctx, env, words, o)
	}
	l, err := awaitHosts(ctx, env, names, o)
	if err != nil {
		return nil, err
	}
	var chosen []*apiv1.WaitingHost
	var hosts []acl.Identity
	if o.all {
		chosen, err = chooseAll(env, l.waitingList)
	} else {
		chosen, hosts, err = chooseNamed(env, l.waitingList, l.names, o.groupGiven)
	}
	if err != nil {
		return nil, err
	}
	for _, s := range l.successions {
		if err := s.confirm(env, o.yes); err != nil {
			return nil, err
		}
		hosts = append(hosts, s.identity())
	}
	if len(chosen) > 0 && !o.yes && env.Stdin.IsTerminal() {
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
func chooseLines(ctx context.Context, env *cli.Env, words []string, o admitOptions) ([]acl.Identity, error) {
	hosts, err := identityLines(env, words)
	if err == nil && o.replace {
		err = inheritNames(ctx, env, hosts)
	}
	return hosts, err
}

// candidates is what the names of a command mean at one moment.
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
	disconnected := disconnectedKeys(ctx, env)
	c.replaceable = func(key record.PublicKey) bool { return disconnected(key) && !r.reached[key.String()] }
	c.successions, c.names, c.refusal = r.split(names)
	return c, nil
}

// awaitHosts returns the list when it has all that the names mean, or, without names, when each host has said its name. It waits for
// those that may come yet.
func awaitHosts(ctx context.Context, env *cli.Env, names []string, o admitOptions) (candidates, error) {
	end := time.Now().Add(cmp.Or(env.Timeout, admitWait))
	if env.Timeout < cli.ShortTimeout {
		env.Timeout = 0 // it was for hosts that may come yet: the agent, which asks all others, has its usual time for each answer
	}
	for {
		l, err := askCandidates(ctx, env, names, o.replace)
		if err != nil {
			return l, err
		}
		complete := len(l.hosts) > 0 && !slices.ContainsFunc(l.hosts, func(h *apiv1.WaitingHost) bool { return l.whyNotAutomatic(h) != "" && h.GetName() == "" })
		if !o.all {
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

// disconnectedKeys reports of which keys no host runs: neither this agent nor one that is connected to it.
func disconnectedKeys(ctx context.Context, env *cli.Env) func(record.PublicKey) bool {
	running := map[string]bool{}
	if s, err := cli.Ask(ctx, env, env.Agent().Agent.Status, &apiv1.StatusRequest{}); err == nil { // else the next call says why
		running[s.GetPeerId()] = true
		for _, p := range s.GetPeers() {
			running[p.GetPeerId()] = p.GetConnected()
		}
	}
	return func(key record.PublicKey) bool { return !running[key.String()] }
}

// named returns the hosts that wait with this name or key. A host that was installed anew may still be listed with its old key,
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

// admitted reports whether a name or key belongs to a member. The host of one that is to be replaced may have been installed anew,
// unless it runs.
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
		return nil, api.Errorf(api.CodeNotFound, "no host %s waits for admission", name).
			WithHint("`syncagent acl pending` lists those that do, once their agents run; or %s", identityLineHint)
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

var comment = regexp.MustCompile(`(?m)#.*$`)

// identityLines reads the lines of hosts to admit: the arguments, or the text of @FILE or standard input. Each line may be
// several arguments.
func identityLines(env *cli.Env, words []string) (hosts []acl.Identity, err error) {
	const hint = "LINE is what `syncagent join` printed: identity NAME PEERID"
	text, seen, err := env.TextOf("list", strings.Join(words, " "), acl.MaxText)
	if err != nil {
		return nil, err
	}
	if !seen && !strings.Contains(text, "12D3KooW") { // it may be the wrong file, which is not for the terminal
		text = ""
	}
	words = strings.Fields(unquoted(comment.ReplaceAllString(text, "")))
	lines := strings.Split(" "+strings.Join(words, " "), " identity ")
	for _, line := range lines[1:] { // what is before the first may be the command, if that was copied, too
		id, err := acl.ParseIdentity("identity " + line)
		if err != nil {
			return nil, cli.Usagef("%v", err).WithHint(hint)
		}
		hosts = append(hosts, id)
	}
	if len(hosts) == 0 {
		return nil, cli.Usagef("no line to admit").WithHint(hint)
	}
	return hosts, nil
}

// checkKeys refuses keys that were mistyped, as far as anybody can tell: a host may wait with the right one, and half of all numbers of
// that length are no keys.
func checkKeys(ctx context.Context, env *cli.Env, hosts []acl.Identity) error {
	var waiting []string
	r, _ := cli.Ask(ctx, env, env.Agent().Fleet.Waiting, &apiv1.WaitingRequest{}) // without an answer the second check remains
	for _, h := range r.GetHosts() {
		waiting = append(waiting, h.GetPeerId())
	}
	for _, id := range hosts {
		_, err := new(edwards25519.Point).SetBytes(id.Key[:])
		near := usertext.Closest(id.Key.String(), waiting, "")
		switch {
		case near != "" && near != id.Key.String():
			return cli.Usagef("the key of %s has a wrong letter: %s", id.Alias, id.Key).WithHint("did you mean %s, which waits for admission?", near)
		case err != nil:
			return cli.Usagef("the key of %s has a wrong letter: %s", id.Alias, id.Key).WithHint("copy the line that `syncagent join` printed on the host")
		}
	}
	return nil
}

// unquoted returns a text without quotation marks. They come along when a line is copied from a message or a web page.
func unquoted(text string) string {
	return strings.Map(func(r rune) rune {
		if _, odd := usertext.Typeset(string(r)); r != '\u00a0' && odd || strings.ContainsRune("\"'`", r) {
			return -1
		}
		return r
	}, text)
}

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
