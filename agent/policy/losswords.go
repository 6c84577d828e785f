package policy

import (
	"fmt"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
	"syncagent/internal/text/printable"
)

// This file puts the effect of a policy into words.

func (e *effect) undeletedLines() []string {
	return e.Undeleted.lines("this would bring back %s", "deleted value")
}

func (e *effect) revivedLines() []string {
	return e.Revived.lines("this would bring back %s that the policy in force voids", "version")
}

func (e *effect) displacingLines() []string {
	return e.Displaced.lines("this would bring back %s that the policy in force voids, in place of the present value or delete", "version")
}

// stranded describes the values that may end up on no host.
func (e *effect) stranded() (lines []string) {
	where := func(s *apiv1.Stranded) string {
		return Paths{Count: int(s.GetValues()), Examples: s.GetPaths()}.where()
	}
	if n := int(e.Unread.GetValues()); n > 0 {
		lines = append(lines, fmt.Sprintf("this would lose %s that no remaining reader has%s", api.Counted(n, "live value"), where(e.Unread)))
	}
	if n := int(e.Undelivered.GetValues()); n > 0 {
		lines = append(lines, fmt.Sprintf("%s may be only on hosts that would lose their rights, because the other hosts that may hold them are away, behind or leaving (%s)%s",
			api.Counted(n, "live value"), strings.Join(e.Undelivered.GetReaders(), ", "), where(e.Undelivered)))
	}
	return lines
}

// rightsLines describes the lost read rights. Keys that the change retires or revokes get one line, which buries no other warning.
func (p *change) rightsLines(e *effect) []string {
	const limit = 5
	if p.now == nil {
		return lossLines(e.Reads, limit)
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
	for _, l := range e.Reads {
		if slices.ContainsFunc(l.Who, func(name string) bool { return !removed[name] }) {
			reads = append(reads, l)
		} else {
			gone = append(gone, l.Who...)
		}
	}
	lines := lossLines(reads, limit)
	if len(gone) > 0 {
		slices.Sort(gone)
		lines = append(lines, printable.Some(slices.Compact(gone))+" would lose all rights")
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

// Paths sums up paths that a policy would change in one way.
type Paths struct {
	Count    int
	Hidden   int      // of Count: the agent may not read them
	Older    int      // of Count: they would show an older value instead
	Examples []string // a few that are not hidden

	versions []record.Version // that would keep the paths as they are
}

// Describe returns a line that counts the paths with this noun and names some, or no line if there are none.
func (l Paths) Describe(noun string) []string { return l.lines("%s", noun) }

func (l *Paths) add(change *apiv1.PathChange) { l.addUpTo(maxExamples, change) }

func (l *Paths) addUpTo(examples int, change *apiv1.PathChange) {
	l.Count++
	if change.GetThen() != nil {
		l.Older++
	}
	if p := change.GetPath(); p == "" {
		l.Hidden++
	} else if len(l.Examples) < examples {
		l.Examples = append(l.Examples, p)
	}
}

// addVersion is add for a path that would stay as it is if this version were kept.
func (l *Paths) addVersion(change *apiv1.PathChange, version string) error {
	l.add(change)
	v, _, err := record.ParseVersion(version)
	l.versions = append(l.versions, v)
	return err
}

// lines returns a line that counts the paths and names some, if there are any.
func (l Paths) lines(format, noun string) []string {
	if l.Count == 0 {
		return nil
	}
	return []string{fmt.Sprintf(format, api.Counted(l.Count, noun)) + l.where()}
}

// where names some of the paths.
func (l Paths) where() (text string) {
	if len(l.Examples) > 0 {
		slices.Sort(l.Examples)
		text = ": " + strings.Join(l.Examples, ", ")
	}
	if len(l.Examples) > 0 && l.Count-l.Hidden > len(l.Examples) {
		text += ", ..."
	}
	if l.Hidden > 0 {
		text += fmt.Sprintf("; %d at paths that this agent may not read", l.Hidden)
	}
	return text
}
