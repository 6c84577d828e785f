package gates

import (
	"cmp"
	"context"
	"slices"
	"time"

	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/p2p"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// This file has the look: one round in which a gate asks other hosts how far they are with its change, and decides whether this host
// may take it. gate.go describes the gate. The rules are in a wave.Turn, which the look feeds with hosts and their answers.
//
// `syncagent status` prints the reason of the last look after "a change waits for its turn: " or "held back: ". These functions
// decide it, in this order. Each may overrule those before it, except that a look ends at once if it cannot ask:
//
//	function                 decides                                        kinds of its reasons
//	cannotAsk                this host is starting or paused                WaitStarting, WaitPaused
//	Turn.Look in sync/wave   whose turn it is; see tally.verdict there      WaitTrying, WaitSoaking, WaitStopped and others
//	verdictWithLock          a failing holder of the lock goes first        none: it only ends a wait
//	withOtherGates           the rest of a write waits in another mirror    WaitOtherMirror
//	decision.withLock        the mirror lacks its restart lock              WaitLock
//
// Before the first look at a change, the reason is WaitJustCome. internal/holdup/reason.go lists all kinds.
//
// Only one look of a gate runs at a time. So this code uses the gate's lookState and askedChange without a mutex.

// look decides about a change, and blocks while it asks other hosts. change is the name of the versions in awaited, and is empty if none
// waits. skips are the versions that they have replaced before the mirror had them.
func (g *Gate) look(ctx context.Context, change string, awaited, skips []mirror.Planned) decision {
	if g.turn == nil {
		g.turn = wave.NewTurn(g.Steps, g.HoldTime(), g.place(g.Store.Self()))
		g.relayed() // this first call makes the network keep track of the hosts behind relays
	}
	now, lock := time.Now(), g.lockState()
	g.updateRoster(change, awaited)
	if g.isSecond() {
		g.reviewSuspensions(ctx, g.roster.hosts)
		now = time.Now()
	}
	if change == "" {
		return g.lookWhileIdle(now)
	}
	if why := g.cannotAsk(); !why.IsZero() {
		g.setNews(change, news{}) // so no other host waits behind this one
		return decision{Why: why, at: now, until: now.Add(time.Second)}
	}
	if !slices.Equal(g.asked.values, awaited) {
		g.begin(change, awaited)
		g.turn.SetExpiring(g.Tests&state.TestsTemplate != 0 && len(expiringOf(g.Store, awaited)) == len(awaited))
		g.asked.repeats = onlyRepeats(g.Store, awaited)
		g.asked.divisible = isDivisible(g.Store, awaited)
	}

	v, passed := g.askOthers(ctx, now, change, awaited, skips)
	if ctx.Err() != nil || !g.cannotAsk().IsZero() { // this host was stopped or paused meanwhile, so the silence of others means nothing
		return decision{Why: holdup.Reason{Kind: holdup.WaitInterrupted}, at: now, until: now.Add(time.Second)}
	}
	v = g.verdictWithLock(v, lock)
	g.setNews(change, g.newsOf(v, awaited)) // for the hosts that wait behind this one

	d := decision{Take: true, at: now, until: time.Now().Add(time.Second)}
	if !v.Take {
		// In a large network, a verdict without a step may still name the host that blocked the previous change. Do not record that.
		if v.Step > 0 || !g.turn.Follows() {
			g.memory.waits(g.dir, change, awaited, v.Obstacle)
		}
		d = decision{
			Held: v.Held, Why: g.reason(v, awaited), Culprit: v.Obstacle.Path, at: now, until: time.Now().Add(v.Again),
			blocker: v.Obstacle, passed: passed, stoppedBy: v.Obstacle,
		}
	}
	d = g.withOtherGates(d, v, slices.Concat(awaited, skips))
	if d.Take && g.turnWasUnused { // other hosts have stopped counting this one, and may be released at this same moment
		d.Turn = mirror.Turn{Why: holdup.Reason{Kind: holdup.WaitJustCome}}
	}
	g.turnWasUnused = d.unused
	d = d.withLock(lock)
	if d.Take || d.Held {
		g.noteSuspensions(awaited, d)
		g.waitsSince = time.Time{}
	}
	if d.Take {
		g.recordTaken(awaited, v.Hosts)
	}
	return d
}

// lookWhileIdle is the look of a gate at which nothing waits. It notes which hosts are connected, because a host that vanishes just
// before the next change comes may have got that change first, and may have died of it.
func (g *Gate) lookWhileIdle(now time.Time) decision {
	g.asked.values = nil
	g.asked.passes = nil
	g.waitsSince = time.Time{}
	g.expireNews()
	g.turn.Idle()
	g.turn.See(now, g.roster.connected)
	return decision{Take: true, at: now, until: now.Add(wavesIdle)}
}

// begin starts asking about another change. It tells the turn how that relates to the previous change, which may date from before a
// restart. A repair must not wait for the hosts that the bad change has taken down, but a change that only adds to it stays stopped.
func (g *Gate) begin(change string, awaited []mirror.Planned) {
	blocker, keepsSuspects := g.memory.blocker(g.dir, change, versionsOf(awaited))
	if !keepsSuspects { // no version was suspected of doing harm, or one of them has been replaced
		g.turn.Replaced()
	}
	last := g.lastVerdict()
	firstFilesUnproven := last.Result == progress.ResultOpen && last.Change == 0
	if last.Result == progress.ResultRefused || firstFilesUnproven {
		g.turn.MayRepair()
	}
	// Once a stopped change is repaired, the values that were refused behind it become the change. Their refusal still counts.
	if by, refused := g.suspended().refusalOf(awaited); refused && !blocker.Refused {
		blocker = by
	}
	g.turn.Recall(blocker)
	g.asked.values = awaited
	g.asked.since = time.Now()
	g.asked.passes = passes{}
	if g.waitsSince.IsZero() {
		g.waitsSince, g.turnSince = g.asked.since, time.Time{}
	}
}

// askOthers has the turn ask other hosts about a change, and returns its verdict. If the change may be divided, passed is the largest
// part of it that one of these hosts has already run.
func (g *Gate) askOthers(ctx context.Context, now time.Time, change string, awaited, skips []mirror.Planned) (v wave.Verdict, passed []mirror.Planned) {
	g.turn.Members(g.roster.readers)
	g.turn.SetPaces(g.paces())
	g.turn.SetDefinition(g.definition())
	g.turn.SetRepairBeside(g.claims.repairsBeside(g.dir, writesOf(awaited)))
	g.seeAskers(now)     // a host that has just asked this one was alive, and may have the change
	g.setPasses(awaited) // a host that has signed that it runs the change need not be asked
	g.seeRelayed(now)
	apart := g.checkedApart(slices.Concat(awaited, skips))
	g.turn.Forgive(func(o wave.Blocker) bool { return isCheckOf(apart, o) })
	ask := func(ids []wave.ID) map[wave.ID]wave.Answer { // the turn chooses the hosts, and may call this several times
		answers := map[wave.ID]wave.Answer{}
		replies := g.askAll(ctx, ids, g.roster.hosts, awaited)
		for _, id := range ids {
			g.turn.TakeRoll(replies[id].News)
		}
		g.addPasses(replies, g.roster.hosts, awaited)
		for id, r := range replies {
			answers[id] = withoutCheckRefusal(id, r.Answer, apart)
			if !g.asked.divisible || len(r.passed) <= len(passed) {
				continue
			}
			if part := passedWrites(awaited, skips, r.passed); len(part) > len(passed) {
				passed = part
			}
		}
		g.seeRelayed(now) // a relay may have been lost while the hosts answered
		return answers
	}
	v = g.turn.Look(now, change, g.roster.connected, ask)
	return v, passed
}

// seeRelayed tells the turn when each host behind a relay was last seen. began is the start of the running look.
//
// A repair waits only for the hosts that are present at its first look. A direct connection seems alive for some seconds after a network
// partition, but a relay that stops is missed at once. So the hosts behind it count as present for as long. Otherwise each of them
// would take at once a repair that it has just sent to the others.
func (g *Gate) seeRelayed(began time.Time) {
	for member, c := range g.relayed() {
		lingers := c.Cut && began.Sub(c.Last) < wavesLinger
		if lingers || c.Last.After(began) { // the turn knows no time later than the start of the look
			c.Last = began
		}
		g.turn.SeeRelayed(g.place(member), c.Last, c.Reachable)
	}
}

// recordTaken saves that the gate has let a change through, and how many hosts take part in its waves. This host answers the questions
// of other hosts from that record.
func (g *Gate) recordTaken(change []mirror.Planned, hosts int) {
	isDeleted := func(path string) bool {
		stored, _ := state.StoredAt(g.Store, []string{path}) // the store fails only when the agent shuts down
		return stored[path].Deleted
	}
	g.noteRepair(change)
	g.memory.took(g.dir, change, hosts, g.lastVerdict(), isDeleted)
}

// reason adds the name of the host, the step and the file to the reason of a verdict.
func (g *Gate) reason(v wave.Verdict, awaited []mirror.Planned) holdup.Reason {
	w := holdup.Reason{Kind: cmp.Or(v.Why.Kind, holdup.WaitOther), Cause: v.Why.Cause, Lost: v.Why.Lost}
	if v.Step > 0 {
		w.Step, w.Steps, w.Paths = v.Step, g.Steps.Len(), len(awaited)
		w.Path = cmp.Or(v.Obstacle.Path, awaited[len(awaited)-1].Path)
	}
	if who, named := g.roster.hosts[v.Who]; named {
		w.Host = NameOfHost(who)
	} else if v.Who != (wave.ID{}) {
		w.Host = holdup.FormerMember
	}
	return w
}

// NameOfHost returns the name by which messages refer to a host: its alias, its name, or else its key.
func NameOfHost(p p2p.PeerStatus) string { return cmp.Or(p.Alias, p.Name, p.Peer.String()) }
