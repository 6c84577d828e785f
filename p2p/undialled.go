package p2p

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/host"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/addrbook"
	"syncagent/p2p/internal/dial"
	"syncagent/p2p/internal/nethost"
)

const (
	demandWait  = 2 * time.Second // for a connection; at most half of the caller's time, so that a relay can still be tried
	demandPoll  = 20 * time.Millisecond
	demandAgain = time.Minute // until a member is waited for again
	fewReaders  = 16
)

// onDemand connects to a member when somebody has a question or a value for it, in a network that is too large to dial all. Every
// question through a relay needs a handshake, while a connection needs only one.
//
// It runs on the goroutines of its callers, and takes no other lock while it holds mu.
type onDemand struct {
	self        record.PublicKey
	connections int // Options.Connections
	host        host.Host
	sessions    *sessionTable
	book        *addrbook.Book
	dialer      *dial.Dialer
	rush        *rush
	replica     Replica

	waiting atomic.Int64 // calls of connect

	mu    sync.Mutex
	until map[record.PublicKey]time.Time // when the wait for a member ends, for all callers: one that is off must not delay each in turn
}

// applies reports whether this host leaves members out, and has room for them. One with few connections dials all that it can anyway.
func (od *onDemand) applies() bool {
	connected := len(od.sessions.sorted())
	if connected < defaultLinks || connected >= dialsUpTo*od.connections {
		return false
	}
	return od.isPartial() && !od.rush.lasts()
}

// isPartial reports whether the network has too many members to dial them all.
func (od *onDemand) isPartial() bool { return od.replica.Rights().MemberCount()-1 > od.connections }

// isUndialled reports whether a member is not connected although nothing is known to be in the way.
func (od *onDemand) isUndialled(k record.PublicKey) bool {
	if k == od.self || od.sessions.hasMember(k) {
		return false
	}
	r, known := od.book.Get(k.PeerID())
	cannotDial := known && len(r.Addrs) == 0 || od.dialer.Failure(k.PeerID()) != ""
	return !cannotDial && !od.replica.Rights().Stopped(k)
}

// connect has an undialled member dialled, and waits briefly for the outcome.
func (od *onDemand) connect(ctx context.Context, k record.PublicKey) {
	if _, known := od.book.Get(k.PeerID()); !known || !od.replica.Rights().Member(k) || !od.isUndialled(k) {
		return
	}
	defer od.waiting.Add(-1)
	if int(od.waiting.Add(1))+len(od.sessions.sorted()) > dialsUpTo*od.connections {
		return
	}
	wait := time.Until(od.endOfWait(k))
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	od.dial(k)
	for pause.For(ctx, demandPoll) {
		if !od.isUndialled(k) {
			return
		}
	}
}

// isShakingHands reports whether the kernel of an undialled member of a large network has taken our connection, and the member has not
// answered on it yet.
func (od *onDemand) isShakingHands(k record.PublicKey) bool {
	return nethost.LastHandshake(od.host, k.PeerID()).Lasts() && od.isPartial() && od.isUndialled(k)
}

// awaitHandshake waits while isShakingHands holds, for at most half of the caller's time. A question through a relay would cost the busy
// member a second handshake.
func (od *onDemand) awaitHandshake(ctx context.Context, k record.PublicKey) {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	for od.isShakingHands(k) {
		if !pause.For(ctx, patiencePoll) {
			return
		}
	}
}

// dial has a member dialled soon, and does not block.
func (od *onDemand) dial(k record.PublicKey) { time.AfterFunc(demandWait, od.dialer.Need(k.PeerID())) }

func (od *onDemand) endOfWait(k record.PublicKey) time.Time {
	od.mu.Lock()
	defer od.mu.Unlock()
	if time.Since(od.until[k]) > demandAgain {
		od.until[k] = time.Now().Add(demandWait)
	}
	return od.until[k]
}

// isAwaited reports whether callers wait for a connection to a member.
func (od *onDemand) isAwaited(k record.PublicKey) bool {
	od.mu.Lock()
	defer od.mu.Unlock()
	return time.Since(od.until[k]) < demandPoll
}

// noteLost notes that the connection to a member has ended. It is likely to be off, so nobody waits for a new one.
func (od *onDemand) noteLost(k record.PublicKey) {
	od.mu.Lock()
	defer od.mu.Unlock()
	maps.DeleteFunc(od.until, func(_ record.PublicKey, until time.Time) bool { return time.Since(until) > demandAgain })
	od.until[k] = time.Now()
}

// leftOut returns the members that this host has not dialled because the network is large.
func (od *onDemand) leftOut() []record.PublicKey {
	if !od.applies() {
		return nil
	}
	return od.undialled()
}

