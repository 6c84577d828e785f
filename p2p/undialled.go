package p2p

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/internal/pause"
	"syncagent/p2p/internal/addrbook"
	"syncagent/p2p/internal/dial"
)

const (
	demandWait = 2 * time.Second // for a connection; at most half of the caller's time, so that a relay can still be tried
	demandPoll = 20 * time.Millisecond
	fewReaders = 16
)

// onDemand connects to a member when somebody has a question or a value for it, in a network that is too large to dial all. Every
// question through a relay needs a handshake, while a connection needs only one.
//
// It runs on the goroutines of its callers, and has no lock.
type onDemand struct {
	self        record.PublicKey
	connections int // Options.Connections
	sessions    *sessionTable
	book        *addrbook.Book
	dialer      *dial.Dialer
	rush        *rush
	replica     Replica

	waiting atomic.Int64 // calls of connect
}

// applies reports whether this host leaves members out, and has room for them. One with few connections dials all that it can anyway.
func (od *onDemand) applies() bool {
	connected := len(od.sessions.sorted())
	if connected < neighbours || connected >= dialsUpTo*od.connections {
		return false
	}
	return len(od.replica.Rights().Members())-1 > od.connections && !od.rush.lasts()
}

// isUndialled reports whether a member is not connected although nothing is known to be in the way.
func (od *onDemand) isUndialled(k record.PublicKey) bool {
	if k == od.self || od.sessions.hasMember(k) {
		return false
	}
	r, known := od.book.Get(k.PeerID())
	cannotDial := known && len(r.Addrs) == 0 || od.dialer.Failure(k.PeerID()) != ""
	return !cannotDial && !guestsOf(od.replica.Rights()).Stopped(k)
}

// connect has an undialled member dialled, and waits briefly for the outcome.
func (od *onDemand) connect(ctx context.Context, k record.PublicKey) {
	if !od.applies() || !od.isUndialled(k) {
		return
	}
	if _, known := od.book.Get(k.PeerID()); !known || !od.replica.Rights().Member(k) {
		return
	}
	defer od.waiting.Add(-1)
	if int(od.waiting.Add(1))+len(od.sessions.sorted()) > dialsUpTo*od.connections {
		return
	}
	wait := demandWait
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	defer od.dialer.Need(k.PeerID())()
	for pause.For(ctx, demandPoll) {
		if !od.isUndialled(k) {
			return
		}
	}
}

// leftOut returns the members that this host has not dialled because the network is large.
func (od *onDemand) leftOut() []record.PublicKey {
	if !od.applies() {
		return nil
	}
	return od.undialled()
}

func (od *onDemand) undialled() []record.PublicKey {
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
		time.AfterFunc(demandWait, od.dialer.Need(k.PeerID()))
	}
}

// DialRest connects to the members that this host has left out because the network is large. It blocks for up to two seconds.
func (n *Node) DialRest(ctx context.Context) {
	var all sync.WaitGroup
	for _, k := range n.querier.onDemand.leftOut() {
		all.Go(func() { n.querier.onDemand.connect(ctx, k) })
	}
	all.Wait()
}

// Undialled returns the members that run, and were not connected to this host only because it had not dialled them: the network is
// large, or many have just joined. It may block for connections and for a search.
func (n *Node) Undialled(ctx context.Context) []record.PublicKey {
	if !n.life.hasBegun() || len(n.replica.Rights().Members()) <= rushAbove {
		return nil
	}
	undialled := n.querier.onDemand.undialled()
	n.DialRest(ctx)
	n.routes.forgetOld(undialled)
	return slices.DeleteFunc(undialled, func(k record.PublicKey) bool {
		_, err := n.querier.findRoute(ctx, k)
		return err != nil
	})
}
