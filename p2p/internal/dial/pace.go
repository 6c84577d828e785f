package dial

import (
	"sync"
	"time"
)

// Six signals mean "overloaded". They were tuned together, with a hundred agents on two cores. "Took" is the moving average of the time
// that new connections need beyond their round trips, and a large network has more than pacedAbove members.
//
//	signal           is set                               effect
//	rush             while members are being added, and   a connected host begins an attempt every gapInRush, and
//	(p2p/rush.go)    8 have new addresses                 leaves further bootstrap hosts alone; hints, records, roll call
//	                                                      and spokes wait, but see rollCall.askSome
//	busy             while took >= busyFrom               in a large network, a connected host leaves untried bootstrap hosts
//	                                                      alone, silent peers get more time, and roll call and spokes wait
//	wasBusy          for busyFor after busy or rush       a large network stays paced; a host that has connsWhenBusy, and does
//	                                                      not dial all members, adds one for each lane every busyGap
//	slow             while took >= slowFrom               the first paced attempt at a peer leaves out QUIC
//	crowded          if the last handshake of strangers   a new host asks one bootstrap host at a time, and waits for it
//	(p2p.handshaker) needed a second to prove a key
//	probesSuspended  while all bootstrap hosts are too    bootstrap addresses without a peer ID are not dialled; see
//	(p2p.gater)      busy, or one sends the first sync    Options.MayProbe

const (
	pacedAbove = 24               // members
	paceFor    = 15 * time.Second // after the last connection; while none comes about, as in a cut, attempts cost the others nothing
	maxGap     = 10 * time.Second
	slowFrom   = time.Second           // for a connection by TCP: then QUIC would soon join each attempt, and double its cost
	idleTakes  = 20 * time.Millisecond // at most, for a connection between idle hosts
	gapFactor  = 20                    // times what it takes beyond that
	busyFrom   = 150 * time.Millisecond
	busyFor    = 5 * time.Minute // see load.wasBusy

	// With so many connections a host gets every write. It makes further ones with fewer attempts at once. In a rush it makes hardly any:
	// while many hosts join, their first connections matter more.
	connsForGossip = 3
	atOnceAtFirst  = 4
	atOnce         = 2
	rushGap        = 12 * time.Second
)

// pace spaces the attempts of a large network by how long connections take at present. When many hosts start together, handshakes would
// otherwise wait for each other until they time out, and be made again. Between idle hosts there is hardly a gap.
//
// The zero value is ready, and safe for concurrent use.
type pace struct {
	mu   sync.Mutex
	took time.Duration // a moving average
	at   time.Time     // of the last connection
	busy time.Time     // when the average was last above busyFrom, or there was a rush
}

// load is what the last connections say about the network.
type load struct {
	gap     time.Duration // the least time between two attempts
	slow    bool
	busy    bool
	wasBusy bool // within busyFor
}

// note takes the time that a new connection took, without the round trips of its line.
func (p *pace) note(took time.Duration, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.at) < paceFor {
		took = (took + p.took) / 2
	}
	p.took = took
	p.at = now
	if took >= busyFrom {
		p.busy = now
	}
}

// noteRush counts the network as busy, and keeps the last figure fresh. A host makes hardly any connections in a rush, and must not
// make them all at once after it.
func (p *pace) noteRush(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.at = now
	p.busy = now
}

func (p *pace) load(now time.Time) load {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := load{wasBusy: now.Sub(p.busy) < busyFor}
	if now.Sub(p.at) < paceFor {
		l.gap = min(time.Millisecond+gapFactor*max(0, p.took-idleTakes), maxGap)
		l.busy = p.took >= busyFrom
		l.slow = p.took >= slowFrom
	}
	return l
}

// isPaced reports whether a host with so many connections begins its attempts one by one.
func (p *plan) isPaced(connected int) bool {
	loaded := p.gap > 0 || p.wasBusy && connected >= connsForGossip
	return p.rush || loaded && p.size() > pacedAbove
}

// gapInRush returns the time between two attempts in a rush. In a partial network it grows with the members, so that all hosts together
// make no more handshakes than in a smaller one.
func (p *plan) gapInRush(connected int) time.Duration {
	if !p.isPartial() {
		return rushGap
	}
	gap := rushGap
	if connected >= connsForGossip {
		gap = busyGap
	}
	return gap * time.Duration(p.size()) / time.Duration(p.connections)
}

// isCalm reports whether the next attempt is far off, and none is under way or has failed. Each look goes through the members, so a calm
// host looks less often.
func (p *plan) isCalm(connected int) bool {
	if connected == 0 || !p.isPartial() || p.laneGap(connected) < rushGap {
		return false
	}
	for _, st := range p.states {
		if !st.began.IsZero() || st.fails > 0 {
			return false
		}
	}
	return true
}

// untilNextAttempt returns how long an attempt has to wait in a large network, of which so many hosts are connected.
func (p *plan) untilNextAttempt(connected int, now time.Time) time.Duration {
	gap, places := p.gap, atOnceAtFirst
	if connected >= connsForGossip {
		places = atOnce
	}
	if p.rush && connected > 0 {
		gap = p.gapInRush(connected)
		if p.isPartial() && p.lastPaced.IsZero() { // the others have not heard of this host yet, and would refuse it
			p.lastPaced = now
		}
	}
	for _, st := range p.states {
		if !st.began.IsZero() && !st.stalled(now) && !st.seemsOff(now) {
			places--
		}
	}
	if places <= 0 {
		return lookEvery // or until one ends
	}
	return gap - now.Sub(p.lastPaced)
}
