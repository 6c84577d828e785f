package access

import (
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/internal/record"
)

// A name in a certificate depends on an authority that only this agent trusts. So the policy can let it read, and only this agent's
// local rules can let it write. The agent then signs, as it does for a user of its host.

// IsCertificateName reports whether LocalRule.User means a name in a client certificate, even an invalid one. No user of a host has a
// colon in its name.
func IsCertificateName(user string) bool {
	return strings.HasPrefix(user, "cn:") || strings.HasPrefix(user, "spiffe:")
}

// subjectRights are those of the names in a certificate.
type subjectRights struct {
	names []string
	local localRights       // the rules for these names
	key   *record.PublicKey // of the certificate; nil unless it is an Ed25519 key
}

func (s subjectRights) MayRead(p *acl.Policy, path string) bool {
	byPolicy := slices.ContainsFunc(s.names, func(name string) bool { return p.MaySubjectRead(name, path) })
	return byPolicy || s.local.MayRead(p, path)
}

func (s subjectRights) MayWrite(p *acl.Policy, path string) bool { return s.local.MayWrite(p, path) }

// Extend returns a caller from Certificate with the rights to read and write that the rules add for its names. An identity gains nothing,
// because no authority vouches for the names in its certificate.
func (l LocalRules) Extend(c *Caller) *Caller {
	rights, byName := c.Rights.(subjectRights)
	if !byName {
		return c
	}
	text := c.Name
	for _, r := range l {
		if slices.Contains(rights.names, r.subject) {
			rights.local = append(rights.local, r)
			text += "\n" + r.text
		}
	}
	return &Caller{Name: c.Name, Rights: rights, Mark: markOf(text)}
}

// ByName reports whether the caller is known by the names in its certificate. Key is that of the certificate, or nil if no identity
// could have it.
func (c *Caller) ByName() (key *record.PublicKey, ok bool) {
	rights, ok := c.Rights.(subjectRights)
	return rights.key, ok
}

// ByCertificate reports whether the caller has come over TLS, with an identity key or a name.
func (c *Caller) ByCertificate() bool {
	switch c.Rights.(type) {
	case identityRights, subjectRights:
		return true
	}
	return false
}

// Prefixes returns the prefixes that have rules in the policy, or local rules for the names in the caller's certificate.
func (c *Caller) Prefixes(p *acl.Policy) []string {
	prefixes := slices.Collect(p.Prefixes())
	rights, _ := c.Rights.(subjectRights)
	for _, r := range rights.local {
		for _, path := range r.paths {
			if !slices.Contains(prefixes, path.prefix) {
				prefixes = append(prefixes, path.prefix)
			}
		}
	}
	return prefixes
}
