package p2p

import (
	"log/slog"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/p2p/internal/dial"
)

// toggleMute lets a member become mute (see watch), or ends that. To all other parts, the member has left or has returned.
func (n *Node) toggleMute(s *session) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.sessions.of(s.id) != s { // its connection has ended meanwhile
		return
	}
	if s.mute.Load() {
		n.unmute(s)
	} else {
		n.mute(s)
	}
	n.partition.lookAgain()
}

func (n *Node) mute(s *session) {
	n.relayed.noteDisconnected(s)
	n.sessions.setMute(s, true)
	n.onDemand.noteLost(s.key)
	n.departures.note(s, n.replica.Rights())
	n.events.info("peer is silent", s.id, slog.Duration("for", s.silentFor().Round(time.Second)))
}

// unmute also catches up on what the member was left out of.
func (n *Node) unmute(s *session) {
	s.ended.Store(false)
	n.sessions.setMute(s, false)
	n.routes.outdate()
	n.routes.forgetMiss(s.key)
	n.syncer.lookAgain()
	s.hintSignal.Notify()
	s.lowestSignal.Notify()
	s.fetchSignal.Notify()
	s.chunkSignal.Notify()
	n.events.info("peer answers again", s.id)
}

// whyAbsent returns why a peer is not connected, or "" if nothing is known to be in the way. Nobody dials a mute one, so no dial has failed.
func whyAbsent(sessions *sessionTable, dialer *dial.Dialer, id peer.ID) string {
	if s := sessions.of(id); s != nil && s.mute.Load() {
		return errNoAnswer.Error()
	}
	return dialer.Failure(id)
}
