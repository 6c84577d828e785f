package acl

import (
	"maps"
	"slices"
	"strings"
)

// Undefined returns the names in group, rule and test lines that no identity line defines, sorted.
func (f *File) Undefined() []string {
	names := f.Mentions()
	for _, id := range f.Identities {
		delete(names, id.Alias)
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(names)), func(name string) bool { return CheckAlias(name) != nil })
}

// Mentions is NameSet with the subjects of test lines.
func (f *File) Mentions() map[string]bool {
	names := f.NameSet()
	for _, t := range f.Tests {
		names[t.Subject] = true
	}
	return names
}

// Rename returns a valid text with other names in its group, rule and test lines. All else stays as it is, signatures too.
func Rename(text []byte, to map[string]string) []byte {
	var out []byte
	for line := range strings.Lines(string(text)) {
		copied := 0
		for _, name := range namesIn(fieldsOf(strings.TrimRight(line, "\r\n"))) {
			if to[name.text] != "" {
				out = append(out, line[copied:name.at]+to[name.text]...)
				copied = name.at + len(name.text)
			}
		}
		out = append(out, line[copied:]...)
	}
	return out
}

// namesIn returns the fields of a valid line that may name an identity of another line.
func namesIn(fields []field) []field {
	switch {
	case isRule(fields):
		return fields[:1]
	case len(fields) < 3:
		return nil
	case fields[0].text == "group":
		return fields[2:]
	case fields[0].text == "test":
		return fields[2:3]
	}
	return nil
}
