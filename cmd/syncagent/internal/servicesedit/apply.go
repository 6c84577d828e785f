package servicesedit

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/containers"
	"syncagent/cmd/syncagent/internal/policyedit"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/internal/edition"
	"syncagent/internal/text/usertext"
	"syncagent/internal/text/yamlscan"
)

// Options are the flags of Apply and Edit.
type Options struct {
	key            string // file of the key that signs the writes; empty: the agent signs
	adminKey, wait string
	noAgentRule    bool // the policy gets no rule by which the agent's host may publish
	dryRun         bool
	Overwrite      bool

	planned *comparison // the check of a deploy, whose file is a repository's even if it is a copy or overwrites; nil outside of one
	undo    *Undoing    // in place of the named file; may be nil
}

// AddFlags adds the flags that Apply and Edit share.
func (o *Options) AddFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&o.dryRun, "dry-run", "n", false, "print what would change on which hosts, but change nothing")
	cmd.Flags().StringVar(&o.wait, "wait", "", "wait until `HOSTS` run the file: all, connected, a number or NAME,...")
	signing.AddAdminKeyFlag(cmd, &o.adminKey)
}

// Apply publishes a services file, and waits for the hosts.
func Apply(ctx context.Context, env *cli.Env, args []string, o Options) error {
	sent, err := send(ctx, env, args[0], o)
	if err != nil {
		return err
	}
	return sent.await(ctx, env)
}

// send checks and publishes a file.
func send(ctx context.Context, env *cli.Env, name string, o Options) (sent delivery, err error) {
	if name == "-" && o.adminKey == "-" {
		return sent, cli.Usagef("FILE and --admin-key cannot both be standard input")
	}
	versions, err := services.AskVersions(ctx, env.Services()) // before the texts, so that a file published in between counts as a conflict
	if err != nil && (o.dryRun || !o.Overwrite) {
		return sent, cannotCompare(err, o.dryRun)
	}
	r, err := prepare(ctx, env, name, o)
	if err != nil || o.dryRun {
		return sent, err
	}
	if len(r.rules) == 0 || r.same != nil { // a new rule can make earlier copies count
		r.replaces = versions
	}
	sent, err = publish(ctx, env, o, r)
	if api.CodeOf(err) == api.CodePrecondition {
		return sent, api.Errorf(api.CodePrecondition, "somebody has published a services file meanwhile, so nothing was written").WithHint("run this command again")
	}
	return sent, err
}

// cannotCompare returns the error for a file in force that the command cannot read.
func cannotCompare(err error, dryRun bool) error {
	e := *api.ErrorOf(err)
	if e.Code != api.CodeDenied && e.Code != api.CodeNotArrived {
		return err
	}
	e.Message = "cannot compare with the services file in force: " + e.Message
	if !dryRun {
		e.Hint += "\n--overwrite replaces that file unseen"
	}
	return &e
}

// prepare checks a file, and prints what it would change.
func prepare(ctx context.Context, env *cli.Env, name string, o Options) (*release, error) {
	c, err := compare(ctx, env, name, o.undo, env, !o.noAgentRule)
	if err != nil {
		return nil, err
	}
	if err := c.checkAsPlanned(o.planned); err != nil {
		return nil, err
	}
	if err := c.file.CheckNested(ctx, env.Services(), c.name, c.policy); err != nil {
		return nil, err
	}
	if o.planned != nil {
		c.deployed = o.planned.deployed
	}
	if !o.Overwrite {
		if err := c.refuseOutdated(); err != nil {
			return nil, err
		}
	}
	if err := c.checkHostsV010(ctx, env); err != nil {
		return nil, err
	}
	changes := c.warn(ctx, env, Run{})
	if o.dryRun {
		for _, rule := range c.rules {
			env.Note("would add to the policy: %s", rule)
		}
		showChanges(env, c.running, &c.file)
	} else if !changes {
		env.Note("no service changes")
	}
	serial := uint64(time.Now().UnixMilli()) // higher than that of a file which this host has not seen
	if c.before.newest != nil {
		serial = max(serial, c.before.newest.Serial+1)
	}
	r := &release{groups: c.groups, rules: c.rules, templates: c.templates(), registrations: c.expectedRegistrations(false)}
	r.Text = edition.Text{Network: c.policy.Network, Serial: serial, Body: c.written.text}
	r.Edition, r.Applied = c.written.editionAs(serial, c.running.newest), edition.LastApplied(c.before.texts()...)
	if (o.planned != nil && o.undo.isDeployed()) || (c.written.parent == 0 && !o.Overwrite) { // any other file is a change beside the repository
		r.Applied = edition.StampOf(r.Network, c.written.whole, serial)
	}
	if c.isPublished() && !c.running.faulty {
		r.same = c.before.newest
	}
	return r, nil
}

// comparison is a valid file beside what the store has and the hosts run.
type comparison struct {
	name    string
	written source
	file    services.File
	policy  *cli.Policy // under which the file is to run
	before  published
	running runningFiles
	groups  []string // that get a copy
	rules   []string // that the policy lacks

	deployed *edition.Stamp // see Run.Deployed
}

