package dial

import (
	"slices"
	"sync"
	"time"
)

// turn says how an attempt that is due gets to begin.
type turn int

const (
	atOnce   turn = iota // a bootstrap address, or a member that a caller waits for
	lostLast             // see lostFew
	returned             // a peer that has answered, see plan.knockFirst
	queued               // all others
	turns
)

const (
	pacedAbove  = 24 // members
	settledFrom = 10 // connections, or as many as the host wants links

	// An attempt at a host that is off or silent takes up to 15 seconds. It gives up its place sooner.
	stallAfter   = 2 * time.Second
	stallSettled = 5 * time.Second
	maxAttempts  = 64 // with or without a place

	rushGap = 12 * time.Second
)

// limit says how fast the attempts of one turn begin.
type limit struct {
	places   int           // attempts at a time
	placeFor time.Duration // then an attempt goes on without its place
	gap      time.Duration // the least time between two
}

// limit returns the limit of a host with so many connections.
//
// A *settled* host gets every write, so further connections can wait. If it kept dialling all members that it misses, thousands of
// handshakes would begin at the end of a cut, and hold up the sync for which one connection is enough.
func (p *plan) limit(t turn, connected int) limit {
	l := limit{places: 16, placeFor: stallAfter}
	switch {
	case p.isSettled(connected) && t == lostLast:
		l = limit{places: 2, placeFor: stallSettled, gap: p.load.gap}
	case p.isSettled(connected):
		l = limit{places: 1, placeFor: stallSettled, gap: p.load.gap}
	case p.isPaced(connected):
		l = limit{places: 4, placeFor: stallAfter, gap: p.load.gap}
	}
	if p.load.rush && connected > 0 && t == queued { // the first connections of the new hosts matter more
		l.gap = rushGap
		if p.isPartial() { // so that all hosts together make no more handshakes than in a smaller network
			l.gap *= time.Duration(connected * p.size() / p.connections)
		}
	}
	return l
}

// pace returns the word by which the log names the rate limit of a connection attempt, see plan.limit. The limit depends on the
// attempt's turn and on the number of connected hosts. It applies in addition to the pause between two attempts at the same host.
func (p *plan) pace(t turn, connected int) string {
	switch {
	case t == atOnce:
		return "at-once"
	case p.load.rush:
		return "rush"
	case p.isSettled(connected):
		return "settled"
	case p.isPaced(connected):
		return "paced"
	}
	return "free"
}

func (p *plan) isSettled(connected int) bool {
	return p.size() > pacedAbove && connected >= min(settledFrom, p.wantedLinks())
}

// isPaced reports whether a host with so many connections begins its attempts one by one.
func (p *plan) isPaced(connected int) bool {
	return p.load.rush || p.isSettled(connected) || (p.size() > pacedAbove && p.load.gap > 0)
}

func (p *plan) isBusy() bool { return p.load.busy && p.size() > pacedAbove }

// admit returns those of the ready attempts of a turn that may begin now, and when to ask again.
func (p *plan) admit(t turn, ready []attempt, connected int, now time.Time) (due []attempt, next time.Duration) {
	if t == atOnce || len(ready) == 0 {
		return ready, lookEvery
	}
	l := p.limit(t, connected)
	free, running := l.places, 0
	for _, st := range p.states {
		if st.began.IsZero() || st.turn != t {
			continue
		}
		running++
		if now.Sub(st.began) < l.placeFor {
			free--
		}
	}
	free = min(free, maxAttempts-running, len(ready))
	if free <= 0 {
		return nil, lookEvery // or until one ends
	}
	slices.SortStableFunc(ready, inQueueOrder)
	if t != queued { // only a success is followed by the gap: attempts into a cut cost the others nothing
		if wait := l.gap - now.Sub(p.lastFound); wait > 0 {
			return nil, wait
		}
		return ready[:free], lookEvery
	}
	if l.gap == 0 {
		return ready[:free], lookEvery
	}
	if p.load.rush && p.isPartial() && connected > 0 && p.lastQueued.IsZero() { // the others would refuse this new host yet
		p.lastQueued = now
	}
	if wait := l.gap - now.Sub(p.lastQueued); wait > 0 {
		return nil, wait
	}
	p.lastQueued = now
	return ready[:1], l.gap
}

func inQueueOrder(a, b attempt) int {
	switch {
	case a.mayWait == b.mayWait:
		return a.state.queueOrder().Compare(b.state.queueOrder())
	case a.mayWait:
		return +1
	}
	return -1
}

// queueOrder orders the attempts that are due. First attempts go first, and keep their random order: if the member that is known longest
// went first, all hosts would dial the same.
func (st *state) queueOrder() time.Time {
	if st.last.IsZero() {
		return time.Time{}
	}
	return st.next
}

func (st *state) stalled(now time.Time) bool {
	return !st.began.IsZero() && now.Sub(st.began) >= stallAfter
}

// load says how much the network has to do.
type load struct {
	rush bool          // see Options.Rush
	gap  time.Duration // see stopwatch
	busy bool          // handshakes take busyFrom or longer
}

const (
	idleTakes = 20 * time.Millisecond // at most, for a connection between idle hosts
	gapFactor = 20                    // times what it takes beyond that
	maxGap    = 10 * time.Second
	busyFrom  = 150 * time.Millisecond
	paceFor   = 15 * time.Second // after the last connection; while none comes about, as in a cut, attempts cost the others nothing
)

// stopwatch derives the gap between attempts from how long connections take at present. When many hosts start together, handshakes would
// otherwise wait for each other until they time out, and be made again. Between idle hosts there is hardly a gap.
//
// The zero value is ready, and safe for concurrent use.
type stopwatch struct {
	mu   sync.Mutex
	took time.Duration // a moving average
	at   time.Time     // of the last connection
}

// note takes the time that a new connection took, without the round trips of its line.
func (w *stopwatch) note(took time.Duration, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.Sub(w.at) < paceFor {
		took = (took + w.took) / 2
	}
	w.took = took
	w.at = now
}

// load returns the load. A rush keeps the last figure fresh: a host makes hardly any connections then, and must not make them all at once
// after it.
func (w *stopwatch) load(rush bool, now time.Time) load {
	w.mu.Lock()
	defer w.mu.Unlock()
	if rush {
		w.at = now
	}
	l := load{rush: rush}
	if now.Sub(w.at) < paceFor {
		l.gap = min(time.Millisecond+gapFactor*max(0, w.took-idleTakes), maxGap)
		l.busy = w.took >= busyFrom
	}
	return l
}
