package p2p

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/alarmcode"
	"syncagent/internal/pause"
	"syncagent/p2p/internal/nethost"
)

// tickLoop does what is due from time to time: it measures lines, closes dead connections, reports divergence, tells members what we have and show,
// and listens on addresses that came up.
func (n *Node) tickLoop(ctx context.Context) {
	sent := n.replica.BlockDigest()
	nextShown := time.Now().Add(jittered(syncEvery))
	nextLook := time.Now()
	reportDiverged := n.alarm.onChange(alarmcode.Diverged)
	for pause.For(ctx, hintEvery) {
		n.reconcile(ctx)
		n.sampleLines()
		n.closeSilent()
		n.addrs.noteConnected()
		reportDiverged(n.divergence())
		now := time.Now()
		if d := n.replica.BlockDigest(); d != sent {
			sent = d
			n.syncer.hintSome()
		}
		if now.After(nextShown) {
			nextShown = now.Add(jittered(syncEvery))
			for i, s := range n.sessions.members() { // in random order
				s.mu.Lock()
				s.sendShown, s.askDigest = true, s.askDigest || i == 0
				s.mu.Unlock()
				s.hintSignal.Notify()
			}
		}
		if now.After(nextLook) {
			nextLook = now.Add(syncEvery)
			n.listenAgain()
			n.addrs.announce()
			absent := n.admission.absentPeers()
			n.addrs.tidy(func(id peer.ID) bool {
				return n.gate.role(id) != stranger || n.Paused() || slices.Contains(absent, id)
			})
		}
	}
}

// sampleLines counts the bytes that have come from each peer, and tells a peer whose frame is still arriving.
func (n *Node) sampleLines() {
	full := n.fetcher.lineIsFull()
	for _, s := range n.sessions.all() {
		var received uint64
		for _, c := range n.host.Network().ConnsToPeer(s.id) {
			received += nethost.Received(c)
		}
		s.line.SetCrowded(full)
		if s.line.Sample(received) {
			s.arrivingSignal.Notify()
		}
	}
}

func jittered(d time.Duration) time.Duration { return d*3/4 + rand.N(d/2) }
