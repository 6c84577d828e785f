package p2p

import (
	"context"
	"time"

	pubsub "github.com/libp2p/go-libp2p-pubsub"
	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/codec"
)

// meshForms is how long gossipsub gets to take a new connection into its mesh. It takes none to a spoke, which may be a bridge.
const meshForms = 2 * time.Second

// spokes lets a hub pass gossip on to all its shops. The mesh of gossipsub keeps fewer than meshMost, and assumes that the rest have
// other neighbours. They would wait for the next sync.
//
// So a host with few connections tells its peers how many it has. To a peer with at least twice as many it is a *spoke*, and gets every message.
// Blocks that reach the hub by a sync are not gossiped, so it sends its spokes a hint for those.
//
// Its goroutine is run, which owns its state and session.toldFew.
type spokes struct {
	sessions *sessionTable
	loaded   func() bool // see Node.isLoaded; all hosts then have few connections, and the bootstrap hosts have enough to do
	pulled   func() bool // see syncer.takePulled
	gossip   *pubsub.PubSub

	fed     map[peer.ID]bool // the direct peers of gossip
	pulling bool             // syncs brought blocks in the last round of run
}

func (sp *spokes) run(ctx context.Context) {
	for range pause.Beats(ctx, hintEvery) {
		members := sp.sessions.sorted()
		sp.tellIfFew(members)
		sp.feed(members)
		sp.hintAfterSyncs(members)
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

// hintAfterSyncs sends our digest to the members that may have no other source for the blocks that syncs have brought. hintSome would
// miss some of them, and hintAll comes too late for G11. It waits for a round without such blocks, because at the end of a partition
// many shops deliver theirs, and each hint costs a sync with every spoke. A loaded host relies on hintAll alone.
func (sp *spokes) hintAfterSyncs(members []*session) {
	wasPulling := sp.pulling
	sp.pulling = sp.pulled()
	if !wasPulling || sp.pulling || sp.loaded() {
		return
	}
	hintsAll := len(members) < meshMost // such a host has no spokes, but it may be the hub of a small star
	for _, s := range members {
		if hintsAll || s.isSpoke(len(members)) {
			s.hintSignal.Notify()
		}
	}
}
