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
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/internal/usertext"
	"syncagent/internal/yamlscan"
)

type Options struct {
	adminKey, wait string
	dryRun         bool
	Overwrite      bool
}

func (o *Options) AddFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&o.dryRun, "dry-run", "n", false, "print what would change on which hosts, but change nothing")
	cmd.Flags().StringVar(&o.wait, "wait", "", "wait until `HOSTS` run the file: all, connected, a number or NAME,...")
	signing.AddAdminKeyFlag(cmd, &o.adminKey)
}

func Apply(ctx context.Context, env *cli.Env, args []string, o Options) error {
	name := args[0]
	if name == "-" && o.adminKey == "-" {
		return cli.Usagef("FILE and --admin-key cannot both be standard input")
	}
	versions, err := services.AskVersions(ctx, env.Services()) // before the texts, so that a file published in between counts as a conflict
	if err != nil && (o.dryRun || !o.Overwrite) {
		return cannotCompare(err, o.dryRun)
	}
	r, err := prepare(ctx, env, name, o)
	if err != nil || o.dryRun {
		return err
	}
	if len(r.rules) == 0 || r.same != nil { // a new rule can make earlier copies count
		r.replaces = versions
	}
	sent, err := publish(ctx, env, o, r)
	if api.CodeOf(err) == api.CodePrecondition {
		return api.Errorf(api.CodePrecondition, "somebody has published a services file meanwhile, so nothing was written").WithHint("run this command again")
	}
	if err != nil {
		return err
	}
	return sent.await(ctx, env)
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
	text, err := readText(env, name)
	if err != nil {
		return nil, err
	}
	if name == "-" {
		name = "standard input"
	}
	if err := yamlscan.CheckPortable(text); err != nil {
		return nil, api.Errorf(api.CodeBadConfig, "%s: %w", name, err)
	}
	file, err := services.Parse(name, text)
	if err != nil {
		return nil, err
	}
	for _, warning := range file.Warnings() {
		env.Warn("%s: %s", name, warning)
	}
	warnOfContainers(env, &file)
	policy, err := env.Policy(ctx, api.ServicesPrefix)
	if err != nil {
		return nil, err
	}
	if err := file.CheckAgainst(name, policy); err != nil {
		return nil, err
	}
	if err := file.CheckNested(ctx, env.Services(), name, policy); err != nil {
		return nil, err
	}
	before, err := readPublished(ctx, env, policy)
	if err != nil {
		return nil, err
	}
	groups := slices.Concat(file.Groups(), before.groups) // a group that the file no longer names must learn that
	slices.Sort(groups)
	groups = slices.Compact(groups)
	rules, err := missingRules(ctx, env, policy, file.Groups())
	if err != nil {
		return nil, err
	}
	running := askRunning(ctx, env, policy, before)
	written := sourceOf(text)
	if !o.Overwrite {
		if err := refuseOutdated(name, written, &file, before, running); err != nil {
			return nil, err
		}
	}
	changes := showPlan(ctx, env, policy, groups, running, &file)
	hintRules(env, slices.Concat(warnOfRights(env, policy, &file), warnOfLockRules(ctx, env, policy, &file)))
	reports := askReports(ctx, env)
	warnOfStopped(env, reports, running, &file)
	if o.dryRun {
		for _, rule := range rules {
			env.Note("would add to the policy: %s", rule)
		}
		showChanges(env, running, &file)
	} else if !changes {
		env.Note("no service changes")
	}
	serial := uint64(time.Now().UnixMilli()) // higher than that of a file which this host has not seen
	if before.newest != nil {
		serial = max(serial, before.newest.Serial+1)
	}
	r := &release{text: written.text, serial: serial, edition: written.editionAs(serial, running.newest), groups: groups, rules: rules}
	intact := len(before.wrong) == 0 && len(before.groups) == len(groups)
	if written.repeats(before.newest) && intact && !running.faulty {
		r.same = before.newest
	}
	return r, nil
}

// warnOfContainers can read only those scripts of the services that are on this host, too.
func warnOfContainers(env *cli.Env, file *services.File) {
	for _, group := range file.Groups() {
		for _, d := range file.Of(group) {
			containers.Warn(env, containers.InService(d.String()+" of "+group, func(name string) string { return d.Flags[name] }))
		}
	}
}

func readText(env *cli.Env, name string) ([]byte, error) {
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
	compared := map[[2]*role][]services.Change{}
	for _, h := range running.hosts {
		pair := [2]*role{old.of(running.on(h), h), next.of(h)}
		if _, known := compared[pair]; !known {
			compared[pair] = services.Compare(pair[0].services, pair[1].services)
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
