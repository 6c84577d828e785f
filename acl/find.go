package acl

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"syncagent/internal/record"
)

// This file finds the host that a user's word means. The full name of an invited host is its plain name and the end of its key.
// A host that replaces another one takes over that full name.

// ErrAmbiguous is wrapped when a word fits several hosts. The message lists them.
var ErrAmbiguous = errors.New("use the full name or the key of one of them")

// maxNamesakes bounds the hosts that an error lists: all hosts of an autoscaling group may have one name.
const maxNamesakes = 10

// MayBeCalled reports whether the alias has the form of a full name with this plain name. Only File.PlainNames can tell whether it is one.
func (id Identity) MayBeCalled(name string) bool {
	end, found := strings.CutPrefix(id.Alias, name[:min(len(name), record.MaxHeartbeatName)]+"-")
	return found && len(end) == keyEndLength && !strings.ContainsAny(end, "0OIl._-") // keys are written in base58
}

// PlainNames returns the plain names of the identities that have a full name, also if they have taken it over from another key.
func (f *File) PlainNames() map[record.PublicKey]string {
	ends := map[string]bool{}
	for key := range f.keys() {
		ends[keyEnd(key)] = true
	}
	names := map[record.PublicKey]string{}
	for _, id := range f.Identities {
		at := strings.LastIndexByte(id.Alias, '-')
		if at > 0 && ends[id.Alias[at:]] {
			names[id.Key] = id.Alias[:at]
		}
	}
	return names
}

// Find returns the key that a user's word means, in the one way in which all commands do: a key means itself, whatever names there
// are; any other word is the name of one of these identities, or at least four characters from the end of its key, or what a host calls
// itself that came by an invitation.
func Find(word string, among []Identity) (record.PublicKey, error) {
	key, err := find(word, among, func(id Identity) bool { return id.CallsItself(word) })
	if err == nil {
		return key, nil
	}
	// A list of members lacks the replaced keys, so only the form of an inherited name is left to go by.
	return find(word, among, func(id Identity) bool { return id.MayBeCalled(word) })
}

// Find returns the key that a word means to the text: see Find. If it fits several, retired ones do not count: a host that was
// installed again has the plain name of its old key. That is not so for a name that was cut: the retired host may be the only one that had it.
func (f *File) Find(word string) (record.PublicKey, error) {
	plain := f.PlainNames()
	called := func(id Identity) bool { return plain[id.Key] != "" && id.MayBeCalled(word) }
	key, err := find(word, f.Identities, called)
	if err == nil || len(word) > record.MaxHeartbeatName {
		return key, err
	}
	retired := make(map[record.PublicKey]bool, len(f.Retired))
	for _, r := range f.Retired {
		retired[r.Key] = true
	}
	present := slices.DeleteFunc(slices.Clone(f.Identities), func(id Identity) bool { return retired[id.Key] })
	key, errPresent := find(word, present, called)
	if errPresent == nil || errors.Is(errPresent, ErrAmbiguous) {
		return key, errPresent
	}
	return key, err
}

// find is Find with a function that reports whether the word is the plain name of an identity.
func find(word string, among []Identity, called func(Identity) bool) (record.PublicKey, error) {
	if LooksLikeKey(word) {
		return parseKey(word)
	}
	for _, means := range []func(Identity) bool{
		func(id Identity) bool { return word != "" && id.Alias == word },
		// A host chooses both its name and its key, so neither may win over the other.
		func(id Identity) bool {
			return len(word) >= 4 && strings.HasSuffix(id.Key.String(), word) || called(id)
		},
	} {
		found := map[record.PublicKey]bool{}
		var key record.PublicKey
		for _, id := range among {
			if means(id) {
				key, found[id.Key] = id.Key, true
			}
		}
		switch {
		case len(found) == 1:
			return key, nil
		case len(found) > 1:
			return record.PublicKey{}, ambiguous(word, among, found)
		}
	}
	return record.PublicKey{}, fmt.Errorf("no identity is named %s", quote(word))
}

// ambiguous returns the error that lists the found keys, each with the first name that it has among the identities.
func ambiguous(word string, among []Identity, found map[record.PublicKey]bool) error {
	var lines strings.Builder
	listed := map[record.PublicKey]bool{}
	for _, id := range among {
		if found[id.Key] && !listed[id.Key] && len(listed) < maxNamesakes {
			listed[id.Key] = true
			fmt.Fprintf(&lines, "\n  %s %s", id.Alias, id.Key)
		}
	}
	return fmt.Errorf("%d hosts are called %s: %w%s", len(found), word, ErrAmbiguous, lines.String())
}

// FindRevoked returns the revoked key that a word meant before, by the comment that Revoke writes. Of several, it returns the last.
func FindRevoked(text []byte, word string) (key record.PublicKey, found bool) {
	for line := range strings.Lines(string(text)) {
		statement, alias, _ := strings.Cut(line, formerNameMark)
		id, revokes := strings.CutPrefix(statement, "revoke ")
		if !revokes {
			continue
		}
		revoked, err := parseKey(strings.TrimSpace(id))
		if err != nil {
			continue
		}
		meant, err := Find(word, []Identity{{Alias: strings.TrimSpace(alias), Key: revoked}})
		if err == nil && meant == revoked {
			key, found = revoked, true
		}
	}
	return key, found
}
