package p2p

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/alarmcode"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/nethost"
)

// tickLoop does what is due from time to time: it measures lines, closes dead connections, reports divergence, tells members what we have and show,
// and listens on addresses that came up.
func (n *Node) tickLoop(ctx context.Context) {
	sent := n.replica.BlockDigest()
	nextShown := time.Now().Add(jittered(syncEvery))
	nextLook := time.Now()
	nextRuns := time.Now().Add(jittered(runsAskEvery))
	reportDoubles := n.alarm.onChange(alarmcode.IdentityReused)
	reportDiverged := n.alarm.onChange(alarmcode.Diverged)
	reportTooOld := n.alarm.onChange(alarmcode.PeerTooOld)
	for now := range pause.Beats(ctx, hintEvery) {
		n.sampleLines()
		for _, s := range n.watch.look(now) {
			n.toggleMute(s)
		}
		n.events.Flush()
		n.addrs.look(now)
		reportDiverged(n.divergence())
		reportTooOld(n.tooOld())
		if d := n.replica.BlockDigest(); d != sent && !n.rush.lasts() {
			sent = d
			n.syncer.hintSome()
		}
		if now.After(nextShown) {
			nextShown = now.Add(jittered(syncEvery))
			n.hintAll(now)
		}
		if now.After(nextRuns) {
			nextRuns = now.Add(jittered(runsAskEvery))
			n.runs.ask()
		}
		if now.After(nextLook) {
			nextLook = now.Add(syncEvery)
			reportDoubles(n.runs.doubles(now))
			n.reconcile(ctx)
			if !n.isLoaded() {
				n.spares.look(now)
			}
			n.listenAgain()
			n.addrs.announce()
			for k := range n.relayed.all() {
				if n.sessions.hasMember(k) || !n.replica.Rights().Member(k) {
					n.relayed.forget(k)
				}
			}
			absent := n.admission.absentPeers()
			n.addrs.tidy(func(id peer.ID) bool {
				return n.gate.role(id) != stranger || n.Paused() || slices.Contains(absent, id)
			})
		}
	}
}

// hintAll sends our digest and what we show to the neighbours, and asks one member for its digest. The other members get them only if
// that is news or they differ. One that has not confirmed our blocks is pinged, too: they may have gone into a dead connection.
func (n *Node) hintAll(now time.Time) {
	members, isNeighbour := n.watch.ring()
	if len(members) == 0 {
		return
	}
	shown, texts, asked := shownNote(n.replica), n.policies.texts(), rand.IntN(len(members))
	for i, s := range members {
		s.mu.Lock()
		differs := s.digest != shown.Blocks || s.texts != texts || !s.differsSince.IsZero()
		news := differs || s.toldShown != shown
		due := news || isNeighbour(i) || i == asked
		if due {
			s.toldShown = shown
			s.sendShown = true
			s.askDigest = s.askDigest || i == asked
		}
		if !isNeighbour(i) && s.digest != shown.Blocks {
			s.sendPing = true
			s.notePing(now)
		}
		s.mu.Unlock()
		if due {
			s.hintSignal.Notify()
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
