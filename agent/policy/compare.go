package policy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/inforce"
	"syncagent/internal/edition"
)

// Comparison is what a file would change. Making one needs neither the admin key nor the right to read any value.
type Comparison struct {
	*Plan          // its Refusal and Question are of the guards that need no values
	Outdated error // the file would undo changes that it has not seen

	// Drift says that the policy differs from the file only because it was changed in another way: nobody has edited the file since it was
	// last saved or applied, so it asks for nothing. The plan is then that of overwriting, and has no text if the file no longer fits.
	Drift bool
	Stamp edition.Stamp // of a file that asks for nothing, or zero

	file   File
	ending []string // groups that the file removes, and whose services must end first
}

// Compare compares a file with the policy in force. If the file has Services, it may remove groups that have services now. Like a plan,
// the comparison is returned even with an error.
func (b *Base) Compare(ctx context.Context, f File) (*Comparison, error) {
	edit := &comparedFile{File: f}
	plan, failure := b.plan(ctx, edit, byTexts)
	c := &Comparison{Plan: plan, Outdated: plan.change.written.outdated, file: f, ending: edit.ending}
	if plan.Repeats {
		c.Stamp = b.stampOf(f.Text, b.now.Serial)
	}
	misfit := isMisfit(failure)
	if f.Overwrite || (plan.Text == nil && !misfit) {
		return c, failure
	}
	serial, unchanged, err := b.isUnchanged(ctx, f)
	if !unchanged {
		return c, cmp.Or(failure, err)
	}
	switch {
	case serial < b.now.Serial || c.Outdated != nil || misfit:
		c.Drift = true
	case len(b.forks) == 0 && len(acl.Changes(b.now.File, plan.change.next)) == 0: // only the comments of carried lines differ
		c.Text, c.Repeats = nil, true
	default:
		return c, nil
	}
	c.Stamp = b.stampOf(f.Text, serial)
	c.Outdated, c.ending = nil, nil
	return c, nil
}

// comparedFile is a File with the guards that need no values.
type comparedFile struct {
	File
	ending []string // set by guard
}

func (f *comparedFile) guard(ctx context.Context, p *change) error {
	ended := p.endedServices(ctx)
	if f.Services != nil && p.now != nil { // the plan of the services fails if they cannot be read
		f.ending = slices.Compact(slices.Sorted(slices.Values(slices.Concat(ended.removed, p.interimGroups()))))
	}
	if len(f.ending) == 0 {
		if err := p.guardServices(ctx, ended, f.OnLoss); err != nil {
			return err
		}
	}
	if err := p.guardCuts(ctx, f.Services, f.OnLoss); err != nil {
		return err
	}
	return p.guardTexts(f.OnLoss.options())
}

// Remainder returns the edit for a dry run of the guards that Compare has left out. That needs the right to read all values.
func (c *Comparison) Remainder() Edit { return remainder{c.file, c.ending} }

type remainder struct {
	File
	ending []string // their hosts delete their own registrations, when the services end
}

func (f remainder) guard(ctx context.Context, p *change) error {
	lost := slices.DeleteFunc(p.endedServices(ctx).lost, func(s lostService) bool { return slices.Contains(f.ending, s.group) })
	p.noteLostRegistrations(ctx, lost)
	return p.guardLoss(ctx, f.OnLoss.options())
}

// Changes are the lines and rights that come and go with the text of a plan.
type Changes struct {
	Lines  []string // as from acl.Changes
	Rights []acl.RightChange

	Removed []string // the names of the hosts that are members no longer

	change *change
	all    *acl.File // the new text, with lines for its invited hosts
}

// Changes compares the text of a plan, which must have one, with the text in force. The agent's own preview would need the right to read
// everything.
func (plan *Plan) Changes(ctx context.Context) (_ *Changes, err error) {
	p := plan.change
	c := &Changes{Lines: acl.Changes(cmp.Or(p.file(), &acl.File{}), p.next), change: p, all: p.next}
	var before *acl.Policy
	if p.now != nil {
		before = acl.CompileFile(p.network, p.now.All)
		c.all, err = p.withInvited(ctx)
		if err != nil {
			return nil, err
		}
		then, err := p.askDraft(ctx, p.text)
		if err != nil {
			return nil, err
		}
		for _, m := range p.now.Members() {
			if !then.Member(m.Key) {
				c.Removed = append(c.Removed, m.Alias)
			}
		}
	}
	c.Rights, err = acl.Diff(ctx, before, acl.CompileFile(p.network, c.all))
	return c, err
}

// ShowPolicy answers as the agent will once the text is in force.
func (c *Changes) ShowPolicy(ctx context.Context, r *apiv1.ShowRequest) (*apiv1.ShowResponse, error) {
	r.Draft = c.change.text
	return c.change.agent.ShowPolicy(ctx, r)
}

// Policy returns the policy as it will be once the text is in force, with the rights at these paths.
func (c *Changes) Policy(ctx context.Context, paths ...string) (*inforce.Policy, error) {
	p := c.change
	then, err := inforce.Ask(ctx, c.ShowPolicy, &apiv1.ShowRequest{Paths: paths})
	if err != nil {
		return nil, err
	}
	then.Signed = &acl.Signed{Text: p.text, File: p.next, Serial: p.serial, Network: p.network}
	then.All = c.all
	return then, nil
}

// withInvited returns the new text with lines for the hosts that the agent would admit by its invitations.
func (p *change) withInvited(ctx context.Context) (*acl.File, error) {
	if len(p.next.Invitations()) == 0 {
		return p.next, nil
	}
	then, err := p.askDraft(ctx, p.text)
	if err != nil {
		return nil, err
	}
	hosts, err := p.askKnownHosts(ctx)
	if err != nil {
		return nil, err
	}
	cameBy := map[string][]string{} // it lacks the hosts that the text in force names
	for _, h := range hosts {
		cameBy[h.GetPeerId()] = h.GetInvitations()
	}
	names, groups := map[string]bool{}, groupsByName(p.now.All)
	for _, id := range p.next.Identities {
		names[id.Alias], names[id.Key.String()] = true, true
	}
	invitations := p.now.File.Invitations()
	var lines strings.Builder
	for _, id := range p.now.All.Identities {
		if !then.Live(id.Key) || names[id.Alias] || names[id.Key.String()] {
			continue
		}
		fmt.Fprintln(&lines, id)
		by := cameBy[id.Key.String()]
		for _, i := range invitations {
			next, stays := p.next.Invitation(i.Key)
			if stays && slices.Contains(groups[id.Alias], i.Group) && (len(by) == 0 || slices.Contains(by, i.Name)) {
				fmt.Fprintln(&lines, "group", next.Group, id.Alias)
			}
		}
	}
	return acl.ParseWithGuests(p.text, "\n"+lines.String())
}
