package gates

import (
	"context"
	"slices"
	"time"

	"syncagent/internal/holdup"
	"syncagent/sync/mirror"
)

// This file moves a gate from one state to the next. A gate keeps the change of a mirror waiting until other hosts have run it;
// gate.go lists its states.
//
// Asking other hosts takes seconds, and the mirror must not wait for that. So decide returns the last decision at once, and starts a
// look in the background when one is due. A look is one round of questions (look.go), and its result is the next decision.
//
// A gate also claims the writes that it keeps back. The other gates of this host then keep back their parts of the same writes.

// decide returns the present decision about the values that a mirror has pending, which may be none. It starts a look if one is due.
// While a look runs, looked is not nil. It is closed when the look ends, and the caller should then call decide again.
func (g *Gate) decide(pending []mirror.Planned) (d decision, looked <-chan struct{}) {
	now := time.Now()
	whole, err := AwaitedOf(g.Store, pending, g.takesRollouts()) // without the values that skip the waves, such as confirmed ones
	awaited, later := g.narrow(whole)
	change := nameOfChange(awaited)
	if err == nil && g.isNew(change) {
		err = g.arrive(change, awaited, now)
	}
	if err != nil { // the store fails only when the agent shuts down
		return decision{Why: holdup.Reason{Kind: holdup.WaitOther, Cause: err.Error()}, until: now.Add(wavesIdle)}, nil
	}
	if len(pending) > 0 && change == "" { // all of it skips the waves. If nothing is pending, noteClaims ends the claim
		g.claims.set(g.dir, claim{})
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.lookIfDue(change, awaited, now)
	d = g.current.last
	if d.Take && len(later) > 0 { // only a part has had its turn, and the next call asks about the rest
		d.Turn, d.until = mirror.Turn{Why: holdup.Reason{Kind: holdup.WaitJustCome}}, now
	}
	d.released = g.parts.releasedOf(pending, whole)
	return d, g.looks.running
}

// decideAside is decide for the values with a TTL that a mirror has set aside behind a stopped change. It is called on the first gate,
// and passes them to the second one. That gate starts no looks while it is idle and has no suspended values to ask about.
func (g *Gate) decideAside(waiting []mirror.Planned) (d decision, looked <-chan struct{}) {
	g.aside.mu.Lock()
	idle := len(waiting) == 0 && g.aside.current.name == ""
	g.aside.mu.Unlock()
	if idle && len(g.suspended()) == 0 {
		return d, nil
	}
	return g.aside.decide(waiting)
}

// narrow divides a change into the versions to ask about now, and those that must wait until later. It claims the later ones.
// Usually there are none. But if values come faster than the waves pass, the part that another host has already run goes first.
func (g *Gate) narrow(whole []mirror.Planned) (asked, later []mirror.Planned) {
	g.mu.Lock()
	defer g.mu.Unlock()
	asked, later = g.parts.narrow(whole, g.current.last.Held)
	g.claims.set(g.dir+laterSuffix, claim{writes: writesOf(later)})
	return asked, later
}

// isNew reports whether a change differs from the one at the gate. For a gate in the state new, even the empty change does.
func (g *Gate) isNew(change string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return change != g.current.name || g.current.last.at.IsZero()
}

// arrive replaces the change at the gate, and drops the decision about the old one. The gate is then waiting, or idle if the change
// is empty. In both cases a look is due.
func (g *Gate) arrive(change string, awaited []mirror.Planned, now time.Time) error {
	skips, err := skippedBy(g.Store, awaited)
	if err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.current = currentChange{name: change, queued: versionsOf(awaited), skips: skips}
	if change == "" {
		g.current.last = decision{Take: true, at: now}
		return nil
	}
	g.current.last = decision{Why: holdup.Reason{Kind: holdup.WaitJustCome}, at: now}
	g.replaceNews(news{topic: g.topic(awaited), change: awaited, at: now}) // hosts that wait behind this one must hear of it
	g.claims.set(g.dir, claim{writes: writesOf(slices.Concat(awaited, skips))})
	return nil
}

// lookIfDue starts a look if none runs and the last decision has expired. It expires early if another host has announced something
// new, or if the mirror has got the restart lock that it lacked. The caller has locked mu.
func (g *Gate) lookIfDue(change string, awaited []mirror.Planned, now time.Time) {
	last := &g.current.last
	soon := last.at.Add(callGap)
	if g.looks.called && !last.Take && soon.Before(last.until) {
		last.until = soon
	}
	hasGotLock := last.needsLock && !g.noted.lock.lacks
	isDue := hasGotLock || !now.Before(last.until)
	if g.looks.running == nil && isDue {
		g.looks.called = false
		g.startLook(change, awaited)
	}
}

// startLook runs a look in the background. The caller has locked mu.
func (g *Gate) startLook(change string, awaited []mirror.Planned) {
	running := make(chan struct{})
	skips := g.current.skips
	started := g.Start(func(ctx context.Context) {
		d := g.look(ctx, change, awaited, skips)
		g.mu.Lock()
		defer g.mu.Unlock()
		if ctx.Err() == nil { // a look that the agent's shutdown has cut short decides nothing
			g.adopt(d, change, awaited)
		}
		g.looks.running = nil
		close(running)
	})
	if started {
		g.looks.running = running
	} else { // the agent's mirrors do not run yet, or no longer
		g.current.last.until = time.Now().Add(time.Second)
	}
}

// adopt makes the result of a look the gate's decision, unless another change has arrived during the look. Even then, versions that
// have had their turn are noted, so that they need not wait for the newer ones. The caller has locked mu.
func (g *Gate) adopt(d decision, change string, awaited []mirror.Planned) {
	if change == g.current.name {
		if d.Why != g.current.last.Why { // it is zero once the change may go live, and never has the output of a command
			g.Log.Debug("the reason of a wait in the waves has changed", "dir", g.dir, "reason", d.Why.String())
		}
		g.current.last = d
		g.current.queued = versionsOf(awaited)
		if d.Take {
			g.current.queued = nil
		}
	}
	g.parts.conclude(awaited, d)
}

// nextLook returns a channel that receives when the next look is due. It returns nil while a look runs, which looked says, and for
// the zero decision of a second gate that has nothing to do.
func (d *decision) nextLook(looked <-chan struct{}) <-chan time.Time {
	if looked != nil || (d.at.IsZero() && d.until.IsZero()) {
		return nil
	}
	return time.After(time.Until(d.until))
}
