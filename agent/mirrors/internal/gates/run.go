package gates

import (
	"context"
	"time"

	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/alarmcode"
	"syncagent/sync/mirror"
)

// This file connects a mirror with its two gates, at which changes wait until other hosts have run them (gate.go). The first gate
// gets the mirror's change. The second one gets the values with a TTL that the mirror has set aside while that change is stopped.
//
// In each round, the gates do three things. carrier.go in package state has the whole path.
//
//  1. Note tells them the state of the mirror.
//  2. NewRound has each of them decide whether what waits may go live (decide.go).
//  3. Round.Ruling sums that up for the mirror.

// Round is the answer of both gates to one state of their mirror. One goroutine uses it. The zero value says nothing.
type Round struct {
	gate          *Gate // the first one
	lacks         state.Changes
	change, aside decision
	// While a gate asks other hosts, its channel is not nil. It is closed when the gate has a new decision.
	looked, lookedAside <-chan struct{}
}

// NewRound starts a round about the changes in the state that Note has got last. It does not wait for other hosts. It is called on the
// first gate, which is nil for a service without waves.
func (g *Gate) NewRound(lacks state.Changes) Round {
	if g == nil {
		return Round{}
	}
	r := Round{gate: g, lacks: lacks}
	r.change, r.looked = g.decide(lacks.Waiting)
	r.aside, r.lookedAside = g.decideAside(lacks.Aside)
	return r
}

// Ruling ends the work of a round. Call it once, since the gates ask only once for each retry.
func (r *Round) Ruling() state.Ruling {
	if r.gate == nil {
		return state.Ruling{}
	}
	return state.Ruling{Change: r.change.forMirror(), Aside: r.aside.forMirror(), Lifted: r.gate.lifted(), Retry: r.gate.takeRetry()}
}

func (d *decision) forMirror() state.GateTurn {
	return state.GateTurn{Turn: d.Turn, Released: d.released, NeedsLock: d.needsLock}
}

// Hold delays the ruling for a service, which would otherwise ask again at once. It returns when there is news about the values that
// wait, when wake receives, or after limit. It returns false if ctx has ended.
func (r *Round) Hold(ctx context.Context, wake <-chan struct{}, limit time.Duration) bool {
	var looked, lookedAside <-chan struct{}
	var goesLive bool
	if len(r.lacks.Waiting) > 0 {
		looked, goesLive = r.looked, r.change.Take
	}
	if len(r.lacks.Aside) > 0 {
		lookedAside, goesLive = r.lookedAside, goesLive || r.aside.Take
	}
	if goesLive {
		limit = 0
	}
	select {
	case <-looked:
		r.change, r.looked = r.gate.decide(r.lacks.Waiting)
	case <-lookedAside:
		r.aside, r.lookedAside = r.gate.decideAside(r.lacks.Aside)
	case <-wake:
	case <-time.After(limit):
	case <-ctx.Done():
		return false
	}
	return true
}

// NeedsStates reports whether the gate has to get the state of its mirror every second, even if no change waits. After the mirror has
// announced a refusal, other hosts wait to hear that it works again. The gate may be nil.
func (g *Gate) NeedsStates() bool {
	if g == nil {
		return false
	}
	memory := g.memory.get(g.dir)
	return memory.Announced != nil || memory.Repair.Before != nil
}

// Wakes receives when another host has announced something new, which needs a round. It is nil for a nil gate.
func (g *Gate) Wakes() <-chan struct{} {
	if g == nil {
		return nil
	}
	return g.wake
}

// directCarrier is the carrier for a mirror in the agent. It calls the gates, and begins the next round as soon as either side has news.
type directCarrier struct {
	gate *Gate // the first one
	last Round
}

// Carrier returns the carrier for a mirror in the agent; nil for a nil gate.
func (g *Gate) Carrier() state.Carrier {
	if g == nil {
		return nil
	}
	return &directCarrier{gate: g}
}

func (c *directCarrier) Carry(_ context.Context, now state.Full) (state.Ruling, bool) {
	c.gate.Note(&now)
	c.last = c.gate.NewRound(now.Changes)
	return c.last.Ruling(), true
}

func (c *directCarrier) Await(ctx context.Context, events state.MirrorEvents) bool {
	g, r := c.gate, &c.last
	// While this mirror has its lock, another one may wait to hear that it works (noteChecked). And a refused change waits for a repair
	// in another mirror to be in place. No channel signals that, so poll.
	var poll <-chan time.Time
	if g.NeedsStates() || len(r.lacks.Refused) > 0 || events.HasLock {
		poll = time.After(time.Second)
	}
	select {
	case <-poll:
	case <-events.Change:
	case <-events.Render:
	case <-events.Lock:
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

// Note tells both gates the state of their mirror. If the mirror has refused a change, or works again, Note also passes that on: to
// the other gates of this host, to the other hosts, and to the memory on disk. It is called on the first gate.
func (g *Gate) Note(s *state.Full) {
	g.noteRepairWithoutTurn(&s.Mirror)
	g.noteRepairInPlace(&s.Mirror)
	g.setMirror(s.Mirror)
	g.aside.setMirror(state.Mirror{Status: s.Status, Template: s.Template, Commands: s.Commands, Definition: s.Definition, Value: s.Value})
	lock := lockStateOf(&s.Mirror)
	lock.lacks = s.LacksLock
	g.setLock(lock)

	// A mirror in the state held may list its first files as refused, although no command of its own has refused them.
	refuses := len(s.Refused) > 0 && s.Word() != mirror.StateHeld
	g.noteClaims(s, refuses)
	if refuses && !s.FailsInPlace() {
		// The refused values may have come through the second gate. Then the change that this gate let through is not to blame.
		g.memory.update(g.dir, func(m *gateMemory) bool { return m.inherit(s.Refused) })
	}

	onlyEditsStay := s.Status.GetCause() == alarmcode.CauseEdited && s.Status.GetPending() == 0 // only local edits differ from the store
	works := (s.Word() == mirror.StateOK || onlyEditsStay) && s.Last.Result.Ended() && !s.FailsInPlace()
	fails := (refuses || s.FailsInPlace()) && s.Word() != mirror.StateSyncing
	g.noteChecked(&s.Mirror, works)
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
func (g *Gate) setMirror(s state.Mirror) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.noted.state = s
}
