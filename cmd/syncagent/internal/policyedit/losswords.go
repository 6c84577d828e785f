package policyedit

import (
	"fmt"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
)

// This file puts the effect of a policy into words.

func (e *effect) undeletedLines() []string {
	return e.undeleted.lines("this would bring back %s", "deleted value")
}

func (e *effect) revivedLines() []string {
	return e.revived.lines("this would bring back %s that the policy in force voids", "version")
}

func (e *effect) displacingLines() []string {
	return e.displacing.lines("this would bring back %s that the policy in force voids, in place of the present value or delete", "version")
}

// stranded describes the values that may end up on no host.
func (e *effect) stranded() (lines []string) {
	where := func(s *apiv1.Stranded) string {
		return pathCount{count: int(s.GetValues()), examples: s.GetPaths()}.where()
	}
	if n := int(e.unread.GetValues()); n > 0 {
		lines = append(lines, fmt.Sprintf("this would lose %s that no remaining reader has%s", api.Counted(n, "live value"), where(e.unread)))
	}
	if n := int(e.undelivered.GetValues()); n > 0 {
		lines = append(lines, fmt.Sprintf("%s may be only on hosts that would lose their rights, because the other hosts that may hold them are away, behind or leaving (%s)%s",
			api.Counted(n, "live value"), strings.Join(e.undelivered.GetReaders(), ", "), where(e.undelivered)))
	}
	return lines
}

// rightsLines describes the lost read rights. Keys that the change retires or revokes get one line, which buries no other warning.
func (p *change) rightsLines(e *effect) []string {
	const limit = 5
	if p.now == nil {
		return lossLines(e.reads, limit)
	}
	lasting := p.file().Lacks(p.next)
	removed := map[string]bool{}
	for _, id := range lasting.Revoked {
		removed[p.now.All.AliasOf(id.Key)] = true
	}
	for _, r := range lasting.Retired {
		removed[r.Alias] = true
	}
	var reads []acl.ReadLoss
	var gone []string
	for _, l := range e.reads {
		if slices.ContainsFunc(l.Who, func(name string) bool { return !removed[name] }) {
			reads = append(reads, l)
		} else {
			gone = append(gone, l.Who...)
		}
	}
	lines := lossLines(reads, limit)
	if len(gone) > 0 {
		slices.Sort(gone)
		lines = append(lines, cli.Some(slices.Compact(gone))+" would lose all rights")
	}
	return lines
}

// lossLines describes who would lose what, in at most limit lines; 0 means no limit.
func lossLines(reads []acl.ReadLoss, limit int) (lines []string) {
	for i, l := range reads {
		if limit > 0 && i == limit {
			return append(lines, "more read rights would be lost")
		}
		who := strings.Join(l.Who, " and ")
		if len(l.Who) > 2 {
			who = fmt.Sprintf("%s and %d others", l.Who[0], len(l.Who)-1)
		}
		line := fmt.Sprintf("%s would lose read access to %s of %s", who, api.Counted(l.Paths, "path"), l.Prefix)
		if l.Prefix == "" {
			line = who + " would get no more changes: no `peer` rule covers them"
		}
		if l.Unseen > 0 {
			line += fmt.Sprintf("; this agent cannot read %d of them, some of which may be deleted", l.Unseen)
		}
		lines = append(lines, line)
	}
	return lines
}

// maxExamples bounds the paths that are named of lost values.
const maxExamples = 5

// pathCount sums up paths that a policy would change in one way.
type pathCount struct {
	count, hidden int // hidden: at paths that this agent may not read
	older         int // paths that would show an older value instead
	examples      []string
	versions      []record.Version
}

func (l *pathCount) add(change *apiv1.PathChange) { l.addUpTo(maxExamples, change) }

func (l *pathCount) addUpTo(examples int, change *apiv1.PathChange) {
	l.count++
	if change.GetThen() != nil {
		l.older++
	}
	if p := change.GetPath(); p == "" {
		l.hidden++
	} else if len(l.examples) < examples {
		l.examples = append(l.examples, p)
	}
}

// addVersion is add for a path that would stay as it is if this version were kept.
func (l *pathCount) addVersion(change *apiv1.PathChange, version string) error {
	l.add(change)
	v, _, err := record.ParseVersion(version)
	l.versions = append(l.versions, v)
	return err
}

// lines returns a line that counts the paths and names some, if there are any.
func (l pathCount) lines(format, noun string) []string {
	if l.count == 0 {
		return nil
	}
	return []string{fmt.Sprintf(format, api.Counted(l.count, noun)) + l.where()}
}

// where names some of the paths.
func (l pathCount) where() (text string) {
	if len(l.examples) > 0 {
		slices.Sort(l.examples)
		text = ": " + strings.Join(l.examples, ", ")
	}
	if len(l.examples) > 0 && l.count-l.hidden > len(l.examples) {
		text += ", ..."
	}
	if l.hidden > 0 {
		text += fmt.Sprintf("; %d at paths that this agent may not read", l.hidden)
	}
	return text
}
