package p2p

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/internal/pause"
	"syncagent/internal/peeraddr"
)

const (
	callEvery  = time.Second
	callAtOnce = 4               // members
	callAgain  = 5 * time.Minute // a relay: among 50 members, that costs about 5 KB
	callRetry  = 30 * time.Second
)

// rollCall keeps the relayedTable current while nobody has a question. Waves need that: when a relay is gone, it is too late to ask who
// was behind it.
//
// It asks each member that becomes reachable once whom that one is connected to. The question also tells the member that this host is
// there, so nobody has to poll for hosts that return. Only relays are asked again, for the hosts that have gone. It does nothing before
// Node.Relayed is called, or while this host can dial all members.
//
// Its goroutine is run, which owns all state but wanted.
type rollCall struct {
	sessions  *sessionTable
	relayed   *relayedTable
	onDemand  *onDemand
	rush      *rush
	querier   *querier
	bootstrap func() []peeraddr.Target

	wanted atomic.Bool
	calls  map[record.PublicKey]*call // the last one of each reachable member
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
	for pause.ForBeat(ctx, callEvery) {
		if rc.wanted.Load() && !rc.rush.lasts() {
			rc.askSome(ctx)
		}
	}
}

// askSome asks the first members that are due.
func (rc *rollCall) askSome(ctx context.Context) {
	unconnected := rc.onDemand.unconnected()
	direct, behind := rc.reachable(unconnected)
	maps.DeleteFunc(rc.calls, func(k record.PublicKey, _ *call) bool { return !rc.sessions.hasMember(k) && rc.relayed.relay(k) == nil })
	relays, cutAt := rc.relayed.relays()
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
			if _, answered := rc.querier.askNear(ctx, s, unconnected, relayedWait); answered {
				c.failed = 0
			}
		})
	}
	all.Wait()
}

// reachable returns the connected members that may be relays, and the members behind relays that this host cannot dial.
func (rc *rollCall) reachable(unconnected []record.PublicKey) (direct []*session, behind []record.PublicKey) {
	connected := rc.sessions.sorted()
	isSmall := len(connected)+len(unconnected) < rushAbove // it dials all at once, so one that is missing has not answered
	beyondDials := slices.DeleteFunc(slices.Clone(unconnected), func(k record.PublicKey) bool { return !isSmall && rc.onDemand.isUndialled(k) })
	if len(beyondDials) == 0 {
		return nil, nil
	}
	relays, _ := rc.relayed.relays()
	for _, s := range connected {
		if len(connected) < neighbours || relays[s.key] || rc.isBootstrap(s) {
			direct = append(direct, s)
		}
	}
	return direct, slices.DeleteFunc(beyondDials, func(k record.PublicKey) bool { return rc.relayed.relay(k) == nil })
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
