package policy

import (
	"fmt"
	"slices"
	"strings"

	"syncagent/acl"
)

// A host that leaves a group ends its services at once, without waves, even if another group is about to take them over. So a policy
// that removes a group with services goes in force in two steps, one before the new services file and one after it. The interim policy
// is the new one, and still has that group with its hosts and rules.

// interimMark ends the lines of such a group, so that a run which was stopped between the steps can be continued.
const interimMark = "  # until its services have ended"

// interimGroups returns the groups that the text in force has kept for their services, and that the new text removes.
func (p *change) interimGroups() (groups []string) {
	marked := markedLines(p.now.Signed, interimMark)
	for _, g := range p.now.File.Groups {
		if marked(g.Line) && !p.next.HasGroup(g.Name) {
			groups = append(groups, g.Name)
		}
	}
	return groups
}

// NeedsInterim reports whether the file goes in force in two steps.
func (c *Comparison) NeedsInterim() bool { return len(c.ending) > 0 }

// Interim returns the file for the first of the two steps. The changes are those of the comparison.
func (c *Comparison) Interim(changes *Changes) File {
	f := c.file
	f.Text = c.change.interimText(changes.all, c.ending)
	f.partOf = c.change.origin
	f.Overwrite = true // Compare has checked that, and the text is no longer a signed copy
	return f
}

// interimText returns the written text with these groups of the text in force. All is the new text with lines for its invited hosts.
func (p *change) interimText(all *acl.File, endingGroups []string) []byte {
	text := acl.WithoutTests(p.written.completed) // they describe the final policy
	was, groups, named := groupsByName(p.now.All), groupsByName(all), p.next.NameSet()
	members := map[string][]string{}
	for _, id := range all.Identities {
		ending := slices.DeleteFunc(was[id.Alias], func(group string) bool { return !slices.Contains(endingGroups, group) })
		for _, group := range ending {
			members[group] = append(members[group], id.Alias)
		}
		if len(ending) > 0 && !named[id.Alias] { // an invited host
			text = appendMarked(text, p.linesOf(id, groups[id.Alias], p.next), addedMark)
		}
	}
	var lines []string
	for _, group := range endingGroups {
		slices.Sort(members[group])
		lines = append(lines, "group    "+group+" "+strings.Join(slices.Compact(members[group]), " "))
	}
	for _, r := range p.now.File.Rules {
		if slices.Contains(endingGroups, r.Subject) {
			lines = append(lines, fmt.Sprintf("%s %s", strings.TrimSpace(r.Subject+" "+r.Path), r.Op))
		}
	}
	return appendMarked(text, lines, interimMark)
}
