package servicesedit

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/edition"
	"syncagent/internal/text/lazyregexp"
)

// `services show` ends its output with the serial of the file, so that apply knows which changes an edited copy has seen. The line is
// never signed. A file for git does not have it.
var parentLine = lazyregexp.New(`(?m)^# parent serial (\d{1,18})[ \t]*\r?(?:\n|\z)`)

// maxComments is the room, in bytes, that an input has beyond services.MaxText for that line and the edition.
const maxComments = len("# parent serial 123456789012345678\r\n") + edition.MaxComments

// copyOf returns a signed file as it is shown for editing. Release 0.9.0 signs such a line with the copy that has it.
func copyOf(s *services.Signed) []byte {
	return fmt.Appendf(forGit(s.Text), "# parent serial %d\n", s.Serial)
}

// forGit returns a text without that line.
func forGit(text []byte) []byte { return []byte(parentLine().ReplaceAllString(string(text), "")) }

// source is a text that somebody wrote, and what its comments say of where it comes from.
type source struct {
	whole   []byte // with the comments of its edition
	text    []byte // without those comments
	parent  uint64 // the serial of the file of which it is a copy; 0: it continues its edition
	edition uint64
}

func sourceOf(text []byte) source {
	s := source{whole: forGit(text), text: edition.Strip(forGit(text)), edition: edition.Of(text)}
	m := parentLine().FindStringSubmatch(string(text))
	if m != nil {
		s.parent, _ = strconv.ParseUint(m[1], 10, 64) // the expression has checked it
	}
	return s
}

// repeats reports whether a signed file, which may be nil, has this text.
func (s source) repeats(signed *services.Signed) bool {
	return signed != nil && strings.TrimSpace(string(s.text)) == strings.TrimSpace(string(sourceOf(signed.Text).text))
}

// editionAs returns the edition that the text gets if it follows a file with a new serial. A copy starts a new one, unless it is only
// signed again: the file from git has missed nothing then.
func (s source) editionAs(serial uint64, last *services.Signed) uint64 {
	switch {
	case s.parent == 0:
		return s.edition
	case s.repeats(last) && edition.Has(last.Text, last.Serial, s.edition):
		return s.edition
	}
	return serial
}

// lastSeen returns the newest of the files that the source has seen, or nil.
func (s source) lastSeen(files []*services.Signed) (seen *services.Signed) {
	for _, f := range files {
		matches := f.Serial == s.parent || (s.parent == 0 && edition.Has(f.Text, f.Serial, s.edition))
		if matches && (seen == nil || f.Serial > seen.Serial) {
			seen = f
		}
	}
	return seen
}

// continuesDeploy reports whether the source follows the file in force, although it was saved from another fleet. Editions are numbered
// by time, so a later one is no outdated checkout. And the fleet has nothing to lose if its file came from the repository: it was applied
// from a file, or the last deploy found it there, with the stamp deployed.
func (s source) continuesDeploy(inForce *services.Signed, deployed edition.Stamp) bool {
	isLater := s.parent == 0 && s.edition > edition.Of(inForce.Text)
	fromRepository := deployed.Serial == inForce.Serial || edition.LastApplied(editionText(inForce)).Serial == inForce.Serial
	return isLater && fromRepository
}

// refuseOutdated fails if a file would undo changes that it has not seen. The changes of a file that hosts have refused do not count:
// its repair has to undo them.
func (c *comparison) refuseOutdated() error {
	s, running := c.written, c.running
	now := running.accepted()
	if now == nil || s.repeats(running.newest) {
		return nil
	}
	seen := s.lastSeen(append(c.before.history(), running.newest))
	if seen.Same(running.newest) {
		return nil
	}
	if seen == nil && c.deployed != nil && s.continuesDeploy(running.newest, *c.deployed) {
		return nil
	}
	undone := undoneBy(&c.file, seen, now)
	if len(undone) == 0 {
		return nil
	}
	what := c.name + " was not made from the services file in force, and would undo these changes"
	return api.Errorf(api.CodePrecondition, "%s", cli.Listed(what, undone)).
		WithHint("repeat your edit in a fresh copy from `syncagent services show`; --overwrite undoes these changes")
}

// undoneBy describes those changes from an earlier file to the present one that the next file would undo. If the earlier one is nil,
// anything may have changed since.
func undoneBy(next *services.File, earlier, present *services.Signed) (undone []string) {
	now, _ := present.File() // after an error the hosts run none of them
	seen := *next
	if earlier != nil {
		seen, _ = earlier.File()
	}
	groups := slices.Concat(now.Groups(), next.Groups())
	slices.Sort(groups)
	for _, group := range slices.Compact(groups) {
		lacked := compareRoles(services.Comparer{}, roleOf(next, group), roleOf(&now, group))
		for _, c := range compareRoles(services.Comparer{}, roleOf(&seen, group), roleOf(&now, group)) {
			i := slices.IndexFunc(lacked, func(l services.Change) bool { return l.Service == c.Service })
			if i < 0 {
				continue
			}
			line := group + ": " + c.Verb + " " + c.Service
			if len(c.Settings) > 0 && len(lacked[i].Settings) > 0 {
				c.Settings = slices.DeleteFunc(c.Settings, func(name string) bool { return !slices.Contains(lacked[i].Settings, name) })
				if len(c.Settings) == 0 {
					continue
				}
			}
			if len(c.Settings) > 0 {
				line += " (" + strings.Join(c.Settings, ", ") + ")"
			}
			undone = append(undone, line)
		}
	}
	return undone
}
