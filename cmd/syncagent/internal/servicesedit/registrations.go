package servicesedit

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/batch"
	"syncagent/agent/services"
	"syncagent/agent/services/unit"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
	"syncagent/sync/spec"
)

// registrationChanges returns what a file changes in the registrations that the hosts of a group run.
func registrationChanges(running runningFiles, file *services.File, group string) (all []services.RegistrationChange) {
	for _, s := range running.of(group) {
		before, _ := s.File() // after an error the hosts run none of them
		for _, c := range services.CompareRegistrations(before.RegistrationsOf(group), file.RegistrationsOf(group)) {
			listed := func(other services.RegistrationChange) bool {
				return other.Service == c.Service && slices.Equal(other.Diff, c.Diff)
			}
			if !slices.ContainsFunc(all, listed) { // hosts that run different files have changes in common
				all = append(all, c)
			}
		}
	}
	return all
}

// compareRoles returns the changes of services and registrations that lead from one role to another.
func compareRoles(comparer services.Comparer, before, after *role) []services.Change {
	all := comparer.Compare(before.services, after.services)
	for _, c := range services.CompareRegistrations(before.registrations, after.registrations) {
		all = append(all, c.Change)
	}
	return all
}

// roleOf returns the entries of a group as they are written.
func roleOf(file *services.File, group string) *role {
	return &role{file.Of(group), file.RegistrationsOf(group)}
}

// checkPlaceholders refuses an unknown placeholder in a registration or in the prefix of a mirror, unless the published file has it already.
func (c *comparison) checkPlaceholders(ctx context.Context, env *cli.Env) error {
	published, _ := c.before.newest.File() // it has no entries after an error
	if err := spec.CheckPlaceholders(c.file.RegistrationsOf(c.file.Groups()...), published.RegistrationsOf(published.Groups()...)); err != nil {
		return api.Errorf(api.CodeBadConfig, "%s: %w", c.name, err)
	}
	inForce := mirroredPrefixes(&published)
	for _, prefix := range mirroredPrefixes(&c.file) {
		if slices.Contains(inForce, prefix) {
			continue
		}
		if err := batch.CheckPlaceholders(ctx, env.Agent(), prefix); err != nil {
			return err
		}
	}
	return nil
}

// mirroredPrefixes returns the prefixes of all mirrors of a file.
func mirroredPrefixes(file *services.File) (prefixes []string) {
	for _, group := range file.Groups() {
		for _, d := range file.Of(group) {
			if m, isMirror := d.Entry.(*spec.Mirror); isMirror {
				prefixes = append(prefixes, m.Prefix)
			}
		}
	}
	return prefixes
}

// showRegistrations is showPlan for registrations.
func (c *comparison) showRegistrations(env *cli.Env) (changes bool) {
	for _, group := range c.groups {
		for _, change := range registrationChanges(c.running, &c.file, group) {
			changes = true
			switch {
			case change.Verb == "change":
				env.Note("%s: change %s (%s)", group, change.Service, strings.Join(change.Settings, ", "))
			case change.Verb == "remove" && c.continues(group, change.Path):
				env.Note("%s: remove %s: another entry keeps its path on all its hosts", group, change.Service)
			case change.Verb == "remove":
				env.Warn("%s: remove %s, so its hosts delete their values", group, change.Service)
			default:
				env.Note("%s: add %s", group, change.Service)
			}
		}
	}
	return changes
}

// continues reports whether the file gives every host of a group a registration with this path, so that no value is deleted.
func (c *comparison) continues(group, pattern string) bool {
	hosts := c.hostsOf(group)
	return len(hosts) > 0 && !slices.ContainsFunc(hosts, func(h services.Host) bool {
		return !slices.ContainsFunc(c.file.RegistrationsOf(h.Groups...), func(r spec.Registration) bool { return r.Path == pattern })
	})
}

// strandedFacts returns the rules that hosts need to delete the facts whose entries the file removes or moves, and that its policy lacks.
func (c *comparison) strandedFacts() (rules []string) {
	before, _ := c.running.accepted().File() // after an error the hosts run none of them
	for _, l := range lacksOf(c.policy, &before) {
		if l.fact != "" && !c.continues(l.group, l.fact) {
			rules = append(rules, l.RuleFor(l.group))
		}
	}
	return rules
}

// addRegistrations is add for all registrations of a group.
func (p *Plan) addRegistrations(group string) {
	for _, change := range registrationChanges(p.compared.running, &p.compared.file, group) {
		c := Change{Group: group, Verb: change.Verb, Service: change.Service}
		for _, d := range change.Diff {
			c.Settings = append(c.Settings, Setting{d.Key, d.Old, d.New})
		}
		p.Changes = append(p.Changes, c)
	}
}

// changedRegistrations returns the prefixes below which registrations come, change or go if some hosts get a file.
func changedRegistrations(running runningFiles, hosts []services.Host, file *services.File) []string {
	type entry struct {
		host                record.PublicKey
		path, text, network string
	}
	before, after := map[entry]bool{}, map[entry]bool{}
	note := func(entries map[entry]bool, h services.Host, of *role) {
		for _, r := range of.registrations {
			entries[entry{h.Key, r.Path, r.Text, r.Network}] = true
		}
	}
	old, next := signedRoles{}, rolesOf(file)
	for _, h := range running.hosts {
		note(before, h, old.of(running.on(h), h))
	}
	for _, h := range hosts {
		note(after, h, next.of(h))
	}
	prefixes := map[string]bool{}
	for _, entries := range []map[entry]bool{before, after} {
		for e := range entries {
			if before[e] != after[e] {
				fixed, _, _ := strings.Cut(e.path, "{")
				prefixes[path.Dir(fixed+"x")] = true
			}
		}
	}
	return slices.Collect(maps.Keys(prefixes))
}

// mayList reports whether the files of a service can depend on the values below a prefix. A template without a prefix can list any.
func mayList(d *services.Definition, prefix string) bool {
	return !d.Publishes() && (uses(d, prefix) || (d.Kind == unit.Render && d.Prefix() == "/"))
}
