// Package mesh says up to which size all hosts of a network are connected, and in messages how a host reaches the other members.
package mesh

// Full is the default of p2p.Options.Connections: a host dials all other members if there are at most so many.
const Full = 64

// IsPartial reports whether a host with so many peers stays connected to only a few, and dials the others when it needs them.
func IsPartial(peers int) bool { return peers > Full }

// Way returns how a host with so many peers asks one that is not connected.
func Way(peers int) string {
	if IsPartial(peers) {
		return "on demand"
	}
	return "through relays"
}
