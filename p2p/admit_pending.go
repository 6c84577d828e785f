package p2p

import (
	"syncagent/p2p/internal/pending"
)

// Waiting is a host that tries to connect and is no member.
type Waiting = pending.Host

// Waiting returns the hosts that tried to connect within the last minutes and are no members, the first one first.
func (n *Node) Waiting() []Waiting {
	if !n.isRunning() {
		return nil
	}
	return n.admission.pending.List(n.replica.Rights().Member)
}
