package p2p

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"syncagent/internal/record"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

// Who can be a relay (query_relay.go) is asked when somebody wants to know, and costs nothing otherwise.
const (
	maxRelays   = 16          // between two members
	searchers   = 16          // members that are asked at a time
	maxSearches = 3           // for one question: a search that it joins may be just ending
	scouts      = 4           // see scoutsFirst
	searchWait  = time.Second // for the answer of one that is unlikely to be a relay, see waitFor
	searchPoll  = 50 * time.Millisecond
	searchAgain = 3 * time.Second // so long who was not found is away

	// A search for holders of values has no caller that waits, and has to pass slow lines. If it fails it is repeated without end, so
	// it rests for each member that it has asked, and for each key that it has sent.
	patientWait   = 2 * limits.Hello
	restPerMember = 250 * time.Millisecond
	restPerKey    = 2 * time.Millisecond
)

// reach returns the session of a member. If this agent is not connected to it, that is one for questions only.
func (q *querier) reach(ctx context.Context, member record.PublicKey) (*session, error) {
	if q.onDemand.applies() {
		q.onDemand.connect(ctx, member)
		q.onDemand.awaitHandshake(ctx, member)
	}
	return q.findRoute(ctx, member)
}

// findRoute is reach without a new connection.
func (q *querier) findRoute(ctx context.Context, member record.PublicKey) (*session, error) {
	for searches := 0; ; searches++ {
		s, outdated := q.routes.lookUp(member)
		if s = cmp.Or(q.sessions.member(member), s); s != nil {
			return s, nil
		}
		if !outdated || searches == maxSearches || !q.life.hasBegun() || !q.replica.Rights().Member(member) {
			if relay := q.relayed.relay(member); relay != nil { // that relay was late, or the member has called since
				return newRoute(member, relay), nil
			}
			return nil, q.unreachableError(member)
		}
		q.routes.seek(member)
		if !q.awaitSearch(ctx, member) {
			return nil, errNoAnswer
		}
	}
}

// awaitSearch waits until a search has ended or has found a member: it may go on for long for another one, which is off. It returns false
// if ctx ends first.
func (q *querier) awaitSearch(ctx context.Context, member record.PublicKey) bool {
	ended := q.searches.DoChan("", func() (any, error) { q.searchSought(); return nil, nil })
	for {
		select {
		case <-ended:
			return true
		case <-ctx.Done():
			return false
		case <-time.After(searchPoll):
			if s, _ := q.routes.lookUp(member); s != nil {
				return true
			}
		}
	}
}

// searchSought looks for ways to the members that callers have asked for, also meanwhile. It stops there: a search for a member that is
// off asks the whole network. A large network cannot afford that often, see query_missed.go.
func (q *querier) searchSought() {
	if !q.life.enter() {
		return
	}
	defer q.life.leave()
	isLarge := q.onDemand.isPartial()
	if goals := q.routes.goals(); isLarge && !slices.ContainsFunc(goals, q.needsWideSearch) {
		q.searchNear(goals)
		q.noteMisses(goals, false)
		q.routes.endNearSearch(goals)
		return
	}
	sr := q.search(context.Background(), q.routes.goals, maxRelays, searchWait)
	goals := q.routes.goals()
	q.routes.endSearch(sr.found, !sr.ended)
	if isLarge && !sr.ended {
		q.noteMisses(goals, true)
	}
}

// searchFor looks for ways to these members, and returns how long to rest if it has to be repeated.
func (q *querier) searchFor(ctx context.Context, goals []record.PublicKey) (rest time.Duration) {
	sr := q.search(ctx, func() []record.PublicKey { return goals }, maxRelays, patientWait)
	return searchAgain + sr.rest
}

// Near picks the members that this host reaches directly or through one relay. It remembers the relays for later questions.
func (n *Node) Near(ctx context.Context, members []record.PublicKey) []record.PublicKey {
	found := n.querier.search(ctx, func() []record.PublicKey { return members }, 1, searchWait).found
	return slices.DeleteFunc(slices.Clone(members), func(k record.PublicKey) bool { return found[k] == nil && !n.Connected(k) })
}

// search asks the members that can be reached, the nearest first, which of the others they are connected to. It ends when it has
// found the goals. Each member has at least so long to answer. It adds the ways that it finds to the routes.
func (q *querier) search(ctx context.Context, goals func() []record.PublicKey, mostRelays int, wait time.Duration) *search {
	sr := &search{goals: goals, failed: q.routes.failures(), missing: map[record.PublicKey]bool{}, found: map[record.PublicKey]*session{}}
	for _, k := range q.replica.Rights().Members() {
		if k != q.self && !q.sessions.hasMember(k) {
			sr.missing[k] = true
		}
	}
	ctx, done := context.WithCancel(ctx)
	defer done()
	ask := func(relay *session, isScout bool) {
		if wanted := sr.wanted(); len(wanted) > 0 && ctx.Err() == nil {
			likely := relay.over == nil || isScout && !q.relayed.mayLinger(relay.key)
			near, answered := q.askNear(ctx, relay, wanted, max(wait, waitFor(relay, likely)))
			q.routes.add(sr.note(relay, near, len(wanted)))
			if !answered && likely && !relay.neighbour().ended.Load() {
				sr.late.Store(true)
			}
		}
		if len(sr.wanted()) == 0 {
			done()
		}
	}
	for relays, hops := q.sessions.members(), 0; hops < mostRelays && len(relays) > 0; hops++ {
		for i, group := range q.scoutsFirst(relays) {
			var all errgroup.Group
			all.SetLimit(searchers)
			for _, relay := range group {
				all.Go(func() error { ask(relay, i == 0); return nil })
			}
			_ = all.Wait()
		}
		relays = sr.endRound()
		q.routes.add(sr.found)
	}
	return sr
}

