package acl

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"syncagent/internal/record"
)

// ErrTooManyKeeps is wrapped when a text would keep more versions than MaxKeeps.
var ErrTooManyKeeps = fmt.Errorf("more than %d kept versions", MaxKeeps)

// AliasOf returns the name of a key, empty if it has none.
func (f *File) AliasOf(key record.PublicKey) string {
	for _, id := range f.Identities {
		if id.Key == key {
			return id.Alias
		}
	}
	return ""
}

// KeyOf returns the key that has exactly this name.
func (f *File) KeyOf(alias string) (record.PublicKey, bool) {
	i := slices.IndexFunc(f.Identities, func(id Identity) bool { return id.Alias == alias })
	if i < 0 || LooksLikeKey(alias) { // see CheckAlias
		return record.PublicKey{}, false
	}
	return f.Identities[i].Key, true
}

// HasKey reports whether any line names a key: as an identity, or as former, retired or revoked.
func (f *File) HasKey(key record.PublicKey) bool {
	has := func(k KeyLine) bool { return k.Key == key }
	return f.AliasOf(key) != "" || f.retired(key) || slices.ContainsFunc(f.Former, has) || slices.ContainsFunc(f.Revoked, has)
}

// Revoke returns the unsigned text with all writes of the key voided but the kept versions. The identity line becomes the
// revoke line, and its name leaves the groups and is free for another key: rules that name it give nothing to anybody
// until then. Tests of the name become comments, for they would fail. Comments and layout stay. Tests of groups may fail
// afterwards; a revocation does not wait for that. It fails for an invalid text and more than MaxKeeps kept versions.
func Revoke(text []byte, key record.PublicKey, keeps []Keep) ([]byte, error) {
	return edit(text, "revoke", func(f *File, d *document) error {
		return d.keep(f, d.revoke(f, key)+1, keeps)
	})
}

// revoke makes the edits of Revoke but for the kept versions, and returns the number of the revoke line.
func (d *document) revoke(f *File, key record.PublicKey) int {
	alias := f.AliasOf(key)
	line := "revoke   " + key.String() + formerNameComment(alias)
	d.removePast(f, key)
	at := d.replaceIdentity(key, line)
	d.remove("former", key.String())
	d.remove("retired", key.String())
	if alias != "" {
		d.removeMember(alias)
		d.removeTests(alias)
	}
	switch {
	case at >= 0:
		return at
	case slices.ContainsFunc(f.Revoked, func(k KeyLine) bool { return k.Key == key }):
		return d.last("revoke", key.String())
	}
	return d.append(line)
}

// RevokedAs reports whether a text revokes a key that had this name, by the comment that Revoke writes.
func RevokedAs(text []byte, alias string) bool {
	for line := range strings.Lines(string(text)) {
		if alias != "" && strings.HasPrefix(line, "revoke ") && strings.HasSuffix(strings.TrimSpace(line), formerNameComment(alias)) {
			return true
		}
	}
	return false
}

// AddKeeps returns the unsigned text with further kept versions.
func AddKeeps(text []byte, keeps []Keep) ([]byte, error) {
	return edit(text, "keep", func(f *File, d *document) error {
		at := d.last("keep", "") + 1
		if at == 0 {
			at = len(d.lines)
		}
		return d.keep(f, at, keeps)
	})
}

// Retire returns the unsigned text with the key retired: it is known to be destroyed, has no rights any more, and what it
// wrote up to then stays. Its identity line and rules stay, for they say what it might write.
func Retire(text []byte, key record.PublicKey, until time.Time) ([]byte, error) {
	return edit(text, "retire", func(f *File, d *document) error {
		i, _ := f.Invitation(key)
		if d.withdraw(f, i) && !i.Until.After(until) {
			return nil // it has expired, and keeps that date
		}
		return d.retire(f, key, until)
	})
}

func (d *document) retire(f *File, key record.PublicKey, until time.Time) error {
	switch {
	case f.AliasOf(key) == "":
		return fmt.Errorf("no identity line names %s: only a known key can be retired", key)
	case slices.ContainsFunc(f.Invitations(), func(i Invitation) bool { return i.Key == key && i.Until.After(until) }): // it ends earlier
	case f.retired(key):
		return fmt.Errorf("%s is retired already", key)
	}
	d.remove("retired", key.String())
	d.insert(d.last("identity", f.AliasOf(key))+1, fmt.Sprintf("retired  %s %s", key, until.UTC().Format(time.RFC3339)))
	return nil
}

