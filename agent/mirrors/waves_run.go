package mirrors

import (
	"context"
	"time"

	"syncagent/internal/alarmcode"
	"syncagent/sync/mirror"
)

// This file connects a mirror with its two gates, at which changes wait until other hosts have run them (waves.go). The first gate
// gets the mirror's change. The second one gets the values with a TTL that the mirror has set aside while that change is stopped.
//
// In each round, the gates do three things. carrier.go has the whole path.
//
//  1. note tells them the state of the mirror.
//  2. newRound has each of them decide whether what waits may go live (waves_decide.go).
//  3. ruling sums that up for the mirror.

// round is the answer of both gates to one state of their mirror. One goroutine uses it. The zero value says nothing.
type round struct {
	gate          *waveGate // the first one
	lacks         changes
	change, aside decision
	// While a gate asks other hosts, its channel is not nil. It is closed when the gate has a new decision.
	looked, lookedAside <-chan struct{}
}

// newRound starts a round about the changes in the state that note has got last. It does not wait for other hosts. It is called on the
// first gate, which is nil for a service without waves.
func (g *waveGate) newRound(lacks changes) round {
	if g == nil {
		return round{}
	}
	r := round{gate: g, lacks: lacks}
	r.change, r.looked = g.decide(lacks.waiting)
	r.aside, r.lookedAside = g.decideAside(lacks.aside)
	return r
}

// ruling ends the work of a round. Call it once, since the gates ask only once for each retry.
func (r *round) ruling() ruling {
	if r.gate == nil {
		return ruling{}
	}
	return ruling{change: r.change.forMirror(), aside: r.aside.forMirror(), lifted: r.gate.lifted(), retry: r.gate.takeRetry()}
}

func (d *decision) forMirror() gateTurn {
	return gateTurn{Turn: d.Turn, released: d.released, needsLock: d.needsLock}
}

// hold delays the ruling for a service, which would otherwise ask again at once. It returns when there is news about the values that
// wait, when wake receives, or after limit. It returns false if ctx has ended.
func (r *round) hold(ctx context.Context, wake <-chan struct{}, limit time.Duration) bool {
	var looked, lookedAside <-chan struct{}
	var goesLive bool
	if len(r.lacks.waiting) > 0 {
		looked, goesLive = r.looked, r.change.Take
	}
	if len(r.lacks.aside) > 0 {
		lookedAside, goesLive = r.lookedAside, goesLive || r.aside.Take
	}
	if goesLive {
		limit = 0
	}
	select {
	case <-looked:
		r.change, r.looked = r.gate.decide(r.lacks.waiting)
	case <-lookedAside:
		r.aside, r.lookedAside = r.gate.decideAside(r.lacks.aside)
	case <-wake:
	case <-time.After(limit):
	case <-ctx.Done():
		return false
	}
	return true
}

// directCarrier is the carrier for a mirror in the agent. It calls the gates, and begins the next round as soon as either side has news.
type directCarrier struct {
	gate *waveGate // the first one
	last round
}

// carrier returns the carrier for a mirror in the agent; nil for a nil gate.
func (g *waveGate) carrier() carrier {
	if g == nil {
		return nil
	}
	return &directCarrier{gate: g}
}

func (c *directCarrier) Carry(_ context.Context, now fullState) (ruling, bool) {
	c.gate.note(&now)
	c.last = c.gate.newRound(now.changes)
	return c.last.ruling(), true
}

func (c *directCarrier) Await(ctx context.Context, events mirrorEvents) bool {
	g, r := c.gate, &c.last
	// After this mirror has announced a refusal, other hosts wait to hear that it works again. While it has its lock, another mirror
	// may wait for the same (noteChecked). And a refused change waits for a repair in another mirror to be in place.
	// No channel signals that, so poll.
	var poll <-chan time.Time
	memory := g.memory.get(g.dir)
	if memory.Announced != nil || memory.Repair.Before != nil || len(r.lacks.refused) > 0 || events.hasLock {
		poll = time.After(time.Second)
	}
	select {
	case <-poll:
	case <-events.change:
	case <-events.render:
	case <-events.lock:
	case <-g.wake: // another host has announced something new
	case <-r.looked:
	case <-r.lookedAside:
	case <-r.change.nextLook(r.looked): // it is time to ask other hosts again
	case <-r.aside.nextLook(r.lookedAside):
	case <-ctx.Done():
		return false
	}
	return true
}

// note tells both gates the state of their mirror. If the mirror has refused a change, or works again, note also passes that on: to
// the other gates of this host, to the other hosts, and to the memory on disk. It is called on the first gate.
func (g *waveGate) note(s *fullState) {
	g.noteRepairWithoutTurn(&s.state)
	g.noteRepairInPlace(&s.state)
	g.setMirror(s.state)
	g.aside.setMirror(state{status: s.status, template: s.template, commands: s.commands, definition: s.definition, value: s.value})
	lock := lockStateOf(&s.state)
	lock.lacks = s.lacksLock
	g.setLock(lock)

	// A mirror in the state held may list its first files as refused, although no command of its own has refused them.
	refuses := len(s.refused) > 0 && s.word() != mirror.StateHeld
	g.noteClaims(s, refuses)
	if refuses && !s.failsInPlace() {
		// The refused values may have come through the second gate. Then the change that this gate let through is not to blame.
		g.memory.update(g.dir, func(m *gateMemory) bool { return m.inherit(s.refused) })
	}

	onlyEditsStay := s.status.GetCause() == alarmcode.CauseEdited && s.status.GetPending() == 0 // only local edits differ from the store
	works := (s.word() == mirror.StateOK || onlyEditsStay) && s.last.Result.Ended() && !s.failsInPlace()
	fails := (refuses || s.failsInPlace()) && s.word() != mirror.StateSyncing
	g.noteChecked(&s.state, works)
	switch {
	case works:
		g.announce(false) // takes back the announcement of a refusal, if there was one
		g.memory.update(g.dir, (*gateMemory).works)
		g.memory.update(g.dir, (*gateMemory).repairParts)
	case fails:
		g.announce(true) // tells the other hosts that this one has stopped the change
	}
}

// setMirror stores the state of the mirror in one gate.
func (g *waveGate) setMirror(s state) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.noted.state = s
}
