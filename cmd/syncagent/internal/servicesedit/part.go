package servicesedit

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/edition"
	"syncagent/internal/record"
	"syncagent/sync/spec"
)

// Plan is what a services file would change, as one part of a run that may change the policy and values first.
type Plan struct {
	Differs  bool            // the store has another file
	Refused  bool            // hosts have refused the stored file; publishing it again lets them try once more
	Changes  []Change        // from what the hosts run
	Reloads  map[string]bool // the hosts on which commands would run, by name; false: they may
	Paths    []string        // that publishing writes
	Rules    []string        // that the policy lacks; without a policy file, publishing adds them
	Stranded []string        // rules that the new policy removes, although hosts need them to delete the facts that the file ends
	Outdated error           // the file would undo changes that it has not seen

	run      Run
	compared *comparison
	versions map[string]string      // of the stored copies
	replaced []*services.Definition // running services whose commands will no longer judge their values
	sent     *delivery              // nil until Publish
}

// Change is what happens to one entry of a group.
type Change struct {
	Group    string    `json:"group"`
	Verb     string    `json:"change"` // add, change or remove
	Service  string    `json:"service"`
	Settings []Setting `json:"settings"`
}

// Setting is a setting of an entry that changes. An empty text means that the entry leaves it out.
type Setting struct {
	Name string `json:"name"`
	Old  string `json:"old"`
	New  string `json:"new"`
}

// Run describes the other parts of a run.
type Run struct {
	Policy    *policyedit.Plan // nil: it has no policy file
	Supplied  []string         // the prefixes that get their values first
	Unseen    bool             // the caller may read the file in force only under the new policy
	AgentRule bool             // the policy may get a rule by which the agent's host publishes the file
	Undo      *Undoing         // in place of the named file; may be nil
	Deployed  *edition.Stamp   // of the services file, in the last record of the deploy file; nil: it has no record
}

// NewPlan compares a file with the one in force.
func NewPlan(ctx context.Context, env *cli.Env, name string, run Run) (*Plan, error) {
	next := run.Policy.Next(env)
	versions, err := services.AskVersions(ctx, env.Services())
	if err != nil && (!run.Unseen || api.CodeOf(err) != api.CodeDenied) {
		return nil, cannotCompare(err, true)
	}
	c, err := compare(ctx, env, name, run.Undo, next, run.AgentRule)
	if err != nil {
		return nil, err
	}
	c.deployed = run.Deployed
	p := &Plan{run: run, compared: c, versions: versions, Differs: !c.isPublished() && len(c.groups) > 0, Refused: c.running.refused}
	p.Reloads = reloads(c.running, c.policy, &c.file)
	newPolicy := run.Policy != nil && run.Policy.Differs // it may take away what the services need
	if !p.Differs && !p.Refused && !newPolicy {
		return p, nil
	}
	if p.Differs {
		if err := c.file.CheckNested(ctx, env.Services(), c.name, c.policy); err != nil {
			return nil, err
		}
		if err := c.checkHostsV010(ctx, env); err != nil {
			return nil, err
		}
	}
	p.Rules, p.Outdated = c.rules, c.refuseOutdated()
	quiet := env.Aside(env.Stderr)
	quiet.Quiet = true // Changes says more than the notes
	c.warn(ctx, quiet, run)
	for _, group := range c.groups {
		p.Paths = append(p.Paths, services.PathOf(group))
		p.addGroup(group)
	}
	if run.Policy != nil {
		present, err := env.Policy(ctx)
		if err != nil {
			return nil, err
		}
		p.Rules = slices.Compact(slices.Sorted(slices.Values(slices.Concat(p.Rules, p.rulesForServices(present)))))
	}
	if newPolicy {
		p.Stranded = c.strandedFacts()
	}
	return p, nil
}

// DriftOf returns what a file would change in the newest published one, whether or not the hosts run that yet. A file that no longer fits
// the policy has no changes.
func DriftOf(ctx context.Context, env *cli.Env, name string) []Change {
	c, err := compare(ctx, env, name, nil, env, false)
	if err != nil {
		return nil
	}
	c.running = runningFiles{newest: c.running.newest}
	p := &Plan{compared: c}
	for _, group := range c.groups {
		p.addGroup(group)
	}
	return p.Changes
}

