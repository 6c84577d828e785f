package p2p

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"syncagent/internal/peeraddr"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

const (
	callEvery  = time.Second
	callIdle   = 5 * time.Second // see rests
	callAtOnce = 4               // members
	callAgain  = 5 * time.Minute // a relay: among 50 members, that costs about 5 KB
	callRetry  = 30 * time.Second
)

// rollCall keeps the relayedTable current while nobody has a question. Waves need that: when a relay is gone, it is too late to ask who
// was behind it.
//
// It asks each member that becomes reachable once whom that one is connected to. The question also tells the member that this host is
// there, so nobody has to poll for hosts that return. Only relays are asked again, for the hosts that have gone. It does nothing before
// Node.Relayed is called, or while this host can dial all members and knows none behind a relay.
//
// Its goroutine is run, which owns all state but wanted.
type rollCall struct {
	sessions  *sessionTable
	relayed   *relayedTable
	onDemand  *onDemand
	loaded    func() bool // see Node.isLoaded; a failed dial then says little about the way to a member
	querier   *querier
	bootstrap func() []peeraddr.Target

	wanted      atomic.Bool
	calls       map[record.PublicKey]*call // the last one of each reachable member
	undiallable map[record.PublicKey]bool  // the last result of beyondDials
	idleAt      time.Time                  // when a look last found nobody due
	idleWith    []*session                 // the connected members then
}

// call is one question of a rollCall.
type call struct {
	at     time.Time
	failed int // calls in a row
}

// Relayed returns the members that this host has reached through relays, and was not connected to. It does not block. From the first call
// on, the node keeps that knowledge current.
func (n *Node) Relayed() map[record.PublicKey]Contact {
	n.rollCall.wanted.Store(true)
	return n.relayed.all()
}

func (rc *rollCall) run(ctx context.Context) {
	for range pause.Beats(ctx, callEvery) {
		connected := rc.sessions.sorted()
		if !rc.wanted.Load() || rc.rests(connected) {
			continue
		}
		if asked := rc.askSome(ctx); !asked {
			rc.idleAt, rc.idleWith = time.Now(), connected
		}
	}
}

// rests reports whether to skip a look. Each look goes through all members, so a host with many connections looks less often while
// they stay the same.
func (rc *rollCall) rests(connected []*session) bool {
	return len(connected) >= neighbours && time.Since(rc.idleAt) < callIdle && slices.Equal(connected, rc.idleWith)
}

// askSome asks the first members that are due, and reports whether there were any.
//
// In a loaded network it asks only connected members, and only if a relay has been lost: a hub that returns may soon fail again.
func (rc *rollCall) askSome(ctx context.Context) bool {
	relays, cutAt := rc.relayed.relays()
	loaded := rc.loaded()
	if loaded && cutAt.IsZero() {
		return false
	}
	unconnected := rc.onDemand.unconnected()
	direct, behind := rc.reachable(unconnected, relays)
	if loaded {
		behind = nil
	}
	maps.DeleteFunc(rc.calls, func(k record.PublicKey, _ *call) bool { return !rc.sessions.hasMember(k) && rc.relayed.relay(k) == nil })
	var due []*session
	for _, s := range direct {
		if c := rc.calls[s.key]; c.isDue(relays[s.key] || rc.isBootstrap(s)) || c.at.Before(later(s.since, cutAt)) {
			due = append(due, s)
		}
	}
	for _, k := range shuffled(behind) {
		if relay := rc.relayed.relay(k); relay != nil && len(due) < callAtOnce && rc.calls[k].isDue(relays[k]) {
			due = append(due, newRoute(k, relay))
		}
	}
	if len(due) == 0 {
		return false
	}
	about := rc.withContacts(unconnected)
	var all sync.WaitGroup
	for _, s := range due {
		c := rc.calls[s.key]
		if c == nil {
			c = &call{}
			rc.calls[s.key] = c
		}
		c.at = time.Now()
		c.failed++
		all.Go(func() {
			if _, answered := rc.querier.askNear(ctx, s, about, relayedWait); answered {
				c.failed = 0
			}
		})
	}
	all.Wait()
	return true
}

// reachable returns the connected members that may be relays, and the members behind relays that this host cannot dial.
func (rc *rollCall) reachable(unconnected []record.PublicKey, relays map[record.PublicKey]bool) (direct []*session, behind []record.PublicKey) {
	connected := rc.sessions.sorted()
	beyondDials := rc.beyondDials(unconnected, len(connected))
	if len(beyondDials) == 0 && len(relays) == 0 {
		return nil, nil
	}
	for _, s := range connected {
		if len(connected) < neighbours || relays[s.key] || rc.isBootstrap(s) {
			direct = append(direct, s)
		}
	}
	return direct, slices.DeleteFunc(beyondDials, func(k record.PublicKey) bool { return rc.relayed.relay(k) == nil })
}

// beyondDials returns those of the unconnected members that this host cannot dial. In a large network the dialler forgets its failures
// when a cut ends, and may not try another site again for half an hour. So a host with few connections remembers them here.
func (rc *rollCall) beyondDials(unconnected []record.PublicKey, connected int) []record.PublicKey {
	isSmall := connected+len(unconnected) < rushAbove // it dials all at once, so one that is missing has not answered
	undiallable := map[record.PublicKey]bool{}
	for _, k := range unconnected {
		remembered := connected < neighbours && rc.undiallable[k]
		if isSmall || remembered || !rc.onDemand.isUndialled(k) {
			undiallable[k] = true
		}
	}
	rc.undiallable = undiallable
	return slices.Collect(maps.Keys(undiallable))
}

// withContacts adds the members that count as reachable through a relay. One may have said that it stops, but only its relay ends a contact.
func (rc *rollCall) withContacts(members []record.PublicKey) []record.PublicKey {
	contacts := rc.relayed.all()
	for _, k := range members {
		delete(contacts, k)
	}
	maps.DeleteFunc(contacts, func(_ record.PublicKey, c Contact) bool { return !c.Reachable })
	return slices.AppendSeq(members, maps.Keys(contacts))
}

func (rc *rollCall) isBootstrap(s *session) bool {
	return slices.ContainsFunc(rc.bootstrap(), func(t peeraddr.Target) bool { return t.Peer() == s.id })
}

// isDue reports whether to ask a member again. A nil call is that of a member which has not been asked.
func (c *call) isDue(mayRelay bool) bool {
	switch {
	case c == nil:
		return true
	case c.failed > 0:
		return time.Since(c.at) >= time.Duration(c.failed)*callRetry
	}
	return mayRelay && time.Since(c.at) >= callAgain
}