// waitFor returns how long a search waits for the answer of a member. A late answer must not pass for "nobody". But if all shops of a fleet
// had that much time, it would take minutes to learn that one of them is off.
func waitFor(s *session, isLikelyRelay bool) time.Duration {
	switch {
	case s.over == nil:
		return limits.Dead + s.delay()
	case isLikelyRelay:
		return limits.Frame
	}
	return searchWait
}

// scoutsFirst divides the members of one round into groups that are asked in turn. Each question through a relay costs a handshake. So if
// there are many, the likeliest relays go first: the one that was named first (see serveNear), known relays, and those that have had their
// addresses longest, because new hosts have connected to them.
func (q *querier) scoutsFirst(members []*session) [][]*session {
	if len(members) <= searchers || members[0].over == nil {
		return [][]*session{members}
	}
	relays, _ := q.relayed.relays()
	since := func(s *session) time.Time {
		if relays[s.key] {
			return time.Time{}
		}
		if r, known := q.book.Get(s.id); known {
			return r.Time()
		}
		return s.since
	}
	slices.SortFunc(members[1:], func(a, b *session) int { return since(a).Compare(since(b)) })
	return [][]*session{members[:scouts], members[scouts:]}
}

// search is the state of one search, which goes one relay further in each round.
type search struct {
	goals  func() []record.PublicKey
	failed map[record.PublicKey]record.PublicKey // see routeTable.failed
	late   atomic.Bool                           // a likely relay has not answered

	mu      sync.Mutex
	missing map[record.PublicKey]bool // members to which no good way is known
	found   map[record.PublicKey]*session
	round   []record.PublicKey // found in this round
	rest    time.Duration
	ended   bool // early, because the goals were found
}

// wanted returns the members to ask about, or none if the goals are found. Other members count because they may be relays.
func (sr *search) wanted() []record.PublicKey {
	sr.mu.Lock()
	defer sr.mu.Unlock()
	sr.ended = sr.ended || !slices.ContainsFunc(sr.goals(), func(k record.PublicKey) bool { return sr.missing[k] })
	if sr.ended {
		return nil
	}
	return slices.Collect(maps.Keys(sr.missing))
}

// note takes the answer of a relay that was asked about so many members. It returns the ways that this settles.
func (sr *search) note(relay *session, near []record.PublicKey, asked int) (settled map[record.PublicKey]*session) {
	settled = map[record.PublicKey]*session{}
	sr.mu.Lock()
	defer sr.mu.Unlock()
	sr.rest += restPerMember + time.Duration(asked)*restPerKey
	for _, k := range near {
		if !sr.missing[k] {
			continue
		}
		if sr.found[k] == nil {
			sr.round = append(sr.round, k)
		}
		sr.found[k] = newRoute(k, relay)
		if sr.failed[k] != relay.key { // else another relay may still replace it: this one may be fast, and lie
			delete(sr.missing, k)
			settled[k] = sr.found[k]
		}
	}
	return settled
}

// endRound returns the members that the round has found.
func (sr *search) endRound() (next []*session) {
	for _, k := range sr.round {
		delete(sr.missing, k)
		next = append(next, sr.found[k])
	}
	sr.round = nil
	return next
}

// askNear returns those of the members that another one is connected to.
func (q *querier) askNear(ctx context.Context, s *session, of []record.PublicKey, wait time.Duration) (near []record.PublicKey, answered bool) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	began := time.Now()
	ask := q.ask
	if s.over != nil { // ask would look for another route, and so wait for the search that this question may be part of
		ask = q.askOnce
	}
	answer, err := ask(ctx, s, protoRelay, codec.FrameNear, codec.EncodeKeys(of))
	if err != nil {
		late := ctx.Err() != nil || time.Since(began) >= limits.Hello
		return nil, !late && !errors.As(err, new(deadRouteError))
	}
	near, err = codec.ParseKeys(answer)
	q.meter.penalize(s, err)
	q.relayed.noteAnswer(s, of, near)
	return near, true
}

// serveNear answers askNear. It names the members with the most connections first, since they are the likeliest to lead further.
func (q *querier) serveNear(f *codec.Conn, payload []byte) error {
	of, err := codec.ParseKeys(payload)
	if err != nil {
		return err
	}
	connections := map[record.PublicKey]int32{}
	for _, k := range of {
		if s := q.sessions.member(k); s != nil {
			connections[k] = cmp.Or(s.few.Load(), neighbours)
		}
	}
	near := slices.SortedFunc(maps.Keys(connections), func(a, b record.PublicKey) int { return cmp.Compare(connections[b], connections[a]) })
	return f.Write(codec.FrameNear, codec.EncodeKeys(near))
}