// compare reads a file, and checks it against the policy of which next tells. See missingRules for agentRule.
func compare(ctx context.Context, env *cli.Env, name string, undo *Undoing, next policyedit.Policies, agentRule bool) (*comparison, error) {
	text, err := undo.textOr(env, name)
	if err != nil {
		return nil, err
	}
	if name == "-" {
		name = "standard input"
	}
	if err := yamlscan.CheckText(text); err != nil {
		return nil, api.Errorf(api.CodeBadConfig, "%s: %w", name, err)
	}
	c := &comparison{name: name, written: sourceOf(text)}
	c.file, err = services.Parse(name, text)
	if err != nil {
		return nil, err
	}
	for _, warning := range c.file.Warnings() {
		env.Warn("%s: %s", name, warning)
	}
	warnOfContainers(env, &c.file)
	c.policy, err = next.Policy(ctx, api.ServicesPrefix)
	if err != nil {
		return nil, err
	}
	if err := c.file.CheckAgainst(name, c.policy); err != nil {
		return nil, err
	}
	c.before, c.running, err = askPresent(ctx, env)
	if err != nil {
		return nil, err
	}
	if err := c.checkPlaceholders(ctx, env); err != nil {
		return nil, err
	}
	c.groups = slices.Concat(c.file.Groups(), c.before.groups) // a group that the file no longer names must learn that
	slices.Sort(c.groups)
	c.groups = slices.Compact(c.groups)
	c.rules, err = missingRules(ctx, env, c.policy, c.file.Groups(), agentRule)
	return c, err
}

// askPresent returns the files that the store has, and that the hosts run.
func askPresent(ctx context.Context, env *cli.Env) (p published, r runningFiles, err error) {
	policy, err := env.Policy(ctx)
	if err != nil {
		return p, r, err
	}
	p, err = readPublished(ctx, env, policy)
	if err != nil {
		return p, r, err
	}
	return p, askRunning(ctx, env, policy, p), nil
}

// isPublished reports whether every group has a valid copy with the text of the file.
func (c *comparison) isPublished() bool {
	return c.written.repeats(c.before.newest) && len(c.before.wrong) == 0 && len(c.before.groups) == len(c.groups)
}

// warn prints what the file changes, and its likely mistakes. It reports whether anything changes.
func (c *comparison) warn(ctx context.Context, env *cli.Env, run Run) (changes bool) {
	next, where := run.Policy.Next(env), "the policy, with `syncagent acl edit`"
	if run.Policy != nil {
		where = "the policy file"
	}
	changes = showPlan(ctx, env, c, run.Supplied)
	changes = c.showRegistrations(env) || changes
	hintRules(env, where, slices.Concat(warnOfRights(env, c.policy, &c.file), warnOfLockRules(ctx, env, next.ShowPolicy, c.policy, &c.file)))
	warnOfStopped(env, askReports(ctx, env), c.running, &c.file)
	return changes
}

// warnOfContainers can read only those scripts of the services that are on this host, too.
func warnOfContainers(env *cli.Env, file *services.File) {
	for _, group := range file.Groups() {
		for _, d := range file.Of(group) {
			containers.Warn(env, containers.InService(d.String()+" of "+group, d.Entry))
		}
	}
}

// ReadFile returns the text of a services file, which may be invalid.
func ReadFile(env *cli.Env, name string) ([]byte, error) {
	in, err := env.Open("file", name)
	if err != nil {
		return nil, err
	}
	defer in.Close() //nolint:errcheck // read only
	text, err := usertext.ReadUnchecked(in, services.MaxText+maxComments)
	if errors.Is(err, usertext.ErrTooLong) || len(sourceOf(text).text) > services.MaxText+len("\n") { // signing ends the last line
		return nil, cli.TooLarge(name, services.MaxText)
	}
	if err != nil {
		return nil, cli.ReadFailure("file", name, err)
	}
	if !bytes.HasSuffix(text, []byte("\n")) { // signing adds it, and it belongs to a block scalar in the last line
		text = append(text, '\n')
	}
	return text, nil
}

// hostChange is a line of --dry-run.
type hostChange struct {
	Host string `json:"host"`
	services.Change
}

// showChanges prints what a file changes on each host.
func showChanges(env *cli.Env, running runningFiles, after *services.File) {
	var changes []hostChange
	old, next := signedRoles{}, rolesOf(after)
	comparer, compared := services.Comparer{}, map[[2]*role][]services.Change{}
	for _, h := range running.hosts {
		pair := [2]*role{old.of(running.on(h), h), next.of(h)}
		if _, known := compared[pair]; !known {
			compared[pair] = compareRoles(comparer, pair[0], pair[1])
		}
		for _, c := range compared[pair] {
			changes = append(changes, hostChange{h.Alias, c})
		}
	}
	if len(changes) == 0 {
		env.Note("no service would change on any host")
	}
	cli.ShowTable(env, changes, func(c hostChange) any { return c }, []string{"HOST", "CHANGE", "SERVICE", "SETTINGS"}, func(c hostChange) []string {
		return []string{c.Host, c.Verb, c.Service, strings.Join(c.Settings, ", ")}
	})
}
