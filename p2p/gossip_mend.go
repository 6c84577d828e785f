package p2p

import (
	"context"
	"log/slog"
	"slices"
	"time"

	pubsub "github.com/libp2p/go-libp2p-pubsub"
	"github.com/libp2p/go-libp2p/core/event"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/sys/pause"
)

// maxMendWait is the longest time between two attempts to start gossip with one member.
const maxMendWait = 5 * time.Minute

// mender restarts gossip with the connected members that gossipsub sends nothing to. A connection outlasts a stall, but gossipsub does
// not recover from two things that a stall causes:
//
//   - It opens its stream only when libp2p has identified the peer. libp2p tries that once, for five seconds.
//   - It forgets the subscription of a peer when its own stream to that peer ends. The peer subscribes only at the start of its stream.
//
// The writes of such a member wait for the next sync. Closing the connection would help too, but would interrupt transfers on the slow
// lines where stalls are common.
//
// Its goroutine is run, which owns session.mending.
type mender struct {
	host     host.Host
	topic    *pubsub.Topic
	sessions *sessionTable
	loaded   func() bool // see Node.isLoaded; streams are then slow to start, and new ones would add to the load
	log      *slog.Logger
}

// mending is what mender keeps of a member without gossip. It is zero for all others.
type mending struct {
	wait time.Duration // doubles with each attempt
	next time.Time
}

func (m *mender) run(ctx context.Context) {
	announce, err := m.host.EventBus().Emitter(new(event.EvtPeerProtocolsUpdated))
	if err != nil {
		m.log.Error("gossip cannot be restarted after a stall", "err", err)
		return
	}
	defer announce.Close() //nolint:errcheck // fails only if it is closed twice
	for now := range pause.Beats(ctx, hintEvery) {
		for _, s := range m.due(now) {
			m.log.Debug("gossip with a peer is restarted", "peer", s.id)
			m.resetGossip(s.id)
			// Every agent speaks gossipsub. This event has it open a stream if it has none.
			_ = announce.Emit(event.EvtPeerProtocolsUpdated{Peer: s.id, Added: pubsub.GossipSubDefaultProtocols}) // fails only after Close
		}
	}
}

// due returns the members that have been without gossip for longer than an answer takes.
func (m *mender) due(now time.Time) (due []*session) {
	served := m.topic.ListPeers()
	slices.Sort(served)
	for _, s := range m.sessions.sorted() {
		_, isServed := slices.BinarySearch(served, s.id)
		switch {
		case isServed:
			s.mending = mending{}
			continue
		case s.mending.wait == 0:
			s.mending.wait = s.answersWithin()
		case now.Before(s.mending.next) || m.loaded():
			continue
		default:
			due = append(due, s)
			s.mending.wait = min(2*s.mending.wait, maxMendWait)
		}
		s.mending.next = now.Add(jittered(s.mending.wait))
	}
	return due
}

// resetGossip ends both streams of gossip with a peer. Each side then opens a new one, and subscribes again. If only the peer's stream
// ended, the peer would forget this host's subscription in turn.
func (m *mender) resetGossip(p peer.ID) {
	for _, c := range m.host.Network().ConnsToPeer(p) {
		for _, st := range gossipStreams(c) {
			_ = st.Reset()
		}
	}
}
