package policy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

// Agents of all releases judge an invited host by the text alone as soon as the text has its name. A text that only puts it into a group
// would so expel it, for want of an identity line. Therefore such lines are added before the text is signed.

// parseWritten parses and checks a text that somebody wrote. If its tests may concern invited hosts, they are left to completeAndTest.
func parseWritten(name string, text []byte) (*acl.File, error) {
	file, err := acl.Parse(acl.Unsigned(text))
	if err == nil && testsInvited(file) {
		return file, faultsOf(name, file, nil)
	}
	return Check(name, text)
}

func testsInvited(file *acl.File) bool { return len(file.Tests) > 0 && len(file.Invitations()) > 0 }

// completeAndTest is complete, followed by the tests that parseWritten has left.
func (p *change) completeAndTest(ctx context.Context, name string, text []byte, file *acl.File) ([]byte, error) {
	p.origin = file
	text, err := p.complete(ctx, name, text, file)
	switch {
	case err != nil || !testsInvited(file):
	case p.now == nil:
		_, err = Check(name, text)
	default:
		_, err = CheckDraft(ctx, p.agent, name, text)
	}
	return text, err
}

// complete returns a text that somebody wrote with the lines that it must not leave out. File is the parsed text.
func (p *change) complete(ctx context.Context, name string, text []byte, file *acl.File) (_ []byte, err error) {
	if p.now == nil {
		return acl.Unsigned(text), nil
	}
	copied := madeFrom(text, p.now.Signed)
	names := file.NameSet() // there may be thousands of invited hosts
	plainNames := p.now.All.PlainNames()
	groups, addedBefore := groupsByName(p.now.All), addedGroups(p.now)
	deleted := p.deletedLines(text)
	p.written.removed = map[record.PublicKey]bool{}
	var lines, added, hints, removed []string
	byName := func(a, b acl.Identity) int { return strings.Compare(a.Alias, b.Alias) } // the same file must give the same text again
	for _, id := range slices.SortedFunc(slices.Values(p.now.All.Identities), byName) {
		plain, invited := plainNames[id.Key]
		if invited && deleted[id.Key] && (copied || !names[id.Alias]) && p.now.Member(id.Key) && p.now.File.HasKey(id.Key) {
			removed = append(removed, id.Alias)
			p.written.removed[id.Key] = true
		}
		if !invited || !names[plain] && !names[id.Alias] {
			continue
		}
		if names[plain] && !hasIdentity(file, plain) && p.now.Member(id.Key) {
			hints = append(hints, fmt.Sprintf("%s: write %s", plain, id.Alias))
		}
		if !names[id.Alias] || file.HasKey(id.Key) || hasIdentity(file, id.Alias) {
			continue
		}
		before, wasAdded := addedBefore[id.Alias]
		present := p.linesOf(id, groups[id.Alias], file)
		switch {
		case !p.now.File.HasKey(id.Key):
			lines = append(lines, present...)
			added = append(added, present...)
		case copied: // somebody has removed the line on purpose
		case wasAdded:
			lines = append(lines, p.linesOf(id, before, file)...)
		case p.written.shortened[id.Alias]:
			lines = append(lines, p.linesOf(id, p.withInvitation(groups[id.Alias]), file)...)
		case p.now.Member(id.Key):
			return nil, api.Errorf(api.CodePrecondition, "%s names %s and lacks its identity line, so that host would lose all rights", name, id.Alias).
				WithHint("remove the name, or add those of these lines that it should keep:\n%s", strings.Join(present, "\n"))
		}
	}
	p.cautionOf("these names mean no host in the policy in force, and a host gets their rights only by its full name", hints)
	p.cautionOf("these lines are added for invited hosts, which then stay even if their invitation is revoked", added)
	p.cautionOf("this removes hosts despite their invitation; to take only a group from one, keep its identity line and its other groups", removed)
	text = appendMarked(slices.Clip(acl.Unsigned(text)), lines, addedMark)
	if copied {
		return acl.KeepFormer(text, p.file())
	}
	text, err = p.keepRenewed(ctx, text)
	if err != nil {
		return nil, err
	}
	text, err = p.keepHeirs(ctx, text)
	if err != nil {
		return nil, err
	}
	return p.keepFormer(ctx, text, *p.now.File)
}

func hasIdentity(file *acl.File, name string) bool {
	_, found := file.KeyOf(name)
	return found
}

// checkOwnInvitation refuses to revoke a permanent invitation that is the only one of the agent's host. Most likely all hosts came by
// it: the network would lose every member and every value, and no revocation can be undone.
func (p *change) checkOwnInvitation(ctx context.Context, key record.PublicKey) error {
	i, _ := p.now.File.Invitation(key)
	if !i.Permanent {
		return nil
	}
	hosts, err := p.askKnownHosts(ctx)
	if err != nil || len(hosts) == 0 {
		return err
	}
	own := hosts[0]
	if !slices.Equal(slices.Compact(own.GetInvitations()), []string{i.Name}) {
		return nil
	}
	return api.Errorf(api.CodePrecondition, "this host came by %s: revoking that would remove it with all others that did, and void what they wrote", i.Name).
		WithHint("to admit no more hosts: syncagent acl retire %s\n"+
			"if it was stolen, first give your hosts a new invitation, or admit them by name: see docs/joining.md", shell.Quote(i.Name))
}
