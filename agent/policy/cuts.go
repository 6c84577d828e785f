package policy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/services"
	"syncagent/internal/record"
	"syncagent/internal/text/printable"
)

// A service that loses its rule keeps its last files, and no later wait asks its host about values that it may not read. So nobody would
// notice that a renewed certificate does not arrive.

// cut is a right that a service loses on a host, wholly or in part.
type cut struct {
	services.Outline
	group         string
	need          services.Need
	host          services.Host
	before, after []string // the parts of the need that the host has
}

// side is a policy with its members.
type side struct {
	file  *acl.File
	hosts []services.Host
}

// cutsOf returns the rights that the next policy takes from services. A host that leaves a group is meant to lose the services of that
// group, and also its rights, unless the group itself goes.
func cutsOf(running services.Outlines, now, next side) (cuts []cut) {
	rulesNow, rulesNext := services.RulesOf(now.file), services.RulesOf(next.file)
	present := map[record.PublicKey]services.Host{}
	for _, h := range now.hosts {
		present[h.Key] = h
	}
	for _, h := range next.hosts {
		was := present[h.Key]
		left := func(group string) bool { return !slices.Contains(h.Groups, group) && next.file.HasGroup(group) }
		was.Groups = slices.DeleteFunc(slices.Clone(was.Groups), left)
		for _, group := range slices.Compact(slices.Sorted(slices.Values(h.Groups))) {
			if !slices.Contains(was.Groups, group) {
				continue
			}
			for _, service := range running[group] {
				for _, n := range service.Needs() {
					c := cut{service, group, n, h, rulesNow.Granted(was, n), rulesNext.Granted(h, n)}
					renamed := was.Alias != h.Alias && !c.isWhole() // its {self} paths move with it
					if len(c.narrowed()) > 0 && !renamed {
						cuts = append(cuts, c)
					}
				}
			}
		}
	}
	return cuts
}

func (c cut) isWhole() bool { return len(c.after) == 0 }

// narrowed returns the prefixes of which the host loses at least a part.
func (c cut) narrowed() []string {
	return slices.DeleteFunc(slices.Clone(c.before), func(prefix string) bool { return record.AnyCovers(c.after, prefix) })
}

// guardCuts refuses a text that takes a rule from a running service. Next has the services that the same run publishes, or is nil.
func (p *change) guardCuts(ctx context.Context, next services.Outlines, onLoss OnLoss) error {
	lines := describeCuts(p.cuts(ctx, next))
	if len(lines) == 0 {
		return nil
	}
	message := printable.Listed("the services file needs rules that "+p.textName()+" lacks", lines)
	if onLoss == Drop {
		p.warn("%s", message)
		return nil
	}
	return refusal(ErrCutsServices, codeWouldLose, message, "keep these rules, or first take the services out of the services file\n"+
		"--drop accepts that they get no more changes")
}

// describeCuts returns the missing rules, each with its service and hosts.
func describeCuts(cuts []cut) (lines []string) {
	hosts := map[string][]string{}
	for _, c := range cuts {
		line := fmt.Sprintf("%s  # for %s", c.need.RuleFor(c.group), c.Outline)
		hosts[line] = append(hosts[line], c.host.Alias)
	}
	for _, line := range slices.Sorted(maps.Keys(hosts)) {
		lines = append(lines, line+" on "+printable.Some(hosts[line]))
	}
	return lines
}

// cuts returns those by which a host would miss values that it uses. It warns if it cannot tell.
func (p *change) cuts(ctx context.Context, next services.Outlines) []cut {
	takes := func(change string) bool {
		return strings.HasPrefix(change, "- ") && !strings.HasPrefix(change, "- keep ")
	}
	if p.now == nil || !slices.ContainsFunc(acl.Changes(p.now.File, p.next), takes) {
		return nil
	}
	cuts, err := p.askCuts(ctx, next)
	if err != nil {
		p.warn("cannot tell whether this takes a rule from a running service: %s", api.ErrorOf(err).Message)
	}
	return cuts
}

// askCuts is cuts. With an error, there may be more.
func (p *change) askCuts(ctx context.Context, next services.Outlines) ([]cut, error) {
	published, unread := p.askPublished(ctx)
	if len(published) == 0 {
		return nil, unread
	}
	then, err := p.askDraft(ctx, p.text)
	if err != nil {
		return nil, err
	}
	then.All, err = p.withInvited(ctx)
	if err != nil {
		return nil, err
	}
	staying := published
	if next != nil {
		staying = published.ContinuedBy(next)
	}
	cuts := cutsOf(staying, side{p.now.File, services.HostsOf(p.now)}, side{p.next, services.HostsOf(then)})
	if len(cuts) == 0 {
		return nil, unread
	}
	apart := services.NotFollowing(ctx, p.services())
	cuts = slices.DeleteFunc(cuts, func(c cut) bool { return apart[c.host.Key.String()] })
	// A host says only whether any of its templates uses a value, which may be one that is about to go.
	certain := func(c cut) bool {
		return c.isWhole() || c.UsesAll() || !published.EndsLike(c.Outline, c.host.Groups, staying)
	}
	cuts, err = p.withoutUnused(ctx, slices.DeleteFunc(cuts, func(c cut) bool { return !certain(c) }))
	if err != nil {
		return cuts, err
	}
	return cuts, unread
}

// maxAsked is the most values about which hosts are asked whether their services use them.
const maxAsked = 5000

// withoutUnused drops the cuts that leave a service all values that it uses. With an error, it returns those that leave it none.
func (p *change) withoutUnused(ctx context.Context, cuts []cut) ([]cut, error) {
	whole := slices.DeleteFunc(slices.Clone(cuts), func(c cut) bool { return !c.isWhole() })
	lost := map[string][]string{} // by key
	key := func(c cut) string { return fmt.Sprintf("%q %q", c.narrowed(), c.after) }
	asked := map[string]bool{}
	for _, c := range cuts {
		paths, listed := lost[key(c)]
		if !listed && !c.isWhole() {
			var err error
			paths, err = services.ValuesOutside(ctx, p.services(), c.narrowed(), c.after, maxAsked)
			if err != nil {
				return whole, err
			}
			lost[key(c)] = paths
		}
		for _, path := range paths {
			if !c.UsesAll() && len(asked) < maxAsked {
				asked[path] = true
			}
		}
	}
	uses, err := services.AskUses(ctx, p.services(), slices.Sorted(maps.Keys(asked)))
	if err != nil {
		return whole, err
	}
	return slices.DeleteFunc(cuts, func(c cut) bool {
		used := func(path string) bool { return c.UsesAll() || uses.Has(c.host.Key, c.Outline, path) }
		return !c.isWhole() && !slices.ContainsFunc(lost[key(c)], used)
	}), nil
}
