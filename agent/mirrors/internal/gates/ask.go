package gates

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/parallel"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/p2p"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// reply is what a host says about a change.
type reply struct {
	wave.Answer
	passed   []string // the paths that have passed there, and have run for the hold
	ofWrites bool     // it has answered for its own parts of the writes; see own.go

	// Only for a follower:
	signatures []*apiv1.WaveSignature // one for each question; nil where it has signed nothing
	news       *apiv1.WaveNews
}

// askAll asks hosts about a change. Those that do not answer in time are missing in the result.
func (g *Gate) askAll(ctx context.Context, ids []wave.ID, hosts map[wave.ID]p2p.PeerStatus, change []mirror.Planned) map[wave.ID]reply {
	answers := map[wave.ID]reply{}
	var mu sync.Mutex
	follower := g.follower(change)
	parallel.Each(len(ids), func(i int) {
		host := hosts[ids[i]].Peer
		answer, err := g.ask(ctx, host, change, follower)
		switch {
		case err == nil && answer.ofWrites: // a host that has refused its own part can be asked in the same way
		case err == nil:
			answer.Answer = g.withAskableRefuser(answer.Answer, hosts, change)
		case g.stopping.before(host, g.asked.values, g.asked.since):
			answer.Kind = wave.NotParticipating
		case errors.Is(err, p2p.ErrNotConnected):
			answer.Kind = wave.Away
		default:
			return
		}
		mu.Lock()
		defer mu.Unlock()
		answers[ids[i]] = answer
	})
	return answers
}

// withAskableRefuser makes an answer that passes on a refusal a refusal itself, if the host that has refused may read none of the change.
// That host has refused another part of the same write. A refusal ends only when its host answers that it is healthy, and that one
// cannot be asked. The answering host has both parts, and will say so once the other one is repaired.
func (g *Gate) withAskableRefuser(a wave.Answer, hosts map[wave.ID]p2p.PeerStatus, change []mirror.Planned) wave.Answer {
	o, rights := a.Obstacle, g.Store.Policy()
	refuser, known := hosts[o.Host]
	lasts := o.Refused && !o.Earlier && o.Grounds != progress.FailureUnclear // the other kinds end after some seconds
	reads := func(p mirror.Planned) bool { return rights.MayReadPath(refuser.Peer, p.Path) }
	if !known || !lasts || slices.ContainsFunc(change, reads) {
		return a
	}
	fault := rights.Alias(refuser.Peer) + " has refused another part of the write: " + o.Fault
	return wave.Answer{Kind: wave.Refused, Partial: a.Partial, Fault: fault, Path: o.Path, Grounds: o.Grounds}
}

// askPaths asks one host about all of a change that it may read, until an answer decides. Of a divisible change it goes on to learn which
// older versions have passed. Follower is nil in a small network.
func (g *Gate) askPaths(ctx context.Context, host record.PublicKey, change []mirror.Planned, follower *apiv1.WaveFollower) (reply, error) {
	rights := g.Store.Policy()
	readable := slices.DeleteFunc(slices.Clone(change), func(p mirror.Planned) bool { return !rights.MayReadPath(host, p.Path) })
	all, decided := reply{Kind: wave.NotParticipating, Partial: len(readable) < len(change)}, false
	if all.Partial {
		follower = nil
	}
	for i, page := range pagesOf(readable) {
		next, last, err := g.askPage(ctx, host, page, follower)
		if err != nil {
			return reply{}, err
		}
		if follower != nil && i == 0 {
			all.news, follower = next.news, &apiv1.WaveFollower{HoldMs: follower.GetHoldMs()}
		}
		all.signatures = append(all.signatures, next.signatures...)
		if !decided {
			all.Answer = withPage(all.Answer, next.Answer)
			decided = next.Kind != wave.Healthy && next.Kind != wave.NotParticipating
		}
		all.passed = append(all.passed, next.passed...)
		seeksPart := g.asked.divisible && all.Kind != wave.Refused
		if last || (decided && !seeksPart) {
			break
		}
	}
	if len(readable) < len(change) {
		_, hidden := among(change, versionsOf(readable))
		all.Obstacle = blockerFor(all.Obstacle, readable, hidden)
	}
	all.News = newsFrom(all.news, readable)
	return all, nil
}

// withPage returns the answer about a change, given that about its newer versions, none of which is refused or unfinished.
func withPage(newer, next wave.Answer) wave.Answer {
	all := next
	switch {
	case next.Kind == wave.Healthy && newer.Kind == wave.Healthy:
		all.For, all.Hosts = min(newer.For, next.For), max(newer.Hosts, next.Hosts)
	case next.Kind == wave.NotParticipating && next.Grounds == 0 && !next.Queued:
		all = newer
	}
	all.Partial = newer.Partial || next.Partial || newer.Definition.Differs(next.Definition)
	all.Definition = cmp.Or(newer.Definition, next.Definition)
	return all
}

