package servicesedit

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/services"
	"syncagent/agent/services/unit"
	"syncagent/cmd/syncagent/internal/cli"
)

// edit is what happens to the definitions of one group. Old is nil for an addition, next for a removal.
type edit struct{ old, next *services.Definition }

// editsOf pairs definitions by their destination, so that a rename is one edit, and else by their name. It includes the unchanged ones.
func editsOf(before, after []services.Definition) (edits []edit) {
	paired := map[*services.Definition]*services.Definition{}
	for i := range before {
		if heir := before[i].Heir(after); heir != nil {
			paired[heir] = &before[i]
		}
	}
	for i := range before {
		old := &before[i]
		n := slices.IndexFunc(after, func(d services.Definition) bool { return d.Unit() == old.Unit() })
		switch {
		case old.Heir(after) != nil:
		case n >= 0 && paired[&after[n]] == nil:
			paired[&after[n]] = old
		default:
			edits = append(edits, edit{old: old})
		}
	}
	for i := range after {
		edits = append(edits, edit{paired[&after[i]], &after[i]})
	}
	return edits
}

// title says what the edit does; empty: nothing.
func (e edit) title() string {
	switch {
	case e.old == nil:
		return "add " + e.next.String()
	case e.next == nil:
		return "remove " + e.old.String()
	}
	settings := strings.Join(e.next.Differences(e.old), ", ")
	switch renamed := e.old.Name != e.next.Name; {
	case renamed && settings != "":
		return fmt.Sprintf("rename %s to %s, and change it (%s)", e.old, e.next.Name, settings)
	case renamed:
		return fmt.Sprintf("rename %s to %s", e.old, e.next.Name)
	case settings != "":
		return fmt.Sprintf("change %s (%s)", e.next, settings)
	}
	return ""
}

// showPlan prints on standard error what a file changes for each group, and warns of services that would get no values.
// It reports whether anything changes.
func showPlan(ctx context.Context, env *cli.Env, c *comparison, supplied []string) (changes bool) {
	file := &c.file
	next := rolesOf(file)
	for _, group := range c.groups {
		p := planner{env: env, group: group, supplied: supplied, next: map[string][]services.Definition{}, said: map[string]bool{}}
		for _, h := range c.hostsOf(group) {
			p.hosts = append(p.hosts, h.Alias)
			p.next[h.Alias] = next.of(h).services
		}
		for _, s := range c.running.of(group) {
			before, _ := s.File() // after an error the hosts run none of them
			for _, e := range editsOf(before.Of(group), file.Of(group)) {
				p.show(ctx, e)
				changes = changes || e.title() != ""
			}
		}
	}
	return changes
}

// hostsOf returns the hosts of a group, as the policy of the file has them. If that policy removes or renames the group, they are those
// that are in it now.
func (c *comparison) hostsOf(group string) []services.Host {
	removed := !c.policy.File.HasGroup(group)
	return slices.DeleteFunc(services.HostsOf(c.policy), func(h services.Host) bool {
		if removed {
			return !slices.ContainsFunc(c.running.hosts, func(now services.Host) bool { return now.Key == h.Key && slices.Contains(now.Groups, group) })
		}
		return !slices.Contains(h.Groups, group)
	})
}

// planner prints the plan of one group.
type planner struct {
	env   *cli.Env
	group string
	hosts []string                         // their names
	next  map[string][]services.Definition // of each of them, from all its groups
	said  map[string]bool                  // hosts that run different files have edits in common

	supplied []string // prefixes that get their values before the file is published
}

func (p *planner) say(how func(string, ...any), format string, args ...any) {
	line := p.group + ": " + fmt.Sprintf(format, args...)
	if !p.said[line] {
		p.said[line] = true
		how("%s", line)
	}
}

func (p *planner) show(ctx context.Context, e edit) {
	title := e.title()
	if e.next != nil {
		has := services.Survey(ctx, p.env.Services(), e.next, p.hosts)
		if title != "" {
			p.say(p.env.Note, "%s: %s to %s, %s", title, e.next.From, e.next.To, countOf(has))
		}
		p.warnOfNothing(e.next, has, e.old == nil)
	}
	if e.old != nil && (e.next == nil || e.old.Heir([]services.Definition{*e.next}) == nil) {
		p.showEnd(ctx, e)
	}
}

// showEnd says what becomes of the files of a service that is removed, or that gets another prefix or destination.
func (p *planner) showEnd(ctx context.Context, e edit) {
	losers := p.losersOf(e.old)
	if len(losers) == 0 && len(p.hosts) > 0 {
		p.say(p.env.Note, "%s: another group keeps %s on all its hosts", e.title(), e.old.To)
		return
	}
	had := services.Survey(ctx, p.env.Services(), e.old, losers)
	if e.next == nil {
		p.say(p.env.Note, "%s: %s to %s, %s", e.title(), e.old.From, e.old.To, countOf(had))
	}
	if e.next == nil || e.next.To != e.old.To {
		p.warnOfEnd(e, losers)
	}
	switch {
	case e.old.YieldsFilesTo(e.next):
		p.say(p.env.Warn, "%s: its files at %s are removed, unless %s has them too or somebody has edited them", e.old, e.old.To, e.next.From)
		return
	case had.Unknown != "", e.old.Publishes():
		p.say(p.env.Note, "%s: its files at %s stay, except those that it wrote of values with a TTL", e.old, e.old.To)
		return
	case len(had.Lasting) > 0:
		p.say(p.env.Warn, "%s: these files stay, and get no more changes from this definition: %s", e.old, cli.Some(had.Lasting))
	}
	if len(had.Shrinking) > 0 {
		p.say(p.env.Warn, "%s: these files stay, and are rendered once more without their values with a TTL: %s", e.old, cli.Some(had.Shrinking))
	}
	if len(had.Expiring) > 0 {
		p.say(p.env.Warn, "%s: these files have values with a TTL, and are removed: %s", e.old, cli.Some(had.Expiring))
	}
}

// losersOf returns the hosts on which no group continues a service.
func (p *planner) losersOf(old *services.Definition) []string {
	return slices.DeleteFunc(slices.Clone(p.hosts), func(name string) bool {
		own, err := old.On(name)
		return err == nil && own.Heir(p.next[name]) != nil
	})
}

// warnOfEnd warns that hosts lose the service for a directory or file. That happens by mistake when a file lacks earlier entries.
func (p *planner) warnOfEnd(e edit, losers []string) {
	how, what := "is removed", "updated"
	if e.next != nil {
		how = "moves to " + e.next.To
	}
	if e.old.Publishes() {
		what = "published"
	}
	p.say(p.env.Warn, "%s %s, so %s will no longer be %s on %s", e.old, how, e.old.To, what, cmp.Or(cli.Some(losers), "its hosts"))
}

func (p *planner) warnOfNothing(d *services.Definition, has services.Content, isNew bool) {
	if slices.ContainsFunc(p.supplied, func(prefix string) bool { return uses(d, prefix) }) {
		return
	}
	if has.Problem != "" {
		p.say(p.env.Warn, "%s cannot be rendered: %s", d, has.Problem)
	}
	if len(has.Empty) > 0 {
		p.say(p.env.Warn, "%s has no values: nothing for it lies at or below %s", d, cli.Some(has.Empty))
	}
	if isNew && (has.Missing || (d.Kind == unit.Mirror && len(has.Empty) > 0)) {
		p.say(p.env.Note, "%s will wait for its values", d)
	}
}

func countOf(c services.Content) string {
	if c.Unknown != "" {
		return "an unknown number of values: " + c.Unknown
	}
	return api.Counted(c.Values, "value")
}
