package acl

import (
	"cmp"
	"strings"

	"syncagent/internal/record"
)

// A revoked or former key has no identity line, so its name is free for another key. A comment keeps that name for the history:
//
//	revoke   12D3KooW...  # was ann
//
// The name only labels what the key has written and signed. It gives no rights.
const formerNameMark = "  # was "

// formerNameComment returns the comment of a key that had a name.
func formerNameComment(alias string) string {
	if alias == "" {
		return ""
	}
	return formerNameMark + alias
}

// noteFormerName takes the name from the comment of the present line, which revokes the key or calls it former.
func (p *parser) noteFormerName(key record.PublicKey) {
	_, name, found := strings.CutLast(p.raw, formerNameMark)
	name = strings.TrimSpace(name)
	if !found || !isName(name) {
		return
	}
	if p.file.formerNames == nil {
		p.file.formerNames = map[record.PublicKey]string{}
	}
	p.file.formerNames[key] = name
}

// AuthorName returns the name that a key has, or had before it was revoked or removed. It is empty if the text knows none. Several keys
// may have had the same name, so it must decide nothing.
func (f *File) AuthorName(key record.PublicKey) string {
	return cmp.Or(f.AliasOf(key), f.formerNames[key])
}

// AuthorName is File.AuthorName for the text in force, with its invited hosts and the revocations of other texts.
func (p *Policy) AuthorName(key record.PublicKey) string {
	name := cmp.Or(p.Alias(key), p.orNone().file.formerNames[key])
	for _, f := range p.orNone().texts {
		name = cmp.Or(name, f.formerNames[key])
	}
	return name
}

// KeepNames returns the unsigned text in which each revoked or former key has the name that it had in the first of the earlier texts
// that knows one. File is the parsed text.
func KeepNames(text []byte, file *File, earlier ...*File) []byte {
	names := map[record.PublicKey]string{}
	for _, f := range earlier {
		for _, id := range f.Identities {
			names[id.Key] = cmp.Or(names[id.Key], id.Alias)
		}
		for key, name := range f.formerNames {
			names[key] = cmp.Or(names[key], name)
		}
	}
	d := newDocument(text)
	for _, lines := range [][]KeyLine{file.Revoked, file.Former} {
		for _, k := range lines {
			if name := names[k.Key]; name != "" && name != file.formerNames[k.Key] {
				d.lines[k.Line-1] = strings.TrimRight(d.lines[k.Line-1], " \t\r\n") + formerNameComment(name) + d.end()
			}
		}
	}
	return d.bytes()
}
