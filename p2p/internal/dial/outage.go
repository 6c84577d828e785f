package dial

import (
	"math/rand/v2"
	"time"
)

// A peer that is off is dialled for ever, every few seconds, so that a cut ends quickly (G11). By TCP that costs a few hundred bytes,
// but by QUIC 13 KB for each address. So QUIC is dialled when a knock there is answered, see nethost.Knocker. Now and then it is
// also dialled blindly, since a firewall may let a dial pass and no knock.

const (
	offAfter    = 5                // attempts without success, after which a peer seems to be off
	offAfterFor = 20 * time.Second // or after so long, if attempts are slow
	vainAfter   = 5                // answered knocks in a row without a connection: another host may have the address
	vainEvery   = 8                // then only one of so many attempts knocks
	blindAfter  = time.Minute      // from when the peer seems to be off
	blindEvery  = 8 * time.Minute

	// A peer that takes connections and does not finish the handshake is overloaded, and each attempt adds to that.
	slowAfter    = 5 * time.Second // of a handshake: a refusal comes sooner
	slowRestMost = 2 * time.Minute
)

// ways says which transports an attempt uses.
type ways int

const (
	allWays       ways = iota
	onlyTCP            // or tcpAndKnock, if the peer has no address for TCP
	tcpAndKnock        // and QUIC after an answer
	knockAndBlind      // tcpAndKnock, and without an answer QUIC briefly and at one address
)

// outage is a row of attempts without success. The zero value is none.
type outage struct {
	fails     int
	since     time.Time // when the first of them began
	reported  bool
	there     bool          // see result
	misled    bool          // the dial after an answer has failed, so answers mean nothing: a proxy may give them
	inVain    int           // knocks in a row that were answered
	blinds    int           // blind dials so far
	slowRest  time.Duration // after the last attempt, if the peer was too slow for it
	nextBlind time.Time     // zero: the peer has not seemed to be off yet
}

// fail counts an attempt.
func (o *outage) fail(began time.Time, r result) {
	if o.fails == 0 {
		o.since = began
	}
	o.fails++
	o.misled = o.misled || r.of.turn == returned
	if r.slow {
		bound := min(2*max(o.slowRest, slowAfter), slowRestMost)
		o.slowRest = bound*2/3 + rand.N(bound/3)
	} else {
		o.slowRest = 0
	}
	switch {
	case r.answered:
		o.inVain++
	case r.of.ways != onlyTCP:
		o.inVain = 0
	}
}

func (o *outage) seemsOff(now time.Time) bool {
	return o.fails >= offAfter || o.fails > 0 && now.Sub(o.since) >= offAfterFor
}

// choose returns the ways of an attempt that begins now.
func (o *outage) choose(now time.Time) ways {
	switch {
	case !o.seemsOff(now):
		return allWays
	case o.inVain >= vainAfter && o.fails%vainEvery != 0:
		return onlyTCP
	case o.nextBlind.IsZero(): // QUIC was tried just now
		o.nextBlind = now.Add(blindAfter)
		return tcpAndKnock
	case now.Before(o.nextBlind):
		return tcpAndKnock
	}
	o.nextBlind = now.Add(blindEvery)
	o.blinds++
	return knockAndBlind
}
