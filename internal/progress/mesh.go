package progress

// FullMesh is the default of p2p.Options.Connections: a host dials all other members if there are at most so many.
const FullMesh = 64

// IsPartialMesh reports whether a host with so many peers stays connected to only a few, and dials the others when it needs them.
func IsPartialMesh(peers int) bool { return peers > FullMesh }

// WayToAsk returns how a host with so many peers asks one that is not connected.
func WayToAsk(peers int) string {
	if IsPartialMesh(peers) {
		return "on demand"
	}
	return "through relays"
}
