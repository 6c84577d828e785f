package mirrors

import (
	"cmp"
	"context"
	"slices"
	"time"

	"syncagent/internal/progress"
	"syncagent/p2p"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// look decides about a change. With none it only notes who is connected.
func (g *waveGate) look(ctx context.Context, change string, awaited, skips []mirror.Planned) decision {
	if g.turn == nil {
		g.turn = wave.NewTurn(g.Steps, g.hold(), g.place(g.Store.Self()))
		g.relayed() // from now on, the network keeps track of them
	}
	now, lock := time.Now(), g.lockState()
	g.updateRoster(change, awaited)
	hosts, connected := g.roster.hosts, g.roster.connected
	if g.aside == nil {
		g.reviewSuspensions(ctx, hosts)
		now = time.Now()
	}
	if change == "" {
		g.asked.values, g.waitsSince, g.asked.passes = nil, time.Time{}, nil
		g.expireNews()
		g.turn.Idle()
		g.turn.See(now, connected)
		return decision{Turn: mirror.Turn{Take: true}, at: now, until: now.Add(wavesIdle)}
	}
	if why := g.cannotAsk(); why != "" {
		g.setNews(change, news{})
		return decision{Turn: mirror.Turn{Why: why}, at: now, until: now.Add(time.Second)}
	}
	if !slices.Equal(g.asked.values, awaited) {
		g.begin(change, awaited)
		g.turn.SetExpiring(g.Tests&testsTemplate != 0 && len(expiringOf(g.Store, awaited)) == len(awaited))
		g.asked.repeats, g.asked.divisible = onlyRepeats(g.Store, awaited), isDivisible(g.Store, awaited)
	}
	g.turn.Members(g.roster.readers)
	g.seeAskers(now)
	g.setPasses(awaited)
	g.seeRelayed(now)
	var passed []mirror.Planned // by the host that has got furthest
	v := g.turn.Look(now, change, connected, func(ids []wave.ID) map[wave.ID]wave.Answer {
		answers := map[wave.ID]wave.Answer{}
		replies := g.askAll(ctx, ids, hosts, awaited)
		g.addPasses(replies, hosts, awaited)
		for id, r := range replies {
			answers[id] = r.Answer
			if g.LockOnly {
				answers[id] = withoutCheckRefusal(r.Answer)
			}
			if !g.asked.divisible || len(r.passed) <= len(passed) {
				continue
			}
			if part := passedWrites(awaited, skips, r.passed); len(part) > len(passed) {
				passed = part
			}
		}
		g.seeRelayed(now)
		return answers
	})
	if ctx.Err() != nil || g.cannotAsk() != "" { // the others did not answer because of this host
		return decision{Turn: mirror.Turn{Why: progress.WaitInterrupted.String()}, at: now, until: now.Add(time.Second)}
	}
	v = g.verdictWithLock(v, lock)
	g.setNews(change, g.newsOf(v, awaited))
	d := decision{Turn: mirror.Turn{Take: true}, at: now, until: time.Now().Add(time.Second)}
	if !v.Take {
		if v.Step > 0 || !g.turn.Follows() { // else the blocker is still that of the change before, and must not be blamed on this one
			g.memory.waits(g.dir, change, awaited, v.Obstacle)
		}
		why := g.reason(v, hosts, awaited)
		d.Turn = mirror.Turn{Held: v.Held, Why: why.String(), Culprit: v.Obstacle.Path}
		d.brief, d.blocker, d.until = why.Brief(), v.Obstacle, time.Now().Add(v.Again)
		d.passed, d.stoppedBy = passed, v.Obstacle
	}
	d = g.withOtherGates(d, v, slices.Concat(awaited, skips)).withLock(lock)
	if d.Take || d.Held {
		g.noteSuspensions(awaited, d)
		g.waitsSince = time.Time{}
	}
	if d.Take {
		isDeleted := func(path string) bool {
			stored, _ := storedAt(g.Store, []string{path}) // it fails only when the agent stops
			return stored[path].deleted
		}
		g.memory.took(g.dir, awaited, v.Hosts, g.lastVerdict(), isDeleted)
	}
	return d
}

// seeRelayed tells the turn about the members behind relays, during the look that began at a time.
//
// A repair waits only for the hosts that are there at its first look. A relay that stops is missed at once, unlike a line that is cut.
// So the hosts behind it linger, or each of them would take a repair that it has just passed on.
func (g *waveGate) seeRelayed(began time.Time) {
	for member, c := range g.relayed() {
		lingers := c.Cut && began.Sub(c.Last) < wavesLinger
		if lingers || c.Last.After(began) { // the turn's clock stands still during a look
			c.Last = began
		}
		g.turn.SeeRelayed(g.place(member), c.Last, c.Reachable)
	}
}

// begin tells the turn how a change relates to the one before it, or to the one before a restart.
func (g *waveGate) begin(change string, awaited []mirror.Planned) {
	o, stands := g.memory.blocker(g.dir, change, versionsOf(awaited))
	if !stands {
		g.turn.Replaced()
	}
	if last := g.lastVerdict(); last.Result == progress.ResultRefused || last.Result == progress.ResultOpen && last.Change == 0 {
		g.turn.MayRepair()
	}
	if by, refused := g.suspended().refusalOf(awaited); refused && !o.Refused { // it has taken the place of the stopped change
		o = by
	}
	g.turn.Recall(o)
	g.asked.values, g.asked.since = awaited, time.Now()
	g.waitsSince = cmp.Or(g.waitsSince, g.asked.since)
	g.asked.passes = passes{}
}

// reason adds the name of the host, the step and the file to the words of a verdict. Those stay text, since another host may have sent them.
func (g *waveGate) reason(v wave.Verdict, hosts map[wave.ID]p2p.PeerStatus, awaited []mirror.Planned) progress.Wait {
	w := progress.Wait{Kind: progress.WaitOther, Cause: v.Why, Step: v.Step, Steps: g.Steps.Len(), Paths: len(awaited)}
	w.Path = cmp.Or(v.Obstacle.Path, awaited[len(awaited)-1].Path)
	if who, named := hosts[v.Who]; named {
		w.Host = nameOfHost(who)
	} else if v.Who != (wave.ID{}) {
		w.Host = "a host that is no longer a member"
	}
	return w
}

func nameOfHost(p p2p.PeerStatus) string { return cmp.Or(p.Alias, p.Name, p.Peer.String()) }
