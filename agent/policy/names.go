package policy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"syncagent/acl"
	"syncagent/agent/inforce"
	"syncagent/internal/record"
	"syncagent/internal/text/printable"
)

// A written text may call an invited host by its short name, such as web3. Agents know only full names, so the signed text gets those.
//
// A host chooses its own short name. So a name keeps the meaning that it has in the policy in force, even if that is a retired key or
// nobody at all. Otherwise anybody with an invitation could take over the rights of a name by joining under it.

// resolveNames returns a written text with full names in place of short ones. It refuses a new name that fits no host, or several.
// Only invited hosts have short names. Unless it is strict, a file without them may have rules for a name that an admin admits later.
func (p *change) resolveNames(ctx context.Context, f File, file *acl.File) ([]byte, error) {
	if p.now == nil || (!f.Strict && len(file.Invitations())+len(p.now.All.PlainNames()) == 0) {
		return f.Text, nil
	}
	inForce := p.now.File.Mentions()
	hosts := namesakesOf(p.now, file)
	log := sync.OnceValue(func() []LoggedText {
		texts, _ := p.agent.Log(ctx) // without it, only the text in force tells
		return texts
	})
	full := map[string]string{}
	p.written.shortened = map[string]bool{}
	var faults []error
	for _, short := range file.Undefined() {
		if inForce[short] || hasIdentity(p.now.All, short) {
			continue
		}
		found, bound := hosts.find(short)
		switch {
		case len(found) == 0 && p.revokedNamesake(short, log()):
			faults = append(faults, fmt.Errorf("%s is revoked: remove its name, or start from a fresh copy from `syncagent acl show`", short))
		case len(found) == 0:
			faults = append(faults, fmt.Errorf("no host is named %s: `syncagent hosts` lists them, and any other key needs an identity line", short))
		case len(found) > 1:
			faults = append(faults, fmt.Errorf("several hosts are named %s: write one of %s", short, printable.Some(found)))
		case !bound && p.revokedNamesake(short, log()):
			faults = append(faults, fmt.Errorf("%s was the name of a revoked host: if the new one is to have its rights, write %s", short, found[0]))
		default:
			full[short] = found[0]
			p.written.shortened[found[0]] = true
		}
	}
	return acl.Rename(f.Text, full), Invalid(f.Name, errors.Join(faults...))
}

// namesakes has the full names of hosts by their short names. A short name means the hosts of the first map that has it.
type namesakes struct {
	added   map[string][]string // the policy in force has lines with addedMark for them
	written map[string][]string // the file has their identity lines
	named   map[string][]string // the policy in force mentions them in another way
	invited map[string][]string // they are known only by their invitations
}

func namesakesOf(now *inforce.Policy, file *acl.File) namesakes {
	n := namesakes{map[string][]string{}, map[string][]string{}, map[string][]string{}, map[string][]string{}}
	plain := file.PlainNames()
	for _, id := range file.Identities {
		n.written[plain[id.Key]] = append(n.written[plain[id.Key]], id.Alias)
	}
	plain = now.All.PlainNames()
	mentioned, added := now.File.Mentions(), addedGroups(now)
	for _, id := range now.All.Identities {
		short := plain[id.Key]
		_, marked := added[id.Alias]
		switch {
		case marked:
			n.added[short] = append(n.added[short], id.Alias)
		case mentioned[id.Alias]:
			n.named[short] = append(n.named[short], id.Alias)
		case now.Live(id.Key):
			n.invited[short] = append(n.invited[short], id.Alias)
		}
	}
	return n
}

// find returns the full names that a short one may mean, and whether an admin has named these hosts before.
func (n namesakes) find(short string) (full []string, bound bool) {
	short = short[:min(len(short), record.MaxHeartbeatName)] // as a full name has it
	for _, known := range []map[string][]string{n.added, n.written, n.named} {
		if len(known[short]) > 0 {
			return known[short], true
		}
	}
	return n.invited[short], false
}

// revokedNamesake reports whether the policy has named a host with this short name, and has revoked it since.
func (p *change) revokedNamesake(short string, log []LoggedText) bool {
	if _, found := acl.FindRevoked(p.now.Text, short); found {
		return true
	}
	return slices.ContainsFunc(log, func(t LoggedText) bool { // a file from git may have dropped the comment
		return slices.ContainsFunc(t.File.Identities, func(id acl.Identity) bool { return id.MayBeCalled(short) && Revokes(p.now.All, id.Key) })
	})
}

// addedMark ends the lines that are added for an invited host which a file names. The next version of the file lacks them too, and gets
// the same lines again.
const addedMark = "  # added for an invited host"

// addedGroups returns, for each host whose identity line has addedMark, the groups that were added with it.
func addedGroups(now *inforce.Policy) map[string][]string {
	marked := markedLines(now.Signed, addedMark)
	groups := map[string][]string{}
	for _, id := range now.File.Identities {
		if marked(id.Line) {
			groups[id.Alias] = nil
		}
	}
	for _, g := range now.File.Groups {
		if len(g.Members) == 0 || !marked(g.Line) {
			continue
		}
		host := g.Members[0] // `acl admit` may have appended others
		if _, added := groups[host]; added {
			groups[host] = append(groups[host], g.Name)
		}
	}
	return groups
}

// markedLines returns the test for whether the line with a number ends with a mark.
func markedLines(text *acl.Signed, mark string) func(line int) bool {
	source := strings.Split(string(text.Text), "\n")
	return func(line int) bool { return strings.HasSuffix(strings.TrimSpace(source[line-1]), mark) }
}

// appendMarked returns an unsigned text with further lines, each of which ends with a mark.
func appendMarked(text []byte, lines []string, mark string) []byte {
	for _, line := range lines {
		if !bytes.HasSuffix(text, []byte("\n")) {
			text = append(text, '\n')
		}
		text = append(text, line+mark+"\n"...)
	}
	return text
}

// groupsByName returns the groups of each identity.
func groupsByName(f *acl.File) map[string][]string {
	groups := map[string][]string{}
	for _, g := range f.Groups {
		for _, name := range g.Members {
			groups[name] = append(groups[name], g.Name)
		}
	}
	return groups
}

// withInvitation returns those of some groups that have an invitation in force.
func (p *change) withInvitation(groups []string) (invited []string) {
	for _, i := range p.now.File.Invitations() {
		if slices.Contains(groups, i.Group) {
			invited = append(invited, i.Group)
		}
	}
	return invited
}

// linesOf returns the lines that give a host its name and these groups, as far as a new text has them. A group that was renamed is
// found by its invitations.
func (p *change) linesOf(id acl.Identity, groups []string, next *acl.File) []string {
	var lines []string
	for _, group := range groups {
		if !next.HasGroup(group) {
			group = p.renamed(group, next)
		}
		if group != "" {
			lines = append(lines, "group    "+group+" "+id.Alias)
		}
	}
	slices.Sort(lines)
	return append([]string{id.String()}, slices.Compact(lines)...)
}

// renamed returns the one group to which a new text moves all invitations of a group, or nothing.
func (p *change) renamed(group string, next *acl.File) string {
	var targets []string
	for _, i := range p.now.File.Invitations() {
		if i.Group == group {
			moved, _ := next.Invitation(i.Key)
			targets = append(targets, moved.Group)
		}
	}
	if len(slices.Compact(targets)) != 1 {
		return ""
	}
	return targets[0]
}
