package acl

import (
	"slices"
	"strings"

	"syncagent/internal/record"
)

// A key that is replaced loses its name, and with it the rules that allowed its writes. So it gets write rules of its own, its past rules:
//
//	identity ci-old1 12D3KooW...
//	retired  12D3KooW... 2027-01-01T00:00:00Z
//	ci-old1 /config write  # keeps what the retired key wrote
//
// Agents judge them like any rule, so they allow nothing after the retirement. The comment tells edits that the rule belongs to the key
// and not to its name: it follows the key into other texts, and the next key of that name does not get it.
const pastMark = "# keeps what the retired key wrote"

// resolvePast assigns the marked rules to the retired keys that they name.
func (p *parser) resolvePast() {
	if len(p.marked) == 0 {
		return
	}
	p.file.past = map[record.PublicKey][]Rule{}
	for _, id := range p.file.Identities {
		if rules := p.marked[id.Alias]; len(rules) > 0 && p.retired[id.Key] > 0 {
			p.file.past[id.Key] = rules
		}
	}
}

// writesByName returns the prefixes that an identity may write only while it has its name.
func (f *File) writesByName(alias string) (prefixes []string) {
	for _, r := range f.Rules {
		if r.Op&Write == 0 || strings.HasPrefix(r.Path, invitePrefix) { // such a rule would make a retired key an invitation
			continue
		}
		bySelf := hasSelf(r.Path) && (r.Subject == "*" || f.lists(r.Subject, alias))
		if r.Subject == alias || bySelf {
			prefixes = append(prefixes, expandSelf(r.Path, alias))
		}
	}
	slices.Sort(prefixes)
	return slices.Compact(prefixes)
}

func (d *document) addPast(alias, prefix string) {
	d.append(alias + " " + prefix + " write  " + pastMark)
}

// removePast deletes the past rules of a key.
func (d *document) removePast(f *File, key record.PublicKey) {
	rules := f.past[key]
	if len(rules) == 0 {
		return
	}
	d.lines = slices.DeleteFunc(d.lines, func(line string) bool {
		return marksPast(line) && strings.Fields(line)[0] == rules[0].Subject
	})
}

func marksPast(line string) bool { return strings.HasSuffix(strings.TrimSpace(line), pastMark) }

// inheritPast gives the retired keys of a text the past rules that they have in another.
func inheritPast(text []byte, from *File) ([]byte, error) {
	if len(from.past) == 0 {
		return text, nil
	}
	return edit(text, "take over the rules of replaced keys", func(f *File, d *document) error {
		for _, id := range f.Identities {
			for _, r := range from.past[id.Key] {
				has := slices.ContainsFunc(f.past[id.Key], func(own Rule) bool { return own.Path == r.Path })
				if !has && f.retired(id.Key) {
					d.addPast(id.Alias, r.Path)
				}
			}
		}
		return nil
	})
}
