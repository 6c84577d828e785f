package acl

import (
	"fmt"
	"slices"
	"strings"

	"syncagent/internal/record"
	"syncagent/internal/text/usertext"
)

// Lint returns what an admin should know about a valid text before signing it: the warnings of the parser, and what the
// text as a whole grants too widely or not at all.
func Lint(f *File) []Warning {
	warnings := slices.Clone(f.Warnings)
	p := CompileFile(f.Network, f) // no decision about a path depends on the network
	for _, r := range f.Rules {
		if r.Path == "/" && r.Op == Read|Write && !isExternal(r.Subject) {
			warnings = append(warnings, Warning{
				r.Line, r.Subject + " may read and write everything",
				"give it the paths that it needs; a stolen host can do what its identity may",
			})
		}
	}
	for _, id := range f.Identities {
		switch {
		case p.Revoked(id.Key):
			warnings = append(warnings, Warning{id.Line, id.Alias + " is revoked: its rules grant nothing", ""})
		case !p.hasRule(id):
			warnings = append(warnings, Warning{id.Line, "no rule names " + id.Alias, "add a rule, or put it into a group"})
		}
	}
	slices.SortStableFunc(warnings, func(a, b Warning) int { return a.Line - b.Line })
	return append(warnings, p.lintMembers()...)
}

func (p *Policy) lintMembers() []Warning {
	if len(p.members) == 0 && !slices.ContainsFunc(p.file.Invitations(), p.makesMembers) {
		return []Warning{{0, "no identity is a member: nobody replicates", "add a rule like `@hosts peer`"}}
	}
	if p.InvitesPermanently() || len(p.members) == 0 { // the text does not name the hosts that count
		return nil
	}
	readers := 0
	for _, k := range p.members {
		if p.MayReadPath(k, "/") {
			readers++
		}
	}
	if readers >= 2 {
		return nil
	}
	return []Warning{{
		0, fmt.Sprintf("%d of %d members may read /", readers, len(p.members)),
		"at least two hosts should hold everything, or what only one held is lost with it",
	}}
}

// makesMembers reports whether a peer rule covers the hosts of an invitation.
func (p *Policy) makesMembers(i Invitation) bool {
	return slices.ContainsFunc(p.file.Rules, func(r Rule) bool { return r.Op == Peer && (r.Subject == i.Group || r.Subject == "*") })
}

// hasRule reports whether any rule is about the identity.
func (p *Policy) hasRule(id Identity) bool {
	w := p.keys[id.Key]
	return slices.ContainsFunc(p.file.Rules, func(r Rule) bool { return p.standsFor(r.Subject, w) })
}

// standsFor reports whether a subject of a rule or test means w.
func (p *Policy) standsFor(subject string, w *principal) bool {
	switch {
	case subject == "*":
		return w.identity
	case subject[0] != '@':
		return subject == w.alias
	}
	number, known := p.groups[subject]
	return known && slices.Contains(w.groups, number)
}

// TestFailure is a test line that does not hold.
type TestFailure struct {
	Line int
	Text string // what was expected, what is the case
}

func (f TestFailure) String() string { return fmt.Sprintf("line %d: %s", f.Line, f.Text) }

// RunTests checks the test lines of the text in force. `test allow` holds if all whom the line names have every right
// it names, `test deny` if none of them has any. A line that names nobody known fails: it would hold for a typing error.
func (p *Policy) RunTests() []TestFailure {
	var failures []TestFailure
	for _, t := range p.orNone().file.Tests {
		if text := p.runTest(t); text != "" {
			failures = append(failures, TestFailure{t.Line, text})
		}
	}
	return failures
}

// runTest returns what is wrong, empty if the test holds.
func (p *Policy) runTest(t Test) string {
	if isExternal(t.Subject) {
		return t.verdict(subject{name: t.Subject}, p)
	}
	found := false
	for _, id := range p.file.Identities {
		if !p.standsFor(t.Subject, p.keys[id.Key]) {
			continue
		}
		found = true
		if t.Subject != id.Alias && p.keys[id.Key].until != forever {
			continue // a retired key stays in its groups only for what it wrote
		}
		if text := t.verdict(subject{id.Alias, id.Key}, p); text != "" {
			return text
		}
	}
	if !found {
		return quote(t.Subject) + " names nobody known"
	}
	return ""
}

// verdict checks one subject of the line, and returns what is wrong. Empty: nothing.
func (t Test) verdict(who subject, p *Policy) string {
	has, place := who.peer(p)|who.at(p, t.Path), t.Op.String()
	if t.Path != "" {
		place += " " + t.Path
	}
	switch {
	case t.Allow && t.Op&^has != 0:
		return fmt.Sprintf("%s may not %s: expected allow %s", who.name, verb(t.Op&^has), place)
	case !t.Allow && t.Op&has != 0:
		return fmt.Sprintf("%s may %s: expected deny %s", who.name, verb(t.Op&has), place)
	}
	return ""
}

func verb(op Op) string {
	switch op {
	case Peer:
		return "replicate"
	case Read | Write:
		return "read and write"
	}
	return op.String()
}

// RulesAt returns the rules that give somebody rights at a path, in the order of the text and with their {self} replaced. Who is
// an alias or a name in a certificate, see IsSubject.
func (p *Policy) RulesAt(who, path string) (rules []Rule) {
	for _, r := range p.orNone().file.Rules {
		if r.Op == Peer || !record.Covers(expandSelf(r.Path, who), path) || r.Path == "/" && record.Reserved(path) {
			continue
		}
		about := isExternal(who) && r.Subject == who
		for _, id := range p.file.Identities {
			w := p.keys[id.Key]
			about = about || id.Alias == who && w.live() && p.standsFor(r.Subject, w)
		}
		if about {
			r.Path = expandSelf(r.Path, who)
			rules = append(rules, r)
		}
	}
	return rules
}

// CheckWords finds words of a text, before somebody signs it, that would be valid and without effect: those with a space that is
// none, as text from web pages has it, and rules with a pattern in their path. Parse takes them, because a text that was signed
// with them may be in force. The error is a SyntaxErrors.
func CheckWords(text []byte) error {
	var p parser
	for rest := string(text); rest != "" && len(p.faults) < maxFaults; {
		p.num++
		p.raw, rest = nextLine(rest)
		p.fields = fieldsOf(p.raw)
		for _, f := range p.fields {
			if r, found := usertext.Invisible(f.text); found {
				p.fail(f.at+strings.IndexRune(f.text, r), "replace it by an ordinary space, or remove it", "character %U looks like a space or like nothing", r)
			}
		}
		if !isRule(p.fields) {
			continue
		}
		if above, found := usertext.Pattern(p.fields[1].text); found {
			p.fail(p.fields[1].at, "write "+above+", which covers everything below it; {self} stands for the name of the host",
				"%s: paths have no patterns", quote(p.fields[1].text))
		}
	}
	if len(p.faults) == 0 {
		return nil
	}
	return p.faults
}
