package dial

import "time"

// A peer that is off is dialled for ever, and by TCP every few seconds: that costs a few hundred bytes, and ends a cut quickly (G11).
// One attempt by QUIC sends 13 KB to each address. So QUIC is tried regularly only if the last connection needed it.

const (
	offAfter    = 5                // attempts without success, after which a peer seems to be off
	offAfterFor = 20 * time.Second // or after so long, if attempts are slow
	quicEvery   = 8                // attempts at a peer that needed QUIC
	knockMin    = time.Minute      // between two knocks; the pause is as long as the outage so far
	knockMax    = 8 * time.Minute
)

// ways says which transports an attempt uses.
type ways int

const (
	allWays     ways = iota
	onlyTCP          // unless the peer has no such address
	tcpAndKnock      // and then QUIC, briefly and at one address
)

// outage is a row of attempts without success. The zero value is none.
type outage struct {
	fails     int
	since     time.Time // when the first of them began
	knocks    int
	nextKnock time.Time // zero: the peer has not seemed to be off yet
}

// fail counts an attempt.
func (o *outage) fail(began time.Time) {
	if o.fails == 0 {
		o.since = began
	}
	o.fails++
}

func (o *outage) seemsOff(now time.Time) bool {
	return o.fails >= offAfter || o.fails > 0 && now.Sub(o.since) >= offAfterFor
}

// choose returns the ways of an attempt that begins now.
func (o *outage) choose(neededQUIC bool, now time.Time) ways {
	switch {
	case !o.seemsOff(now), neededQUIC && (o.fails < offAfter || o.fails%quicEvery == 0):
		return allWays
	case neededQUIC, now.Before(o.nextKnock):
		return onlyTCP
	}
	first := o.nextKnock.IsZero()
	o.nextKnock = now.Add(min(max(now.Sub(o.since), knockMin), knockMax))
	if first { // QUIC was tried just now
		return onlyTCP
	}
	o.knocks++
	return tcpAndKnock
}
