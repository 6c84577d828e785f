package dial

import "time"

// The addresses of a member are *unproven* if no connection with it has used one of them. Behind NAT they are private, and a dial from
// another site never succeeds. So attempts at such a member become rare. That delays few connections: a host dials all members when it
// starts, and a member whose addresses have changed. Bootstrap addresses and proven ones never rest, and they end a cut (G11).

const (
	unprovenGrowth = 8                // times the length of the outage so far
	unprovenGap    = 20 * time.Second // between the attempts at all such members, in the end
	unprovenLeast  = time.Minute      // the final rest if they are few, and of one that a caller needs
)

// proof says what earlier connections have shown about the addresses of a member.
type proof int

const (
	proven       proof = iota // one has used such an address
	neverMet                  // there was none
	metElsewhere              // they used other addresses, as with NAT
)

// restsUnproven reports whether a member has failed for long enough to be dialled rarely.
func (p *plan) restsUnproven(m member) bool {
	if m.proof == proven {
		return false
	}
	st := p.states[string(m.id)]
	return st != nil && st.fails > 0 && st.last.Sub(st.since) >= offAfterFor
}

// countUnproven returns for how many members restsUnproven holds.
func (p *plan) countUnproven() (count int) {
	for _, m := range p.members {
		if p.restsUnproven(m) {
			count++
		}
	}
	return count
}

// unprovenRest returns the least time between two attempts at one of so many resting members. A host that is cut off keeps trying those
// that it has never met, about one at a time: they may be its only way.
func unprovenRest(m member, st *state, among int, cutOff bool) time.Duration {
	rest := min(unprovenGrowth*st.last.Sub(st.since), max(time.Duration(among)*unprovenGap, unprovenLeast))
	rest += rest / 256 * time.Duration(m.rank[len(m.rank)-1]) // up to twice that, so that the attempts drift apart
	if m.needed {
		rest = min(rest, unprovenLeast)
	}
	if cutOff && m.proof == neverMet {
		rest = min(rest, time.Duration(among)*redialMax, restMost)
	}
	return rest
}
