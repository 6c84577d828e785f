package gates

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// In a large network a gate waits behind a neighbour that has the same change, see follow.go in package wave. This file has what it
// asks that neighbour for, and what it tells its own followers.

const (
	newsKept = time.Minute // after the last look: the mirror may have been paused, or its service may have stopped
	maxRoll  = 8192        // hosts; with maxSignatures, an answer fits into a frame
)

// news is what a gate tells its followers. Its lists are replaced, never changed.
type news struct {
	topic   []byte           // empty: it has none
	change  []mirror.Planned // a follower must be allowed to read all of it
	at      time.Time
	verdict wave.Verdict
	roll    []uint64
	differ  bool // see wave.Turn.AllDiffer
	passes  []*apiv1.WavePass

	followers *followers // see calls.go
}

// topic names a change, and all else that the verdict on it depends on. The caller holds mu.
func (g *Gate) topic(change []mirror.Planned) []byte {
	sum := sha256.New()
	fmt.Fprintf(sum, "%q %d %d %q %t\n", g.Steps, g.HoldTime(), g.Tests, g.noted.state.Template, g.isSecond())
	for _, p := range change {
		fmt.Fprintf(sum, "%q %s %s\n", p.Path, p.Version, p.Had)
	}
	return sum.Sum(nil)
}

// follower returns what the gate asks for besides the answer about a change; nil in a small network.
func (g *Gate) follower(change []mirror.Planned) *apiv1.WaveFollower {
	if !g.turn.Follows() {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return &apiv1.WaveFollower{
		HoldMs: g.turn.Hold().Milliseconds(), Topic: g.topic(change), Passes: uint32(len(g.asked.passes)), HasRoll: len(g.turn.Roll()) > 0, Follows: g.turn.SeeksGuide(),
	}
}

// newsOf returns the news after a look.
func (g *Gate) newsOf(v wave.Verdict, change []mirror.Planned) news {
	n := news{topic: g.follower(change).GetTopic(), change: change, at: time.Now(), verdict: v, passes: g.asked.passes.list()}
	if roll := g.turn.Roll(); len(roll) <= maxRoll {
		n.roll, n.differ = roll, g.turn.AllDiffer()
	}
	return n
}

// setNews publishes the result of a look, unless another change has arrived meanwhile.
func (g *Gate) setNews(change string, n news) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if change == g.current.name {
		g.replaceNews(n)
	}
}

// expireNews frees the news of the last change, once no follower gets them any more.
func (g *Gate) expireNews() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if time.Since(g.news.at) >= newsKept {
		g.news = news{}
	}
}

// newsFor returns the news of the first gate that has the topic of a follower; nil if there is none.
func newsFor(follower *apiv1.WaveFollower, mirrors []gatedState, mayRead func(path string) bool) *news {
	hidden := func(p mirror.Planned) bool { return !mayRead(p.Path) }
	for _, m := range mirrors {
		for _, n := range []*news{&m.gate.news, &m.gate.aside.news} {
			matches := len(n.topic) > 0 && bytes.Equal(n.topic, follower.GetTopic())
			if matches && time.Since(n.at) < newsKept && !slices.ContainsFunc(n.change, hidden) {
				return n
			}
		}
	}
	return nil
}

// message leaves out what the follower has already.
func (n *news) message(follower *apiv1.WaveFollower) *apiv1.WaveNews {
	m := &apiv1.WaveNews{}
	if !follower.GetHasRoll() {
		m.Roll, m.AllDiffer = n.roll, n.differ
	}
	if len(n.passes) > int(follower.GetPasses()) {
		m.Passes = n.passes
	}
	if v := n.verdict; !v.Take {
		v.Obstacle.Silent += time.Since(n.at)
		m.Verdict = &apiv1.WaveVerdict{
			Held: v.Held, Who: v.Who[:], Reason: reasons.Message(v.Why), Step: uint32(v.Step),
			Obstacle: messageOf(wave.Answer{Obstacle: v.Obstacle}).GetObstacle(), Lost: v.Obstacle.Lost, Exposed: v.Obstacle.Exposed,
		}
		reasons.ToV010(m.Verdict)
	}
	return m
}

// newsFrom is the reverse of news.message, without the passes. It is as careful as answerFrom.
func newsFrom(m *apiv1.WaveNews, asked []mirror.Planned) *wave.News {
	if m == nil {
		return nil
	}
	n := &wave.News{}
	if len(m.GetRoll()) <= maxRoll {
		n.Roll, n.AllDiffer = m.GetRoll(), m.GetAllDiffer()
	}
	said := m.GetVerdict()
	if said == nil {
		return n
	}
	reasons.FromV010(said, true)
	why := reasons.Of(said.GetReason()).Cleaned(state.OneLine)
	v := wave.Verdict{Held: said.GetHeld(), Why: why, Step: int(min(said.GetStep(), math.MaxUint16))}
	copy(v.Who[:], said.GetWho())
	v.Obstacle = answerFrom(&apiv1.WaveAnswer{Obstacle: said.GetObstacle()}, asked).Obstacle
	v.Obstacle.Lost, v.Obstacle.Exposed = said.GetLost(), said.GetExposed()
	n.Verdict = &v
	return n
}

// askers has when each host last asked about a change. The first host asks all before it takes one. It may die of it before any gate has
// noticed its connection. It is safe for concurrent use.
type askers struct {
	mu sync.Mutex
	at map[wave.ID]time.Time
}

func (a *askers) note(host wave.ID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.at == nil {
		a.at = map[wave.ID]time.Time{}
	}
	a.at[host] = time.Now()
}

// recent returns those of the last minute, and forgets the others.
func (a *askers) recent() map[wave.ID]time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.at, func(_ wave.ID, at time.Time) bool { return time.Since(at) > time.Minute })
	return maps.Clone(a.at)
}

// seeAskers tells the turn about them, at the start of a look. In a small network it knows them by their connections.
func (g *Gate) seeAskers(began time.Time) {
	if !g.turn.Follows() {
		return
	}
	for host, at := range g.askers.recent() {
		if at.After(began) { // the turn's clock stands still during a look
			at = began
		}
		g.turn.SeeRelayed(host, at, false)
	}
}
