package p2p

import (
	"context"
	"maps"
	"time"

	"golang.org/x/sync/errgroup"

	"syncagent/internal/record"
	"syncagent/p2p/internal/nethost"
)

// A *wide* search for a member that is off asks every other member through a relay, which costs a handshake each. In a large network,
// many hosts may miss the same member at once. So there, most searches are *near*: they ask only the connected members, and only about
// their goals.
//
// A wide search is still the only way to another site. It is therefore made at once for a member of which this host knows nothing, and
// is repeated ever more rarely. A member that this host has lost, or that takes its connections, needs no relay that is far away.

const (
	nearRestMost = 30 * time.Second
	wideRest     = 10 * time.Second // at first; for a member that needs no far relay, so long for each member of the network
	wideRestMost = 5 * time.Minute
)

// miss says when to search again for a member that was not found.
type miss struct {
	near, wide retry
}

// rests reports whether no search is due. A nil miss is that of a member which has not been missed.
func (m *miss) rests() bool { return m != nil && time.Now().Before(m.near.after) }

// needsWideSearch reports whether a goal is worth asking the whole network.
func (q *querier) needsWideSearch(member record.PublicKey) bool {
	if due, missed := q.routes.wideSearchDue(member); missed {
		return due
	}
	return !q.isNearby(member)
}

// isNearby reports whether a member would be reached directly if it were running and had the time.
func (q *querier) isNearby(member record.PublicKey) bool {
	h := nethost.LastHandshake(q.onDemand.host, member.PeerID())
	return !q.departures.of(member).IsZero() || h.Took() >= demandWait
}

// searchNear asks the connected members for the goals, and adds the ways that it finds to the routes.
func (q *querier) searchNear(goals []record.PublicKey) {
	ctx, done := context.WithCancel(context.Background())
	defer done()
	sr := &search{goals: func() []record.PublicKey { return goals }, failed: q.routes.failures(),
		missing: map[record.PublicKey]bool{}, found: map[record.PublicKey]*session{}}
	for _, k := range goals {
		sr.missing[k] = true
	}
	var all errgroup.Group
	all.SetLimit(searchers)
	for _, relay := range q.sessions.members() {
		all.Go(func() error {
			if wanted := sr.wanted(); len(wanted) > 0 {
				near, _ := q.askNear(ctx, relay, wanted, waitFor(relay, true))
				q.routes.add(sr.note(relay, near, len(wanted)))
			}
			if len(sr.wanted()) == 0 {
				done()
			}
			return nil
		})
	}
	_ = all.Wait()
	q.routes.add(sr.found)
}

// noteMisses puts off the next searches for those goals of a search to which no way is known.
func (q *querier) noteMisses(goals []record.PublicKey, wasWide bool) {
	members := q.replica.Rights().MemberCount()
	for _, k := range goals {
		if route, _ := q.routes.lookUp(k); route != nil || q.sessions.hasMember(k) {
			continue
		}
		least, most := wideRest, wideRestMost
		if q.isNearby(k) {
			least = time.Duration(members) * wideRest
			most = least
		}
		q.routes.noteMiss(k, wasWide, least, most)
	}
}

// noteMiss takes a search in vain, and the bounds of the rest before the next wide one.
func (t *routeTable) noteMiss(member record.PublicKey, wasWide bool, least, most time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.missed, func(_ record.PublicKey, m *miss) bool { return time.Since(m.wide.after) > time.Hour }) // of former members
	m, known := t.missed[member]
	if !known {
		m = &miss{}
		t.missed[member] = m
	}
	m.near.failed(2*searchAgain, nearRestMost)
	if wasWide || !known {
		m.wide.failed(least, most)
	}
}

func (t *routeTable) wideSearchDue(member record.PublicKey) (due, missed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m, missed := t.missed[member]
	return missed && !time.Now().Before(m.wide.after), missed
}

func (t *routeTable) forgetMiss(member record.PublicKey) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.missed, member)
}

// endNearSearch leaves the goals that have been added meanwhile for the next search.
func (t *routeTable) endNearSearch(goals []record.PublicKey) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, k := range goals {
		delete(t.sought, k)
	}
}
