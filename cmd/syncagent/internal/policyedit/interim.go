package policyedit

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/cmd/syncagent/internal/cli"
)

// A host that leaves a group ends its services at once, without waves, even if another group is about to take them over. So a policy
// that removes a group with services goes in force in two steps, one before the new services file and one after it. The interim policy
// is the new one, and still has that group with its hosts and rules.

// interimMark ends the lines of such a group, so that a run which was stopped between the steps can be continued.
const interimMark = "  # until its services have ended"

// interimGroups returns the groups that the text in force has kept for their services, and that the new text removes.
func (p *change) interimGroups() (groups []string) {
	marked := markedLines(p.now, interimMark)
	for _, g := range p.now.File.Groups {
		if marked(g.Line) && !p.next.HasGroup(g.Name) {
			groups = append(groups, g.Name)
		}
	}
	return groups
}

// Unfinished reports whether Begin leaves something for Finish. The plan may be nil.
func (plan *Plan) Unfinished() bool { return plan != nil && len(plan.ending) > 0 }

// Begin puts the file in force, or the interim policy.
func (plan *Plan) Begin(ctx context.Context, env *cli.Env) error {
	file, o := plan.file, plan.options
	if plan.Unfinished() {
		file.text = plan.interimText()
		o.Overwrite = true // NewPlan has checked that, and the text is no longer a signed copy
	}
	return plan.apply(ctx, env, file, o, plan.change.base())
}

func (plan *Plan) interimText() []byte {
	p := plan.change
	text := acl.WithoutTests(p.completed) // they describe the final policy
	was, groups, named := groupsByName(p.now.All), groupsByName(plan.all), p.next.NameSet()
	members := map[string][]string{}
	for _, id := range plan.all.Identities {
		ending := slices.DeleteFunc(was[id.Alias], func(group string) bool { return !slices.Contains(plan.ending, group) })
		for _, group := range ending {
			members[group] = append(members[group], id.Alias)
		}
		if len(ending) > 0 && !named[id.Alias] { // an invited host
			text = appendMarked(text, p.linesOf(id, groups[id.Alias], p.next), addedMark)
		}
	}
	var lines []string
	for _, group := range plan.ending {
		slices.Sort(members[group])
		lines = append(lines, "group    "+group+" "+strings.Join(slices.Compact(members[group]), " "))
	}
	for _, r := range p.now.File.Rules {
		if slices.Contains(plan.ending, r.Subject) {
			lines = append(lines, fmt.Sprintf("%s %s", strings.TrimSpace(r.Subject+" "+r.Path), r.Op))
		}
	}
	return appendMarked(text, lines, interimMark)
}

// Finish removes the groups that Begin has kept. Their services must have ended.
func (plan *Plan) Finish(ctx context.Context, env *cli.Env) error {
	base := plan.change.base()
	if plan.signed != nil {
		base, _ = acl.ParseSigned(plan.signed) // the agent has parsed it
	}
	o := plan.options
	o.Overwrite = true // the file has not seen the interim policy
	return plan.apply(ctx, env, plan.file, o, base)
}
