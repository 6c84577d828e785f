// Package fake has stand-ins for the store, the network, the mirrors and the rights of callers, for the tests of packages kv, fleet
// and server. They live in memory, and block only where the real part waits for a change or for a host that is away.
package fake

import (
	"crypto/ed25519"

	"syncagent/acl"
	"syncagent/internal/record"
)

// OnlyBelow is the access.Rights of a caller, by prefixes. Later replaces Read when the serial of the policy is above 1.
type OnlyBelow struct{ Read, Write, Later []string }

// MayRead implements access.Rights.
func (o OnlyBelow) MayRead(p *acl.Policy, path string) bool {
	if p.Serial() > 1 {
		return record.AnyCovers(o.Later, path)
	}
	return record.AnyCovers(o.Read, path)
}

// MayWrite implements access.Rights.
func (o OnlyBelow) MayWrite(_ *acl.Policy, path string) bool { return record.AnyCovers(o.Write, path) }

// ClientKey returns the same key for the same name.
func ClientKey(name byte) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed([]byte{31: name})
}
