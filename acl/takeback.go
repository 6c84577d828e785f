package acl

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Places returns the lines of a text that an undo can take back, by what they are about. Two changes touch the same line if they
// change the same place: the key of a name, one member of a group, or the rights of a subject at a path.
func (f *File) Places() map[string]string {
	places := map[string]string{}
	for _, id := range f.Identities {
		places["identity "+id.Alias] = id.String()
	}
	for _, g := range f.Groups {
		places["group "+g.Name] = "group " + g.Name
		for _, alias := range g.Members {
			places[memberPlace(g.Name, alias)] = memberPlace(g.Name, alias)
		}
	}
	ops := map[string]Op{}
	for _, r := range f.Rules {
		ops[r.place()] |= r.Op
		places[r.place()] = strings.TrimSpace(r.Subject+" "+r.Path) + " " + ops[r.place()].String()
	}
	for _, t := range f.Tests {
		places[t.place()] = t.place()
	}
	return places
}

func memberPlace(group, alias string) string { return "group " + group + " " + alias }

func (r Rule) place() string {
	if r.Op == Peer {
		return r.Subject + " peer"
	}
	return r.Subject + " " + r.Path
}

func (t Test) place() string {
	verdict := "deny"
	if t.Allow {
		verdict = "allow"
	}
	return strings.Join(strings.Fields(fmt.Sprintln("test", verdict, t.Subject, t.Path, t.Op)), " ")
}

// TakeBack returns a text without the change from one policy to another. All other lines stay, with their comments, and those that
// return are added at the end. The result is invalid if a later line needs a name that goes, or a returning line one that has gone.
func TakeBack(text []byte, before, after *File) ([]byte, error) {
	now, err := Parse(Unsigned(text))
	if err != nil {
		return nil, err
	}
	was, is, has := before.Places(), after.Places(), now.Places()
	goesBack := func(place string) bool { return was[place] != is[place] && has[place] != was[place] }
	d := newDocument(text)
	remove := func(place string, line int) {
		if goesBack(place) {
			d.lines[line-1] = ""
		}
	}
	for _, id := range now.Identities {
		remove("identity "+id.Alias, id.Line)
	}
	for _, r := range now.Rules {
		remove(r.place(), r.Line)
	}
	for _, t := range now.Tests {
		remove(t.place(), t.Line)
	}
	for _, g := range now.Groups {
		line := d.lines[g.Line-1]
		for _, member := range slices.Backward(d.statement(g.Line-1, "group")[2:]) {
			if goesBack(memberPlace(g.Name, member.text)) {
				line = strings.TrimRight(line[:member.at], " \t") + line[member.at+len(member.text):]
			}
		}
		d.lines[g.Line-1] = line
		if len(d.statement(g.Line-1, "group")) == 2 { // a later member keeps the group
			remove("group "+g.Name, g.Line)
		}
	}
	d.lines = slices.DeleteFunc(d.lines, func(line string) bool { return line == "" })
	for _, place := range slices.Sorted(maps.Keys(was)) {
		if goesBack(place) {
			d.insert(len(d.lines), was[place])
		}
	}
	return d.bytes(), nil
}
