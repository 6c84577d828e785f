package acl

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Changes returns what a text says and its base does not, as "+ LINE", and the reverse, as "- LINE". It leaves out comments, layout
// and former keys, and has a line for each member of a group.
func Changes(base, f *File) []string {
	return differences(base.statements(), f.statements(), func(string) bool { return true })
}

// Undone returns those changes from an earlier text to the one in force that the next text would undo, in the form of Changes. If the
// earlier text is nil, any line may have changed since.
func Undone(earlier, inForce, next *File) []string {
	now, then := inForce.statements(), next.statements()
	if earlier == nil {
		return differences(then, now, func(string) bool { return true })
	}
	seen := earlier.statements()
	return differences(then, now, func(statement string) bool {
		words := strings.Fields(statement)
		if words[0] == "group" && seen["group "+words[1]] != "" && then["group "+words[1]] == "" {
			return false // the author has removed the whole group, whoever is in it
		}
		return (seen[statement] == "") != (now[statement] == "")
	})
}

// differences returns the lines of the statements that count, and that only one of two texts has.
func differences(before, after map[string]string, counts func(statement string) bool) (changes []string) {
	for statement, line := range after {
		if before[statement] == "" && counts(statement) {
			changes = append(changes, "+ "+line)
		}
	}
	for statement, line := range before {
		if after[statement] == "" && counts(statement) {
			changes = append(changes, "- "+line)
		}
	}
	slices.Sort(changes)
	return slices.Compact(changes)
}

// statements returns all that a text says, each with the line that says it. A rule with rw is two statements.
func (f *File) statements() map[string]string {
	all := map[string]string{}
	add := func(words ...any) {
		line := strings.Join(strings.Fields(fmt.Sprintln(words...)), " ")
		all[line] = line
	}
	add("format", max(f.Format, 1))
	for _, id := range f.Identities {
		add(id)
	}
	for _, g := range f.Groups {
		add("group", g.Name)
		for _, alias := range g.Members {
			add("group", g.Name, alias)
		}
	}
	for _, r := range f.Rules {
		place := strings.TrimSpace(r.Subject + " " + r.Path)
		for _, op := range []Op{Read, Write, Peer} {
			if r.Op&op != 0 {
				all[place+" "+op.String()] = place + " " + r.Op.String()
			}
		}
	}
	for _, r := range f.Revoked {
		add("revoke", r.Key)
	}
	for _, r := range f.Retired {
		add("retired", r.Key, r.Until.Format(time.RFC3339))
	}
	for _, k := range f.Keeps {
		add("keep", k)
	}
	for _, t := range f.Tests {
		verdict := "deny"
		if t.Allow {
			verdict = "allow"
		}
		add("test", verdict, t.Subject, t.Path, t.Op)
	}
	return all
}

// SameText reports whether two texts differ only in their serials, signatures, handovers and empty lines, and in the order of the lines
// that commands carry from one text to the next.
func SameText(a, b []byte) bool { return slices.Equal(essence(a), essence(b)) }

func essence(text []byte) []string {
	d := newDocument(WithHandovers(text, nil))
	d.removeLineage()
	var written, carried []string
	for i, line := range d.lines {
		line = strings.TrimSpace(line)
		begins := func(word string) bool { return d.statement(i, word) != nil }
		switch {
		case line == "", begins("serial"):
		case begins("keep"), begins("revoke"), begins("former"), strings.HasPrefix(line, keptMark):
			carried = append(carried, line)
		default:
			written = append(written, line)
		}
	}
	slices.Sort(carried)
	return append(written, carried...)
}
