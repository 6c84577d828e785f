package policyedit

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
)

// A member that leaves a group removes the services of that group at once, without waves. A host that is put out keeps them.

// guardServices returns a check that refuses to remove a group whose services run on members, and then calls the next check.
func guardServices(env *cli.Env, drop bool, next func(context.Context, *change) error) func(context.Context, *change) error {
	return func(ctx context.Context, p *change) error {
		removed, unread := p.warnOfLostServices(ctx, env)
		switch {
		case unread == nil:
		case !drop && p.removesUsedGroup(ctx, env):
			p.risks = append(p.risks, unread.Error())
		default:
			env.Warn("%v", unread)
		}
		if len(removed) == 0 || drop {
			return next(ctx, p)
		}
		hint := "to rename a group, first add the new one to the policy, with the same hosts and rules. Then rename it in the services file,\n" +
			"run `syncagent services apply FILE --wait all`, and only then remove the old group"
		if slices.ContainsFunc(p.file().Invitations(), func(i acl.Invitation) bool { return slices.Contains(removed, i.Group) }) {
			hint = "to rename the group of an invitation, first add the new one to the policy, with the same rules, and give it the same services with\n" +
				"`syncagent services apply FILE --wait all`. Then move the invitation and the hosts to it, and remove the old group last"
		}
		return api.Errorf(codeWouldLose, "the services file still has services for %s, which this policy removes", strings.Join(removed, ", ")).
			WithHint("%s\nto remove a group, first take it out of the services file, and apply that", hint)
	}
}

// removesUsedGroup reports whether the text removes a group of hosts that stay members.
func (p *change) removesUsedGroup(ctx context.Context, env *cli.Env) bool {
	return slices.ContainsFunc(p.departures(ctx, env), func(d services.Departure) bool { return !p.next.HasGroup(d.Group) })
}

// lostService is a service of a group that hosts leave.
type lostService struct {
	group string
	services.Outline
}

// warnOfLostServices names the services that members would lose. It returns the groups with services and members that the text removes.
// With an error, there may be more.
func (p *change) warnOfLostServices(ctx context.Context, env *cli.Env) (removed []string, err error) {
	departures := p.departures(ctx, env)
	if len(departures) == 0 {
		return nil, nil
	}
	published, unread := services.ReadOutlines(ctx, env.Services())
	copies, err := services.AskVersions(ctx, env.Services())
	if err == nil && len(copies) > 0 {
		err = unread
	}
	if err != nil {
		e := *api.ErrorOf(err)
		e.Message = "cannot tell which services hosts would lose by leaving their groups: " + e.Message
		err = &e
	}
	losers := map[lostService][]string{}
	for _, d := range departures {
		if len(published[d.Group]) > 0 && !p.next.HasGroup(d.Group) && !slices.Contains(removed, d.Group) {
			removed = append(removed, d.Group)
		}
		for _, lost := range published.Lost(d) {
			service := lostService{d.Group, lost}
			losers[service] = append(losers[service], d.Host.Alias)
		}
	}
	byText := func(a, b lostService) int {
		return cmp.Or(strings.Compare(a.group, b.group), strings.Compare(a.String(), b.String()))
	}
	for _, service := range slices.SortedFunc(maps.Keys(losers), byText) {
		env.Warn("%s would leave %s and lose its %s", cli.Some(losers[service]), service.group, service.Outline)
		service.WarnOfExpiring(ctx, env.Services(), service.group, losers[service])
		if !slices.Contains(p.ending, service.group) {
			p.noteLostRegistration(ctx, env, service.Outline, losers[service])
		}
	}
	if slices.ContainsFunc(slices.Collect(maps.Keys(losers)), func(s lostService) bool { return !s.IsRegistration() }) {
		env.Note("the files of such a service stay, except those that have values with a TTL")
	}
	return removed, err
}

// departures returns those of the hosts that stay members. If the agent cannot say which do, all count.
func (p *change) departures(ctx context.Context, env *cli.Env) []services.Departure {
	if p.now == nil {
		return nil
	}
	all := services.Departures(p.now, p.next)
	if len(all) == 0 {
		return nil
	}
	then, err := env.AskPolicy(ctx, &apiv1.ShowRequest{Draft: p.text})
	if err != nil {
		return all
	}
	return slices.DeleteFunc(all, func(d services.Departure) bool { return !then.Member(d.Host.Key) })
}