// askPage asks one question. Last says that the host has no mirror with these waves, so further ones are needless.
func (g *Gate) askPage(ctx context.Context, host record.PublicKey, page []mirror.Planned, follower *apiv1.WaveFollower) (answer reply, last bool, err error) {
	ctx, cancel := g.forQuestion(ctx, host)
	defer cancel()
	question := g.sentQuestion(page)
	question.Follower = follower
	said, err := g.Ask(ctx, host, &apiv1.HostQuestion{Question: &apiv1.HostQuestion_Change{Change: question}})
	if err != nil {
		return answer, false, err
	}
	m := said.GetChange()
	if m == nil {
		return answer, false, ErrUnanswered
	}
	answer = reply{Answer: answerFrom(m, page), passed: m.GetPassed(), signatures: []*apiv1.WaveSignature{m.GetSignature()}, news: m.GetNews()}
	return answer, m.GetNoMirror(), nil
}

// sentQuestion returns the question of askPage. It has the versions of renewed values as other hosts know them.
func (g *Gate) sentQuestion(page []mirror.Planned) *apiv1.ChangeQuestion {
	question := g.pageQuestion(page)
	question.Change = g.forOtherHosts(question.GetChange())
	return question
}

// pageQuestion returns the question about one page of a change, with the versions of this host.
func (g *Gate) pageQuestion(page []mirror.Planned) *apiv1.ChangeQuestion {
	question := g.question(page)
	question.Aside = g.isSecond() || slices.ContainsFunc(page, g.suspended().has) // that host may still have it aside
	if g.asked.repeats {
		withoutProof(question)
	}
	if g.turn.IsLikeNoOther() {
		question.Definition = 0
	}
	return question
}

// definition returns the one that a pass must have, whatever the roll says.
func (g *Gate) definition() progress.Definition {
	if g.asked.repeats { // see withoutProof
		return 0
	}
	return progress.Definition(g.question(nil).GetDefinition())
}

// kinds are the codes of answers between hosts.
var kinds = map[wave.Kind]apiv1.WaveAnswer_Kind{
	wave.Waits: apiv1.WaveAnswer_KIND_WAITS, wave.Tries: apiv1.WaveAnswer_KIND_TRIES, wave.Healthy: apiv1.WaveAnswer_KIND_WELL,
	wave.Refused: apiv1.WaveAnswer_KIND_REFUSED, wave.NotParticipating: apiv1.WaveAnswer_KIND_APART,
}

// answerFrom reads the answer of another host. It keeps no path that was not asked about, and no text that a terminal would obey.
func answerFrom(m *apiv1.WaveAnswer, asked []mirror.Planned) wave.Answer {
	path := func(p string) string {
		if slices.ContainsFunc(asked, func(a mirror.Planned) bool { return a.Path == p }) {
			return p
		}
		return ""
	}
	duration := func(ms int64) time.Duration { return time.Duration(min(max(ms, 0), math.MaxInt32)) * time.Millisecond }
	a := wave.Answer{
		Partial: m.GetPartial(), Fault: state.OneLine(m.GetFault()), Path: path(m.GetPath()), Grounds: state.FailureKindOf(m.GetGrounds()),
		For: duration(m.GetForMs()), Hosts: int(min(m.GetHosts(), math.MaxUint16)), Queued: m.GetQueued(),
		Definition: progress.Definition(m.GetDefinition()),
	}
	for kind, code := range kinds {
		if code == m.GetKind() {
			a.Kind = kind
		}
	}
	if o := m.GetObstacle(); len(o.GetHost()) == len(wave.ID{}) {
		a.Obstacle = wave.Blocker{
			Host: wave.ID(o.GetHost()), Silent: duration(o.GetSilentMs()), Refused: o.GetRefused(), Fault: state.OneLine(o.GetFault()), Path: path(o.GetPath()),
			Grounds: state.FailureKindOf(o.GetGrounds()), Earlier: o.GetEarlier(),
		}
		if len(o.GetReplaces()) == len(wave.ID{}) {
			a.Obstacle.Replaces = wave.ID(o.GetReplaces())
		}
	}
	return a
}

// messageOf is the reverse of answerFrom.
func messageOf(a wave.Answer) *apiv1.WaveAnswer {
	m := &apiv1.WaveAnswer{
		Kind: kinds[a.Kind], Partial: a.Partial, Fault: state.OneLine(a.Fault), Path: a.Path, ForMs: a.For.Milliseconds(), Hosts: uint32(a.Hosts), Queued: a.Queued,
		Grounds: uint32(a.Grounds), Definition: uint64(a.Definition),
	}
	if o := a.Obstacle; o.Host != (wave.ID{}) {
		m.Obstacle = &apiv1.WaveObstacle{
			Host: o.Host[:], SilentMs: o.Silent.Milliseconds(), Refused: o.Refused, Fault: o.Fault, Path: o.Path, Grounds: uint32(o.Grounds), Earlier: o.Earlier,
			Replaces: o.Replaces[:],
		}
	}
	return m
}
