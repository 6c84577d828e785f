package p2p

import (
	"context"
	"log/slog"
	"slices"
	"time"

	pubsub "github.com/libp2p/go-libp2p-pubsub"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

// reasonTimeout is how long a peer whose membership ended may take to read why its connections close. It is long enough for a busy
// host, which would never learn the reason otherwise.
const reasonTimeout = 5 * time.Second

// peerCloser returns what closes all connections to a peer.
func peerCloser(nw network.Network, log *slog.Logger) func(peer.ID) {
	return func(p peer.ID) {
		if err := nw.ClosePeer(p); err != nil {
			log.Debug("connection not closed cleanly", "peer", p, "err", err)
		}
	}
}

// probeEnds is how soon a connection ends that was only to show who answers, such as those of `syncagent doctor`.
const probeEnds = 500 * time.Millisecond

// closeOlder closes the connections that a new one replaces, once it has lasted. A peer dials only when it has none, so the older
// ones are dead, and our streams would stay on them until they time out. If two were opened at the same time, both sides
// have dialled. The gater refuses most such twins, and the side with the lower ID closes the rest.
func (n *Node) closeOlder(ctx context.Context, c network.Conn) {
	if !pause.For(ctx, probeEnds) || c.IsClosed() {
		return
	}
	for _, old := range n.host.Network().ConnsToPeer(c.RemotePeer()) {
		olderBy := c.Stat().Opened.Sub(old.Stat().Opened)
		switch {
		case olderBy > limits.Dead:
			n.log.Debug("connection closed, a new one came", "peer", c.RemotePeer())
			closeReplaced(old, c)
		case old != c && olderBy >= 0 && n.me.id < c.RemotePeer():
			closeTwin(old, c)
		}
	}
}

// closeReplaced closes a dead connection. If the peer has subscribed on the new one already, gossipsub forgets that with its stream on the
// dead one. A peer subscribes only once, so then the new connection has to go too, and the peer dials again.
func closeReplaced(dead, c network.Conn) {
	hadGossip := len(gossipStreams(dead)) > 0
	hasSubscribed := len(gossipStreams(c)) > 0
	_ = dead.Close()
	if hadGossip && hasSubscribed {
		_ = c.Close()
	}
}

func gossipStreams(c network.Conn) []network.Stream {
	isOther := func(st network.Stream) bool { return !slices.Contains(pubsub.GossipSubDefaultProtocols, st.Protocol()) }
	return slices.DeleteFunc(c.GetStreams(), isOther)
}

// closeTwin closes one of two connections to a peer, if the other has both streams of gossip. Gossipsub forgets the subscription of a
// peer when either stream ends, and would never send it a message again.
func closeTwin(a, b network.Conn) {
	switch {
	case len(gossipStreams(a)) == 2:
		_ = b.Close()
	case len(gossipStreams(b)) == 2:
		_ = a.Close()
	}
}

// noteClosing notes why this host closes the connection, for the log.
func (s *session) noteClosing(message string, detail slog.Attr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closedFor = message
	s.closedDetail = detail
}

// beginRemoval reports whether the membership of a peer has ended and removeMember is to follow. If so it has entered the
// lifetime. The caller holds n.mu.
func (n *Node) beginRemoval(s *session) bool {
	shutOut := s.role == member && n.gate.role(s.id) == stranger
	removed := shutOut && !n.replica.Rights().Member(s.key) // else it is only banned, or this host is paused
	if !removed || n.removing[s.id] || !n.life.enter() {
		return false
	}
	n.removing[s.id] = true
	return true
}

// removeMember sends a peer the close reason, which is the policy that ended its membership, and closes its connections. No
// other host may talk to the peer any more, so it could not learn the reason later. Nothing else is sent meanwhile: all
// other streams were reset, and the gater refuses new ones. A peer that does not read loses its connections all the same.
func (n *Node) removeMember(ctx context.Context, s *session) {
	ctx, cancel := context.WithTimeout(ctx, reasonTimeout)
	defer cancel()
	if err := n.sendReason(ctx, s); err != nil {
		n.log.Debug("close reason not sent to a removed member", "peer", s.id, "err", err)
	}
	n.mu.Lock()
	delete(n.removing, s.id)
	n.mu.Unlock()
	n.closePeer(s.id)
}

// sendReason exchanges policies and waits until the peer has read ours: it ends the stream when it has read to the end.
func (n *Node) sendReason(ctx context.Context, s *session) (err error) {
	f, done, err := n.streams.open(ctx, s, protoPolicy)
	if err != nil {
		return err
	}
	defer func() { done(err) }()
	if err := n.policies.exchangeOn(ctx, s, f); err != nil {
		return err
	}
	if err := f.Write(codec.FrameHave, nil); err != nil {
		return err
	}
	for {
		if _, _, err := f.Read(reasonTimeout); err != nil {
			return nil // the end, as it should be
		}
	}
}

// resetStreams ends all streams with a peer in both directions, those of gossip too.
func (n *Node) resetStreams(p peer.ID) {
	for _, c := range n.host.Network().ConnsToPeer(p) {
		for _, st := range c.GetStreams() {
			_ = st.Reset()
		}
	}
}

// reconcile closes the connections of peers whose role changed, and makes missing sessions. A peer that became a member has
// to connect anew, too: gossipsub asks only once whether it may trust a peer.
func (n *Node) reconcile(ctx context.Context) {
	n.reconciling.Lock()
	defer n.reconciling.Unlock()
	var changed, removed []*session
	n.mu.Lock()
	for _, s := range n.sessions.all() {
		if n.gate.role(s.id) != s.role {
			n.relayed.noteDisconnected(s)
			n.sessions.remove(s.id) // a second connection may come up while we close the first
			if n.beginRemoval(s) {
				removed = append(removed, s)
			} else {
				changed = append(changed, s)
			}
		}
	}
	n.mu.Unlock()
	for _, s := range changed {
		s.cancel()
		n.log.Debug("role of a peer changed, connection closed", "peer", s.id, "member", n.gate.role(s.id) == member)
		n.closePeer(s.id)
	}
	for _, s := range removed {
		s.cancel()
		n.events.info("peer is no member any more, connection is closed", s.id)
		n.resetStreams(s.id)
		go func() {
			defer n.life.leave()
			n.removeMember(ctx, s)
		}()
	}
	for _, id := range n.host.Network().Peers() {
		n.connected(ctx, id)
	}
}

// followPolicy applies a change of the policy, the bootstrap list or the pause to the connections.
func (n *Node) followPolicy(ctx context.Context) {
	var announced [32]byte
	for n.rolesChanged.Wait(ctx) {
		n.reconcile(ctx)
		n.rush.noteMembers()
		texts := n.policies.texts()
		if texts != announced || !n.rush.lasts() { // in a rush, new members are not dialled
			n.dialer.Wake()
		}
		if texts == announced { // an invited host has come or gone
			continue
		}
		announced = texts
		for _, s := range n.sessions.all() {
			if _, known := s.peerTexts(); !known {
				s.policySignal.Notify()
			}
			s.hintSignal.Notify() // a hint has the serial of our policy, and the digest of the texts
		}
	}
}