func (f *File) retired(key record.PublicKey) bool {
	return slices.ContainsFunc(f.Retired, func(r Retired) bool { return r.Key == key })
}

// Replace returns the unsigned text with the name of an identity given to another key, as for a host that was installed anew.
// The old key is retired and gets another name, with the same groups and with the write rules that depended on its name. So what
// it wrote until then stays. If the text has the new key as an invited host, that keeps its groups and rules.
func Replace(text []byte, id Identity, until time.Time) ([]byte, error) {
	return edit(text, "replace "+id.Alias, func(f *File, d *document) error {
		at := slices.IndexFunc(f.Identities, func(o Identity) bool { return o.Alias == id.Alias })
		if at < 0 {
			return fmt.Errorf("no identity is named %s", quote(id.Alias))
		}
		old := f.Identities[at].Key
		if !f.retired(old) {
			if err := d.retire(f, old, until); err != nil {
				return err
			}
		}
		heir := Identity{Alias: f.AliasOf(id.Key), Key: id.Key}
		if _, invited := heir.PlainName(); invited && !f.retired(id.Key) {
			d.merge(f, heir.Alias, id.Alias)
		}
		d.remove("former", id.Key.String()) // as after a revert of this replacement
		former := Identity{Alias: f.freeAlias(id.Alias), Key: old}
		d.insert(d.replaceIdentity(old, former.String()), id.String())
		for _, g := range f.Groups {
			if slices.Contains(g.Members, id.Alias) && !f.lists(g.Name, former.Alias) {
				d.addMember(g.Name, former.Alias)
			}
		}
		d.removePast(f, old)
		for _, prefix := range f.writesByName(id.Alias) {
			d.addPast(former.Alias, prefix)
		}
		return nil
	})
}

// merge removes an identity, and gives its groups, rules and tests to another name.
func (d *document) merge(f *File, from, into string) {
	d.remove("identity", from)
	d.removeMember(from)
	for _, g := range f.Groups {
		if slices.Contains(g.Members, from) && !f.lists(g.Name, into) {
			d.addMember(g.Name, into)
		}
	}
	for i, line := range d.lines {
		fields := fieldsOf(strings.TrimRight(line, "\r\n"))
		if n := slices.IndexFunc(fields, func(w field) bool { return w.text == from }); n >= 0 {
			d.lines[i] = line[:fields[n].at] + into + line[fields[n].at+len(from):]
		}
	}
}

// oldMark and a number follow the name of a key that Replace has replaced.
const oldMark = "-old"

// Successor returns the key that has the name which Replace has taken from k. It knows that by the name that k got, so it must give no rights.
func (p *Policy) Successor(k record.PublicKey) (record.PublicKey, bool) {
	name, number, _ := strings.CutLast(p.Alias(k), oldMark)
	if _, err := strconv.ParseUint(number, 10, 32); err != nil || p.Live(k) || p.Revoked(k) {
		return record.PublicKey{}, false
	}
	return p.KeyOf(name)
}

// freeAlias returns a name for the key that has had alias. No line has it yet: a forgotten rule could make void writes count.
func (f *File) freeAlias(alias string) string {
	taken := f.NameSet()
	for n := 1; ; n++ {
		end := oldMark + strconv.Itoa(n)
		free := alias[:min(len(alias), MaxAlias-len(end))] + end
		if !taken[free] {
			return free
		}
	}
}

// keys returns all keys that a line names.
func (f *File) keys() map[record.PublicKey]bool {
	named := map[record.PublicKey]bool{}
	for _, id := range f.Identities {
		named[id.Key] = true
	}
	for _, lines := range [][]KeyLine{f.Former, f.Revoked} {
		for _, k := range lines {
			named[k.Key] = true
		}
	}
	for _, r := range f.Retired {
		named[r.Key] = true
	}
	return named
}

