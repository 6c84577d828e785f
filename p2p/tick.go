package p2p

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/pause"
)

const saveRest = 200 * time.Millisecond // between two times that the address book is saved: in a common start all records are new

// saveLoop saves the address book when it changed, at once: if all agents are killed now, they still find each other.
func (n *Node) saveLoop(ctx context.Context) {
	for n.bookSignal.Wait(ctx) {
		n.saveBook()
		pause.For(ctx, saveRest)
	}
}

// tickLoop does what is due from time to time: it closes dead connections, reports divergence, tells members what we have and show,
// and listens on addresses that came up.
func (n *Node) tickLoop(ctx context.Context) {
	sent := n.replica.BlockDigest()
	nextShown := time.Now().Add(jittered(syncEvery))
	nextLook := time.Now()
	diverged := "" // the message of the alarm
	for pause.For(ctx, hintEvery) {
		n.reconcile(ctx)
		n.closeSilent()
		if message := n.divergence(); message != diverged {
			diverged = message
			n.o.Alarm(AlarmDiverged, message)
		}
		now := time.Now()
		if d := n.replica.BlockDigest(); d != sent {
			sent = d
			n.hintSome()
		}
		if now.After(nextShown) {
			nextShown = now.Add(jittered(syncEvery))
			for i, s := range n.members() { // in random order
				s.mu.Lock()
				s.sendShown, s.askDigest = true, s.askDigest || i == 0
				s.mu.Unlock()
				s.hintSignal.Notify()
			}
		}
		if now.After(nextLook) {
			nextLook = now.Add(syncEvery)
			n.listenAgain()
			n.announceAddrs()
			n.book.Forget(func(id peer.ID) bool {
				return id == n.self.PeerID() || n.gate.role(id) != stranger || n.Paused() || slices.Contains(n.absentPeers(), id)
			})
			n.bookSignal.Notify()
		}
	}
}

// hintSome sends our digest to hintPeers random members.
func (n *Node) hintSome() {
	all := n.members()
	for _, s := range all[:min(len(all), hintPeers)] {
		s.hintSignal.Notify()
	}
}

func (n *Node) saveBook() {
	if err := n.book.Save(); err != nil {
		n.log.Warn("known peers not saved", "err", err)
	}
}

func jittered(d time.Duration) time.Duration { return d*3/4 + rand.N(d/2) }
