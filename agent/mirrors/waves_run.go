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
// A mirror and its gates repeat three steps:
//
//  1. note tells the gates the state of the mirror.
//  2. decide and decideAside say whether what waits may go live (waves_decide.go).
//  3. The mirror gets those decisions.
//
// run does this for a mirror in the agent. For a mirror in another process, services_report.go does it with each report.

// run decides about the changes of a mirror in this process until ctx ends. It is called on the first gate.
func (g *waveGate) run(ctx context.Context, one *Mirror) {
	var renderFails <-chan struct{}
	if one.template != nil {
		renderFails = one.template.Fails()
	}
	lock := lockGate{one: one}
	for ctx.Err() == nil {
		lockChanged := one.ownLock.Changes()
		at := one.Snapshot()
		now, change, aside := one.stateAt(at), at.Waiting(), at.Aside()
		now.lacksLock = lock.lacks(change, aside)
		now.changes = one.changesAt(at)
		g.note(&now)
		retry := g.takeRetry()

		d, looked := g.decide(now.waiting)
		dAside, lookedAside := g.decideAside(aside)

		// The decisions reach the mirror through its restart lock, which may still keep a change back.
		lock.pass(gated{change, d.Turn, d.released, d.needsLock}, gated{aside, dAside.Turn, dAside.released, dAside.needsLock}, g.lifted(), retry)

		// After this mirror has announced a refusal, other hosts wait to hear that it works again. While it has its lock, another mirror
		// may wait for the same (noteChecked). And a refused change waits for a repair in another mirror to be in place.
		// No channel signals that, so poll.
		var poll <-chan time.Time
		memory := g.memory.get(g.dir)
		if memory.Announced != nil || memory.Repair.Before != nil || len(now.refused) > 0 || (one.ownLock != nil && one.ownLock.Grant() != "") {
			poll = time.After(time.Second)
		}
		select {
		case <-poll:
		case <-lockChanged:
		case <-one.Changed(): // another change waits, or was refused
		case <-renderFails:
		case <-g.wake: // another host has announced something new
		case <-looked: // a gate has finished asking other hosts
		case <-lookedAside:
		case <-d.nextLook(looked): // it is time to ask them again
		case <-dAside.nextLook(lookedAside):
		case <-ctx.Done():
		}
	}
}

// note tells both gates the state of their mirror. If the mirror has refused a change, or works again, note also passes that on: to
// the other gates of this host, to the other hosts, and to the memory on disk. It is called on the first gate.
func (g *waveGate) note(s *state) {
	g.noteRepairWithoutTurn(s)
	g.noteRepairInPlace(s)
	g.setMirror(*s)
	g.aside.setMirror(state{status: s.status, template: s.template, commands: s.commands, definition: s.definition, value: s.value})
	g.setLock(s.lockState())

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
	g.noteChecked(s, works)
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