// undialled returns those, and the members whose turn has not come yet. In a small network all are dialled at once.
func (od *onDemand) undialled() []record.PublicKey {
	if len(od.sessions.sorted()) == 0 || od.replica.Rights().MemberCount() <= rushAbove {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(od.replica.Rights().Members()), func(k record.PublicKey) bool { return !od.isUndialled(k) })
}

// dialReaders has those of some members dialled that may read one of the entries, if they are few. They fetch it as soon as they are
// connected. Many readers get it from each other. It does not block.
func (od *onDemand) dialReaders(members []record.PublicKey, entries []record.OutgoingEntry, rights record.Rights) {
	var readers []record.PublicKey
	for _, k := range members {
		if slices.ContainsFunc(entries, func(e record.OutgoingEntry) bool { return rights.MayRead(k, e.Tags) }) {
			readers = append(readers, k)
		}
		if len(readers) > fewReaders {
			return
		}
	}
	for _, k := range readers {
		od.dial(k)
	}
}

// unconnected returns the other members that are not connected, and have not said that they stop.
func (od *onDemand) unconnected() []record.PublicKey {
	rights := od.replica.Rights()
	return slices.DeleteFunc(slices.Clone(rights.Members()), func(k record.PublicKey) bool {
		return k == od.self || od.sessions.hasMember(k) || rights.Stopped(k)
	})
}

func (od *onDemand) connectAll(ctx context.Context, members []record.PublicKey) {
	var all sync.WaitGroup
	for _, k := range members {
		all.Go(func() { od.connect(ctx, k) })
	}
	all.Wait()
	for before := -1; slices.ContainsFunc(members, od.isShakingHands); { // a busy host needs longer for hundreds
		connected := len(od.sessions.sorted())
		if connected <= before || !od.awaitHandshakes(ctx, members) {
			return
		}
		before = connected
	}
}

// awaitHandshakes waits up to demandWait while isShakingHands holds for one of some members. It returns false if ctx ends first.
func (od *onDemand) awaitHandshakes(ctx context.Context, members []record.PublicKey) bool {
	for end := time.Now().Add(demandWait); time.Now().Before(end) && slices.ContainsFunc(members, od.isShakingHands); {
		if !pause.For(ctx, patiencePoll) {
			return false
		}
	}
	return true
}

// DialRest connects to the members that this host has not dialled, because the network is large or busy. It blocks for two seconds at most,
// or while more and more connections come about.
func (n *Node) DialRest(ctx context.Context) { n.onDemand.connectAll(ctx, n.onDemand.undialled()) }

// Undialled returns the members that run although they were not connected: they are now, or relays lead to them. If a likely relay
// does not say in time who is behind it, it also returns all members that this host has never been connected to, or whose connection
// ended because it was idle. It takes at most a third of the time that ctx has left.
func (n *Node) Undialled(ctx context.Context) []record.PublicKey {
	members := n.onDemand.unconnected()
	if len(members) == 0 {
		return nil
	}
	if end, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(end)/3)
		defer cancel()
	}
	if leftOut := n.onDemand.undialled(); len(leftOut) > 0 {
		n.onDemand.connectAll(ctx, n.Near(ctx, leftOut)) // nobody waits for a dial to one that is off
	}
	timeIsUp := ctx.Err() != nil // a connected member was late, and the search will ask nobody
	sr := n.querier.search(ctx, func() []record.PublicKey { return members }, maxRelays, searchWait)
	if timeIsUp {
		sr.late.Store(true)
	}
	runs := make([]bool, len(members))
	var all sync.WaitGroup
	for i, k := range members {
		all.Go(func() { runs[i] = n.querier.mayRun(ctx, k, sr) })
	}
	all.Wait()
	var running []record.PublicKey
	for i, k := range members {
		if runs[i] {
			running = append(running, k)
		}
	}
	return running
}

// mayRun judges a member after a search for it.
func (q *querier) mayRun(ctx context.Context, member record.PublicKey, sr *search) bool {
	route := sr.found[member]
	switch {
	case q.sessions.hasMember(member) || q.relayed.relay(member) != nil:
		return true
	case route != nil: // but it is no contact, so the relay's connection may be dead
		delay := route.neighbour().delay() + q.relayed.lostDelay(member)
		_, answered := q.askNear(ctx, route, nil, searchWait/2+2*delay)
		return answered
	}
	r, _ := q.book.Get(member.PeerID())
	noSignOfAbsence := r.ReachedAt == "" || r.Witness != ""
	return sr.late.Load() && noSignOfAbsence
}
