package acl

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"syncagent/internal/record"
)

// Lasting holds the lines of a text that record a fact and not a rule: revocations, retirements and kept versions. They survive a
// fork and a revert.
type Lasting struct {
	Revoked []Identity // without an alias if the key has none
	Retired []Retirement
	Keeps   []Keep
}

// Retirement is a retired line, with the name of its key.
type Retirement struct {
	Identity
	Until time.Time
	// adopt holds an identity line and group lines if the other text does not name the key. Without them, what the key wrote would be void.
	adopt []string
}

// Lacks returns the lasting lines of another text that this one does not have. A nil text lacks all of them.
func (f *File) Lacks(from *File) (l Lasting) {
	if f == nil {
		f = &File{}
	}
	revoked := f.revokedKeys()
	for _, r := range from.Revoked {
		if !revoked[r.Key] {
			revoked[r.Key] = true
			l.Revoked = append(l.Revoked, Identity{Alias: f.AliasOf(r.Key), Key: r.Key})
		}
	}
	named, until := f.keys(), map[record.PublicKey]time.Time{}
	for _, r := range f.Retired {
		until[r.Key] = r.Until
	}
	invitations := from.Invitations()
	for _, r := range from.Retired {
		at, retired := until[r.Key]
		if revoked[r.Key] || retired && !at.After(r.Until) {
			continue
		}
		one := Retirement{Alias: cmp.Or(f.AliasOf(r.Key), from.AliasOf(r.Key)), Key: r.Key, Until: r.Until}
		invites := slices.ContainsFunc(invitations, func(i Invitation) bool { return i.Key == r.Key }) // such a key writes no values
		if !named[r.Key] && !invites {
			one.adopt = f.adoption(one.Identity, from)
		}
		l.Retired = append(l.Retired, one)
	}
	l.Keeps = f.lackedKeeps(from.Keeps)
	return l
}

// lackedKeeps returns those of the kept versions that the text does not have, each once and without its line number.
func (f *File) lackedKeeps(keeps []Keep) (lacked []Keep) {
	have := f.keepSet()
	for _, k := range keeps {
		k.Line = 0
		if !have[k] {
			have[k] = true
			lacked = append(lacked, k)
		}
	}
	return lacked
}

// Readmits returns the keys that another text has revoked or retired, and that can have rights or admit hosts by this one.
func (f *File) Readmits(from *File, now time.Time) (keys []record.PublicKey) {
	lacked := f.Lacks(from)
	for _, id := range lacked.Revoked {
		keys = append(keys, id.Key)
	}
	out := map[record.PublicKey]bool{}
	for _, i := range from.Invitations() { // every invitation has a retired line; one that this text lacks admits nobody
		out[i.Key] = true
	}
	for _, r := range f.Retired {
		out[r.Key] = true
	}
	for _, i := range f.Invitations() {
		out[i.Key] = i.Ended(now)
	}
	for _, r := range lacked.Retired {
		if !out[r.Key] {
			keys = append(keys, r.Key)
		}
	}
	return keys
}

// adoption returns the lines that give a key of another text its name and its groups in this one.
func (f *File) adoption(id Identity, from *File) []string {
	if id.Alias == "" {
		return nil
	}
	theirs := id.Alias
	if slices.ContainsFunc(f.Identities, func(o Identity) bool { return o.Alias == theirs }) {
		id.Alias = theirs[:min(len(theirs), MaxAlias-len(keyEnd(id.Key)))] + keyEnd(id.Key)
	}
	lines := []string{id.String()}
	for _, g := range from.Groups {
		if slices.Contains(g.Members, theirs) && f.HasGroup(g.Name) {
			lines = append(lines, "group    "+g.Name+" "+id.Alias)
		}
	}
	return lines
}

func (f *File) revokedKeys() map[record.PublicKey]bool {
	revoked := make(map[record.PublicKey]bool, len(f.Revoked))
	for _, r := range f.Revoked {
		revoked[r.Key] = true
	}
	return revoked
}

// keepSet returns the keep lines, without their numbers.
func (f *File) keepSet() map[Keep]bool {
	have := make(map[Keep]bool, len(f.Keeps))
	for _, k := range f.Keeps {
		k.Line = 0
		have[k] = true
	}
	return have
}

// Describe lists the lines for an admin, in the words of the policy language. It is empty if there are none.
func (l Lasting) Describe() (lines []string) {
	for _, id := range l.Revoked {
		lines = append(lines, "revoke "+id.label())
	}
	for _, r := range l.Retired {
		lines = append(lines, "retired "+r.label()+" "+r.Until.Format(time.RFC3339))
	}
	for _, k := range l.Keeps {
		lines = append(lines, "keep "+k.String())
	}
	return lines
}