// KeepFormer returns the unsigned text with what must not be forgotten of the one before: revoke lines, which count for
// ever, as Revoke writes them, and a former line for each key that before names and text does not. Agents that meet old
// blocks of such a key then know it, and do not take them for a stranger's.
func KeepFormer(text []byte, before *File) ([]byte, error) {
	if before == nil {
		return Unsigned(text), nil
	}
	return edit(text, "keep former keys", func(f *File, d *document) error {
		known := f.keys()
		for _, k := range before.Revoked {
			known[k.Key] = true
			said := slices.ContainsFunc(f.Revoked, func(o KeyLine) bool { return o.Key == k.Key })
			if !said || f.AliasOf(k.Key) != "" {
				d.revoke(f, k.Key)
			}
		}
		gone := slices.Clone(before.Identities) // without a name if it had none
		for _, k := range before.Former {
			gone = append(gone, Identity{Key: k.Key})
		}
		for _, r := range before.Retired {
			gone = append(gone, Identity{Key: r.Key})
		}
		for _, id := range gone {
			if !known[id.Key] {
				known[id.Key] = true
				d.append("former   " + id.Key.String() + formerNameComment(id.Alias))
			}
		}
		return nil
	})
}

// append adds a line at the end and returns its number.
func (d *document) append(line string) int {
	d.insert(len(d.lines), line)
	return len(d.lines) - 1
}

// replaceIdentity puts another statement in place of the identity line of a key. It returns the number of the line, -1 if there is none.
func (d *document) replaceIdentity(key record.PublicKey, line string) int {
	id := key.String()
	for i := range d.lines {
		if f := d.statement(i, "identity"); len(f) > 2 && f[2].text == id {
			d.lines[i] = line + d.end()
			return i
		}
	}
	return -1
}

// remove deletes the statements whose first value is this.
func (d *document) remove(word, value string) {
	for i := range slices.Backward(d.lines) {
		if f := d.statement(i, word); len(f) > 1 && f[1].text == value {
			d.lines = slices.Delete(d.lines, i, i+1)
		}
	}
}

// removeMember takes an alias out of all groups. A group stays, if need be empty.
func (d *document) removeMember(alias string) {
	for i := range d.lines {
		f := d.statement(i, "group")
		for n := len(f) - 1; n >= 2; n-- {
			if f[n].text != alias {
				continue
			}
			end := f[n].at + len(alias)
			start := f[n-1].at + len(f[n-1].text)
			d.lines[i] = d.lines[i][:start] + d.lines[i][end:]
		}
	}
}

// removeTests makes comments of the tests of an alias.
func (d *document) removeTests(alias string) {
	for i := range d.lines {
		if f := d.statement(i, "test"); len(f) > 2 && f[2].text == alias {
			d.lines[i] = "# " + alias + " is revoked: " + d.lines[i]
		}
	}
}

// keep adds keep lines before the line number at, without those that are there.
func (d *document) keep(f *File, at int, keeps []Keep) error {
	var lines []string
	for _, k := range f.lackedKeeps(keeps) {
		lines = append(lines, "keep     "+k.String()+d.end())
	}
	if n := len(f.Keeps) + len(lines); n > MaxKeeps {
		return fmt.Errorf("%w (%d)", ErrTooManyKeeps, n)
	}
	if len(lines) == 0 {
		return nil
	}
	d.endLine(at - 1)
	d.lines = slices.Insert(d.lines, at, lines...)
	return nil
}

// ParseKeeps reads a list of versions to keep: the first word of each line, as `syncagent acl revoke --since` prints
// them. Empty lines and what follows a # do not count.
func ParseKeeps(text []byte) ([]Keep, error) {
	var keeps []Keep
	rest := string(text)
	for n := 1; rest != ""; n++ {
		var line string
		line, rest = nextLine(rest)
		fields := fieldsOf(line)
		if len(fields) == 0 {
			continue
		}
		v, whole, err := record.ParseVersion(fields[0].text)
		if err != nil {
			return nil, fmt.Errorf("line %d: its first word is no version", n) // a wrong file may hold secrets
		}
		keeps = append(keeps, Keep{Version: v, Whole: whole})
	}
	return keeps, nil
}
