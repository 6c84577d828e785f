package p2p

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"syncagent/crdtstore/record"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

// Who can be a relay (query_relay.go) is asked when somebody wants to know, and costs nothing otherwise.
const (
	maxRelays   = 16              // between two members
	searchers   = 16              // members that are asked at a time
	searchWait  = time.Second     // for the answer of one
	searchAgain = 3 * time.Second // so long who was not found is away

	// A search for holders of values has no caller that waits, and has to pass slow lines. If it fails it is repeated without end, so
	// it rests for each member that it has asked, and for each key that it has sent.
	patientWait   = 2 * limits.Hello
	restPerMember = 250 * time.Millisecond
	restPerKey    = 2 * time.Millisecond
)

// reach returns the session of a member. If this agent is not connected to it, that is one for questions only.
func (q *querier) reach(ctx context.Context, member record.PublicKey) (*session, error) {
	known := func() (s *session, old bool) {
		q.mu.Lock()
		defer q.mu.Unlock()
		return q.indirect[member], time.Since(q.searched) > searchAgain
	}
	if s := q.n.memberSession(member); s != nil {
		return s, nil
	}
	s, old := known()
	if s == nil && old && q.n.isRunning() && q.n.replica.Rights().Member(member) {
		select {
		case <-q.searches.DoChan("", func() (any, error) { q.searchAll(); return nil, nil }):
		case <-ctx.Done():
			return nil, errNoAnswer
		}
		s, _ = known()
	}
	if s == nil {
		return nil, q.n.unreachableError(member)
	}
	return s, nil
}

// searchAll looks for ways to all members that are not connected.
func (q *querier) searchAll() {
	if !q.n.enter() {
		return
	}
	defer q.n.handlers.Done()
	found, _ := q.search(context.Background(), q.n.replica.Rights().Members(), searchWait)
	q.mu.Lock()
	q.indirect, q.searched = found, time.Now()
	q.mu.Unlock()
}

// searchFor looks for ways to these members, and returns how long to rest if it has to be repeated.
func (q *querier) searchFor(ctx context.Context, goals []record.PublicKey) (rest time.Duration) {
	found, rest := q.search(ctx, goals, patientWait)
	q.mu.Lock()
	defer q.mu.Unlock()
	maps.Copy(q.indirect, found)
	return searchAgain + rest
}

// search asks the members that can be reached, the nearest first, which of the others they are connected to. It ends when it has
// found the goals. Each member has so long to answer.
func (q *querier) search(ctx context.Context, goals []record.PublicKey, wait time.Duration) (found map[record.PublicKey]*session, rest time.Duration) {
	q.mu.Lock()
	sr := &search{goals: goals, failed: maps.Clone(q.failed), missing: map[record.PublicKey]bool{}, found: map[record.PublicKey]*session{}}
	q.mu.Unlock()
	for _, k := range q.n.replica.Rights().Members() {
		if k != q.n.self && q.n.memberSession(k) == nil {
			sr.missing[k] = true
		}
	}
	ctx, done := context.WithCancel(ctx)
	defer done()
	for relays, hops := q.n.members(), 0; hops < maxRelays && len(relays) > 0; hops++ {
		var all errgroup.Group
		all.SetLimit(searchers)
		for _, relay := range relays {
			all.Go(func() error {
				if wanted := sr.wanted(); len(wanted) > 0 && ctx.Err() == nil {
					near, _ := q.askNear(ctx, relay, wanted, wait) // an older agent, or one that is going away, knows nobody
					sr.note(relay, near, len(wanted))
				}
				if len(sr.wanted()) == 0 {
					done()
				}
				return nil
			})
		}
		_ = all.Wait()
		relays = sr.endRound()
	}
	return sr.found, sr.rest
}

// search is the state of one search, which goes one relay further in each round.
type search struct {
	goals  []record.PublicKey
	failed map[record.PublicKey]record.PublicKey // see querier.failed

	mu      sync.Mutex
	missing map[record.PublicKey]bool // members to which no good way is known
	found   map[record.PublicKey]*session
	round   []record.PublicKey // found in this round
	rest    time.Duration
}

// wanted returns the members to ask about, or none if the goals are found. Other members count because they may be relays.
func (sr *search) wanted() []record.PublicKey {
	sr.mu.Lock()
	defer sr.mu.Unlock()
	if !slices.ContainsFunc(sr.goals, func(k record.PublicKey) bool { return sr.missing[k] }) {
		return nil
	}
	return slices.Collect(maps.Keys(sr.missing))
}

// note takes the answer of a relay that was asked about so many members.
func (sr *search) note(relay *session, near []record.PublicKey, asked int) {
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
		sr.found[k] = newSession(k, member)
		sr.found[k].over = relay
		if sr.failed[k] != relay.key { // else another relay may still replace it: this one may be fast, and lie
			delete(sr.missing, k)
		}
	}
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

// indirectSession returns the session of a member that the last search found behind a relay, or nil.
func (q *querier) indirectSession(member record.PublicKey) *session {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.indirect[member]
}

// forgetRoute forgets how a member was reached that cannot be reached any more, so that the next question looks for another way.
func (q *querier) forgetRoute(s *session) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if known := q.indirect[s.key]; known != nil && known.over == s.over {
		delete(q.indirect, s.key)
		q.searched, q.failed[s.key] = time.Time{}, s.over.key
	}
}

// askNear returns those of the members that another one is connected to.
func (q *querier) askNear(ctx context.Context, s *session, of []record.PublicKey, wait time.Duration) ([]record.PublicKey, error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	answer, err := q.ask(ctx, s, protoRelay, codec.FrameNear, codec.EncodeKeys(of))
	if err != nil {
		return nil, err
	}
	near, err := codec.ParseKeys(answer)
	q.n.penalize(s, err)
	return near, err
}

func (q *querier) serveNear(f *codec.Conn, payload []byte) error {
	of, err := codec.ParseKeys(payload)
	if err != nil {
		return err
	}
	return f.Write(codec.FrameNear, codec.EncodeKeys(slices.DeleteFunc(of, func(k record.PublicKey) bool { return q.n.memberSession(k) == nil })))
}
