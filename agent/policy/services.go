package policy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/services"
	"syncagent/internal/text/printable"
)

// A member that leaves a group removes the services of that group at once, without waves. A host that is put out keeps them.

// lostService is a service of a group that hosts leave.
type lostService struct {
	services.Outline
	group string
	hosts []string
}

// endedServices is what members lose by leaving their groups.
type endedServices struct {
	lost         []lostService // by group and name
	removed      []string      // groups with services and members that the text removes
	removesGroup bool          // the text removes a group with members, whether or not it has services
	unread       error         // there may be more
}

// guardServices refuses to remove a group whose services run on members, and warns of all other services that members lose.
func (p *change) guardServices(ctx context.Context, ended endedServices, onLoss OnLoss) error {
	p.warnOfLostServices(ctx, ended.lost)
	switch {
	case ended.unread == nil:
	case onLoss != Drop && ended.removesGroup:
		p.risk(ended.unread.Error())
	default:
		p.warn("%v", ended.unread)
	}
	if len(ended.removed) == 0 || onLoss == Drop {
		return nil
	}
	hint := "to rename a group, first add the new one to the policy, with the same hosts and rules. Then rename it in the services file,\n" +
		"run `syncagent services apply FILE --wait all`, and only then remove the old group"
	if slices.ContainsFunc(p.file().Invitations(), func(i acl.Invitation) bool { return slices.Contains(ended.removed, i.Group) }) {
		hint = "to rename the group of an invitation, first add the new one to the policy, with the same rules, and give it the same services with\n" +
			"`syncagent services apply FILE --wait all`. Then move the invitation and the hosts to it, and remove the old group last"
	}
	message := fmt.Sprintf("the services file still has services for %s, which this policy removes", strings.Join(ended.removed, ", "))
	return refusal(ErrEndsServices, codeWouldLose, message, hint+"\nto remove a group, first take it out of the services file, and apply that")
}

func (p *change) warnOfLostServices(ctx context.Context, lost []lostService) {
	for _, s := range lost {
		p.warn("%s would leave %s and lose its %s", printable.Some(s.hosts), s.group, s.Outline)
		s.WarnOfExpiring(ctx, p.services(), s.group, s.hosts)
	}
	if slices.ContainsFunc(lost, func(s lostService) bool { return !s.IsRegistration() }) {
		p.note("the files of such a service stay, except those that have values with a TTL")
	}
}

// endedServices compares the groups that members leave with the published services. It adds no finding.
func (p *change) endedServices(ctx context.Context) (ended endedServices) {
	departures := p.departures(ctx)
	if len(departures) == 0 {
		return ended
	}
	published, err := p.askPublished(ctx)
	if err != nil {
		e := *api.ErrorOf(err)
		e.Message = "cannot tell which services hosts would lose by leaving their groups: " + e.Message
		ended.unread = &e
	}
	for _, d := range departures {
		removed := !p.next.HasGroup(d.Group)
		ended.removesGroup = ended.removesGroup || removed
		if removed && len(published[d.Group]) > 0 && !slices.Contains(ended.removed, d.Group) {
			ended.removed = append(ended.removed, d.Group)
		}
		for _, outline := range published.Lost(d) {
			i := slices.IndexFunc(ended.lost, func(s lostService) bool { return s.group == d.Group && s.Outline == outline })
			if i < 0 {
				i = len(ended.lost)
				ended.lost = append(ended.lost, lostService{Outline: outline, group: d.Group})
			}
			ended.lost[i].hosts = append(ended.lost[i].hosts, d.Host.Alias)
		}
	}
	slices.SortFunc(ended.lost, func(a, b lostService) int {
		return cmp.Or(strings.Compare(a.group, b.group), strings.Compare(a.String(), b.String()))
	})
	return ended
}

// askPublished returns the services of each group. With an error, there may be more.
func (p *change) askPublished(ctx context.Context) (services.Outlines, error) {
	published, unread := services.ReadOutlines(ctx, p.services())
	copies, err := services.AskVersions(ctx, p.services())
	if err == nil && len(copies) > 0 {
		err = unread
	}
	return published, err
}

// departures returns those of the hosts that stay members. If the agent cannot say which do, all count.
func (p *change) departures(ctx context.Context) []services.Departure {
	if p.now == nil {
		return nil
	}
	all := services.Departures(p.now, p.next)
	if len(all) == 0 {
		return nil
	}
	then, err := p.askDraft(ctx, p.text)
	if err != nil {
		return all
	}
	return slices.DeleteFunc(all, func(d services.Departure) bool { return !then.Member(d.Host.Key) })
}

func (p *change) services() *services.Env { return p.agent.Services(servicesLog{p.Report}) }

// servicesLog turns the messages of package services into findings.
type servicesLog struct{ report *Report }

func (l servicesLog) Note(format string, args ...any) { l.report.note(format, args...) }
func (l servicesLog) Warn(format string, args ...any) { l.report.warn(format, args...) }
