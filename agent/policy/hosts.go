package policy

import (
	"slices"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/inforce"
	"syncagent/internal/record"
	"syncagent/internal/text/printable"
)

// FindKey returns the key that a word means.
func FindKey(p *inforce.Policy, word string) (record.PublicKey, error) {
	key, err := p.All.Find(word)
	if err != nil {
		return key, usagef("%v", err).WithHint("`syncagent hosts` lists the hosts; you can also use a peer ID")
	}
	return key, nil
}

// IsInvitation reports whether a key is that of an invitation.
func IsInvitation(p *inforce.Policy, key record.PublicKey) bool {
	_, is := p.File.Invitation(key)
	return is
}

// textToEdit returns the text in force for a change of one host. A host that came by an invitation has lines of its own in it, so that it
// stays what it is.
func textToEdit(p *inforce.Policy, word string) (text []byte, key record.PublicKey, err error) {
	key, err = FindKey(p, word)
	if err == nil {
		text, err = acl.Adopt(p.Text, p.All, key)
	}
	return text, key, err
}

// unlessInForce returns nil for the text in force.
func unlessInForce(p *inforce.Policy, text []byte) []byte {
	if string(text) == string(p.Text) {
		return nil
	}
	return text
}

// RefuseNamesakes returns the error for a name that may mean any of these hosts.
func RefuseNamesakes(why string, hosts []acl.Identity) *api.Error {
	var lines []string
	for _, id := range hosts {
		lines = append(lines, id.Alias+" "+id.Key.String())
	}
	return api.Errorf(api.CodePrecondition, "%s", printable.Listed(why, lines))
}

// isHost reports whether a `peer` rule covers an identity, even if that is retired. Any other identity is a job or a person.
func isHost(f *acl.File, alias string) bool {
	return slices.ContainsFunc(f.Rules, func(r acl.Rule) bool {
		return r.Op == acl.Peer && (r.Subject == "*" || r.Subject == alias || inGroup(f, r.Subject, alias))
	})
}

func inGroup(f *acl.File, group, alias string) bool {
	return slices.ContainsFunc(f.Groups, func(g acl.Group) bool { return g.Name == group && slices.Contains(g.Members, alias) })
}

// Revokes reports whether a text revokes a key.
func Revokes(f *acl.File, key record.PublicKey) bool {
	return slices.ContainsFunc(f.Revoked, func(r acl.KeyLine) bool { return r.Key == key })
}