func (p *Plan) addGroup(group string) {
	c := p.compared
	for _, running := range c.running.of(group) {
		before, _ := running.File() // after an error the hosts run none of them
		for _, e := range editsOf(before.Of(group), c.file.Of(group)) {
			p.add(group, e)
		}
	}
	p.addRegistrations(group)
}

// rulesForServices returns the rules without which hosts would refuse the entries that the file adds or changes, or could not run
// those of a group that they join.
func (p *Plan) rulesForServices(present *cli.Policy) (rules []string) {
	c := p.compared
	excused := excusedLacks(present, &c.file)
	for _, l := range lacksOf(c.policy, &c.file) {
		tried := slices.ContainsFunc(p.Changes, func(e Change) bool { return e.Group == l.group && e.Service == l.service })
		counts := func(h services.Host) bool { return !c.running.apart[h.Key.String()] && (tried || !excused(l, h)) }
		if slices.ContainsFunc(l.hosts, counts) {
			rules = append(rules, l.RuleFor(l.group))
		}
	}
	return rules
}

func (p *Plan) add(group string, e edit) {
	c := Change{Group: group, Settings: settingsOf(e)}
	switch {
	case e.title() == "":
		return
	case e.old == nil:
		c.Verb, c.Service = "add", e.next.String()
	case e.next == nil:
		c.Verb, c.Service = "remove", e.old.String()
	default:
		c.Verb, c.Service = "change", e.next.String()
	}
	if e.changesVerdict() {
		p.replaced = append(p.replaced, e.old)
	}
	listed := slices.ContainsFunc(p.Changes, func(other Change) bool { // hosts that run different files have edits in common
		return other.Group == group && other.Service == c.Service && slices.Equal(other.Settings, c.Settings)
	})
	if !listed {
		p.Changes = append(p.Changes, c)
	}
}

// differences returns the settings that an edit changes, sets or removes. A new name is not among them.
func (e edit) differences() (all []spec.Difference) {
	if e.old != nil && e.next != nil && e.old.Kind == e.next.Kind {
		return e.next.Diff(e.old)
	}
	for _, s := range spec.Settings(cmp.Or(e.next, e.old).Entry) {
		switch text := s.Text(); {
		case text == "":
		case e.next == nil:
			all = append(all, spec.Difference{Key: s.Key, Old: text})
		default:
			all = append(all, spec.Difference{Key: s.Key, New: text})
		}
	}
	return all
}

// settingsOf describes an edit.
func settingsOf(e edit) []Setting {
	all := []Setting{}
	if e.old != nil && e.next != nil && e.old.Name != e.next.Name {
		all = append(all, Setting{"name", e.old.Name, e.next.Name})
	}
	for _, d := range e.differences() {
		all = append(all, Setting{d.Key, d.Old, d.New})
	}
	return all
}

// changesFiles reports whether an edit may change a file, or the command that loads it.
func (e edit) changesFiles() bool {
	return slices.ContainsFunc(e.differences(), func(d spec.Difference) bool { return !d.Quiet })
}

// changesVerdict reports whether an edit may end the refusal of a value. Another on_change does not help a value past the same check.
func (e edit) changesVerdict() bool {
	return e.old != nil && slices.ContainsFunc(e.differences(), func(d spec.Difference) bool {
		switch d.Key {
		case "check", "check_in_place", "probe":
			return true
		case "on_change":
			return len(e.old.AsMirror().Check) == 0
		}
		return !d.Quiet
	})
}

// reloads reports whether the trial of an edit runs the command of its service.
func (e edit) reloads() bool { return e.next != nil && e.next.HasCommands() && e.changesFiles() }

// Reloads returns Plan.Reloads for the file in force, if the policy of which next tells moves hosts between groups.
func Reloads(ctx context.Context, env *cli.Env, next policyedit.Policies) (map[string]bool, error) {
	if _, err := services.AskVersions(ctx, env.Services()); err != nil {
		return nil, err
	}
	_, running, err := askPresent(ctx, env.Aside(io.Discard))
	if err != nil {
		return nil, err
	}
	policy, err := next.Policy(ctx)
	if err != nil {
		return nil, err
	}
	file, _ := running.accepted().File() // after an error the hosts run none of them
	return reloads(running, policy, &file), nil
}

