package p2p

import (
	"context"
	"time"

	pubsub "github.com/libp2p/go-libp2p-pubsub"
	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/pause"
	"syncagent/p2p/internal/codec"
)

// meshForms is how long gossipsub gets to take a new connection into its mesh. It takes none to a spoke, which may be a bridge.
const meshForms = 2 * time.Second

// spokes lets a hub pass gossip on to all its shops. The mesh of gossipsub keeps fewer than meshMost, and assumes that the rest have
// other neighbours. They would wait for the next sync.
//
// So a host with few connections tells its peers how many it has. To a peer with at least twice as many it is a *spoke*, and gets every message.
//
// Its goroutine is run, which owns its state and session.toldFew.
type spokes struct {
	sessions *sessionTable
	loaded   func() bool // see Node.isLoaded; all hosts then have few connections, and the bootstrap hosts have enough to do
	gossip   *pubsub.PubSub

	fed map[peer.ID]bool // the direct peers of gossip
}

func (sp *spokes) run(ctx context.Context) {
	for pause.ForBeat(ctx, hintEvery) {
		members := sp.sessions.sorted()
		sp.tellIfFew(members)
		sp.feed(members)
	}
}

// tellIfFew tells the connected members how many they are, if that is news.
func (sp *spokes) tellIfFew(members []*session) {
	var few codec.Few
	if len(members) < neighbours && !sp.loaded() {
		few = codec.Few(len(members))
	}
	for _, s := range members {
		if s.toldFew != few && time.Since(s.since) >= meshForms {
			s.toldFew = few
			s.tell(codec.FrameFew, few.Encode())
		}
	}
}

// noteFew takes what tellIfFew sends.
func (s *session) noteFew(payload []byte) error {
	few, err := codec.ParseFew(payload)
	if err == nil {
		s.few.Store(int32(few))
	}
	return err
}

// isSpoke reports whether a member is a spoke of a host with so many connections.
func (s *session) isSpoke(connections int) bool {
	few := int(s.few.Load())
	return few > 0 && connections >= meshMost && connections >= 2*few
}

// feed makes the spokes direct peers of gossipsub, and no others. Those calls fail only when gossip has ended.
func (sp *spokes) feed(members []*session) {
	for id := range sp.fed {
		if s := sp.sessions.of(id); s == nil || !s.isSpoke(len(members)) {
			delete(sp.fed, id)
			_ = sp.gossip.RemoveDirectPeer(id)
		}
	}
	for _, s := range members {
		if s.isSpoke(len(members)) && !sp.fed[s.id] && !sp.loaded() {
			sp.fed[s.id] = true
			_ = sp.gossip.AddDirectPeer(peer.AddrInfo{ID: s.id})
			s.hintSignal.Notify() // for what it has missed
		}
	}
}