func (id Identity) label() string {
	if id.Alias == "" {
		return id.Key.String()
	}
	return id.Key.String() + " (" + id.Alias + ")"
}

// String returns the version as a keep line has it.
func (k Keep) String() string {
	if k.Whole {
		return k.Version.WriteString()
	}
	return k.Version.String()
}

// lines returns the lines of a retirement.
func (r Retirement) lines() []string {
	return append(slices.Clone(r.adopt), fmt.Sprintf("retired  %s %s", r.Key, r.Until.Format(time.RFC3339)))
}

// Inherit returns the unsigned text with the lasting lines of another one, and which of them it lacked. Replaced keys bring the rules
// that Replace gave them.
func Inherit(text []byte, from *File) (_ []byte, lacked Lasting, err error) {
	text, err = edit(text, "take over revocations, retirements and kept versions", func(f *File, d *document) error {
		lacked = f.Lacks(from)
		for _, id := range lacked.Revoked {
			d.revoke(f, id.Key)
		}
		for _, r := range lacked.Retired {
			d.remove("retired", r.Key.String())
			for _, line := range r.lines() {
				d.append(line)
			}
		}
		for _, theirs := range from.Invitations() {
			if ours, _ := f.Invitation(theirs.Key); from.marks(theirs, withdrawnPath) {
				d.withdraw(f, ours)
			}
		}
		return d.keep(f, len(d.lines), lacked.Keeps)
	})
	if err != nil {
		return nil, lacked, err
	}
	text, err = inheritPast(text, from)
	return text, lacked, err
}

// withForks returns the file that agents judge by until the forks are merged: the text in force, followed by their retirements and
// kept versions. Revocations count in every text anyway. A text without a parent is judged alone, as earlier releases do.
func (s *Signed) withForks(forks []*Signed) *File {
	if len(forks) == 0 || s.File.lineage == nil {
		return s.File
	}
	f, sides := s.File, []*File{s.File}
	var inherited strings.Builder
	for _, fork := range forks {
		lacked := f.Lacks(fork.File)
		var more strings.Builder
		for _, r := range lacked.Retired {
			fmt.Fprintln(&more, strings.Join(r.lines(), "\n"))
		}
		for _, k := range lacked.Keeps {
			fmt.Fprintln(&more, "keep", k)
		}
		with, err := ParseWithGuests(s.Text, inherited.String()+more.String())
		if err != nil { // together they are over a limit; the alarm remains
			continue
		}
		inherited.WriteString(more.String())
		f, sides = with, append(sides, fork.File)
		f.inherited, f.sides = inherited.String(), sides
	}
	return f
}

// reviewed returns the keep lines that count for each key that one side of a fork revokes and another does not. They are those of
// the revoking sides: the others kept their versions before anybody distrusted the key.
func (f *File) reviewed() map[record.PublicKey][]keepIndex {
	byKey := map[record.PublicKey][]keepIndex{}
	for _, side := range f.sides {
		keeps := indexKeeps(side.Keeps)
		for key := range side.revokedKeys() {
			byKey[key] = append(byKey[key], keeps)
		}
	}
	maps.DeleteFunc(byKey, func(_ record.PublicKey, keeps []keepIndex) bool { return len(keeps) == len(f.sides) })
	return byKey
}

// Implied returns the lines that the agent judges by beside the text and GuestLines: those of forks, revocations that only other
// texts have, and the end of invited hosts that are gone.
func (p *Policy) Implied() string {
	f := p.orNone().file
	var b strings.Builder
	b.WriteString(f.inherited)
	said := f.revokedKeys()
	for _, key := range slices.SortedFunc(maps.Keys(p.orNone().revoked), record.CompareKeys) {
		if !said[key] {
			fmt.Fprintln(&b, "revoke", key)
		}
	}
	for _, g := range p.Guests() {
		if !g.Until.IsZero() {
			fmt.Fprintln(&b, "retired", g.Key, g.Until.UTC().Format(time.RFC3339))
		}
	}
	return b.String()
}

// RemoveKeeps returns the unsigned text without these keep lines.
func RemoveKeeps(text []byte, keeps []Keep) ([]byte, error) {
	return edit(text, "remove kept versions", func(f *File, d *document) error {
		gone := (&File{Keeps: keeps}).keepSet()
		for _, k := range f.Keeps {
			if gone[Keep{Version: k.Version, Whole: k.Whole}] {
				d.lines[k.Line-1] = ""
			}
		}
		return nil
	})
}