// reloads returns the hosts that would run the commands of a service if they got a file under a policy. False means that a host may:
// one of its services can read a registration that comes, changes or goes.
func reloads(running runningFiles, policy *cli.Policy, file *services.File) map[string]bool {
	names, hosts := map[string]bool{}, services.HostsOf(policy)
	registrations := changedRegistrations(running, hosts, file)
	listsOne := func(d services.Definition) bool {
		return d.HasCommands() && slices.ContainsFunc(registrations, func(path string) bool { return mayList(&d, path) })
	}
	present := map[record.PublicKey]services.Host{}
	for _, h := range running.hosts {
		present[h.Key] = h
	}
	old, next := signedRoles{}, rolesOf(file)
	for _, h := range hosts {
		edits := editsOf(old.of(running.on(h), present[h.Key]).services, next.of(h).services)
		switch {
		case running.apart[h.Key.String()]:
		case slices.ContainsFunc(edits, edit.reloads):
			names[h.Alias] = true
		case slices.ContainsFunc(next.of(h).services, listsOne):
			names[h.Alias] = false
		}
	}
	return names
}

// Replaces reports whether the file removes a running service that uses a path, or changes how it judges its value.
// The plan may be nil.
func (p *Plan) Replaces(path string) bool {
	return p != nil && slices.ContainsFunc(p.replaced, func(d *services.Definition) bool { return uses(d, path) })
}

// uses reports whether a service may read values below a prefix, on any host.
func uses(d *services.Definition, prefix string) bool {
	return slices.ContainsFunc(d.Needs(), func(n services.Need) bool {
		above, _, _ := strings.Cut(n.Path, "/"+services.Self)
		return record.Overlap(cmp.Or(above, "/"), prefix)
	})
}

// Publish publishes the file as Apply does, under the policy that is in force by then. Await follows.
func (p *Plan) Publish(ctx context.Context, env *cli.Env, write writer.Options, adminKey string, overwrite bool) error {
	o := Options{key: write.Key, wait: write.Wait, adminKey: adminKey, Overwrite: overwrite, noAgentRule: !p.run.AgentRule, planned: p.compared}
	o.undo = p.run.Undo
	sent, err := send(ctx, env, p.compared.name, o)
	if err == nil {
		p.sent = &sent
	}
	return err
}

// checkAsPlanned fails if the file or the published one has changed since a deploy compared them. Planned may be nil.
func (c *comparison) checkAsPlanned(planned *comparison) error {
	if planned == nil {
		return nil
	}
	was, is := planned.before.newest, c.before.newest
	switch {
	case !bytes.Equal(c.written.whole, planned.written.whole):
		return api.Errorf(api.CodePrecondition, "%s has changed since it was checked", c.name).WithHint("run this command again")
	case was != nil && is != nil && is.Serial > was.Serial && !c.isPublished():
		return api.Errorf(api.CodePrecondition, "somebody has published a services file meanwhile").WithHint("run this command again")
	}
	return nil
}

// Sent returns the version of the write that Publish has made or found, and the number of its paths.
func (p *Plan) Sent() (version string, paths int) { return p.sent.version, len(p.sent.paths) }

// Await returns when the hosts run the file, and have rendered its templates. Without Publish, the file is the one which NewPlan has
// found in the store. OtherNews says that the other parts of the run are no repetition of an earlier one.
func (p *Plan) Await(ctx context.Context, env *cli.Env, write writer.Options, otherNews bool) error {
	if err := p.awaitFile(ctx, env, write); err != nil {
		return err
	}
	if err := p.compared.expectedRegistrations(otherNews).await(ctx, env); err != nil {
		return err
	}
	return p.awaitTemplates(ctx, env)
}

func (p *Plan) awaitFile(ctx context.Context, env *cli.Env, write writer.Options) error {
	if p.sent != nil {
		return p.sent.awaitFile(ctx, env)
	}
	c := p.compared
	if c.before.newest == nil {
		return nil
	}
	w, err := Options{key: write.Key, wait: write.Wait}.writer(ctx, env)
	if err != nil {
		return err
	}
	w.MayBeAlone = true
	found := openedFile{Signed: *c.before.newest, groups: c.groups, versions: p.versions}
	d := found.expectedBy(w)
	d.found = true
	return d.awaitFile(ctx, env)
}
