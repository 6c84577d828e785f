package p2p

import (
	"context"
	"errors"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/crdtstore/record"
	"syncagent/internal/pause"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

// throttle counts bytes that a peer has us receive, unpack or serve against its rate limit, and sleeps while the limit is exceeded.
// Only the caller's stream waits.
func (n *Node) throttle(ctx context.Context, s *session, bytes int) {
	if delay := n.limits.Of(s.id).ReserveBytes(bytes); delay > 0 {
		pause.For(ctx, delay)
	}
}

// signs are the greetings and signs of life.
var signs = []byte{
	codec.FrameHello, codec.FrameDigest, codec.FramePing, codec.FramePong, codec.FramePeers, codec.FrameShown, codec.FrameArriving,
}

// takeFrame returns the hook for each frame from a peer. It throttles the peer and unpacks the payload. Some greetings and signs of
// life always pass: a peer over its limit is slow, not dead.
func (n *Node) takeFrame(ctx context.Context, s *session) func(kind byte, payload []byte) ([]byte, error) {
	return func(kind byte, payload []byte) ([]byte, error) {
		s.touch()
		if kind != codec.FrameArriving { // it says that a frame is not complete
			s.line.Completed()
		}
		bytes := codec.HeaderSize + len(payload)
		n.received.Add(int64(bytes))
		if slices.Contains(signs, kind) && bytes <= codec.SmallPayload && n.limits.Of(s.id).AllowSign() {
			return payload, nil
		}
		n.throttle(ctx, s, bytes)
		if !slices.Contains(codec.Packed, kind) {
			return payload, nil
		}
		raw, err := codec.Decompress(payload)
		if len(raw) > len(payload) {
			n.throttle(ctx, s, len(raw)-len(payload)) // a megabyte of zeros is a few bytes on the wire
		}
		return raw, err
	}
}

// penalize counts a violation by the peer if err says that it sent something invalid.
func (n *Node) penalize(s *session, err error) {
	if errors.Is(err, codec.ErrInvalid) {
		n.stats.garbage.Inc()
		n.violation(s.id)
	}
}

// violation counts something invalid that a peer sent. A peer that is banned for it loses its connections.
func (n *Node) violation(p peer.ID) {
	if n.limits.Of(p).CountViolation() {
		n.log.Warn("peer refused for a while, it sent too much garbage", "peer", p, "for", limits.BanTime)
		go n.closePeer(p)
	}
}

// noteIngested counts the blocks that a peer delivered by a road: the new ones, and those that the replica left out because the
// peer opens too many chains.
func (n *Node) noteIngested(s *session, got record.Ingested, road string) {
	if got.New > 0 {
		n.syncer.noteBlocks()
		n.stats.blocks.WithLabelValues(road).Add(float64(got.New))
	}
	if got.Delayed == 0 {
		return
	}
	n.stats.limited.WithLabelValues(limits.NameOrigins).Add(float64(got.Delayed))
	if n.lines.allow(aboutOrigins, s.id) {
		n.log.Warn("blocks of a peer are put off, they open too many chains by new keys or stores", "peer", s.id, "blocks", got.Delayed,
			"hint", "if one member makes them, revoke it: syncagent acl revoke; if all is honest, raise limits.peer_origins")
	}
}

// SetPeerBytes changes how many bytes a second each peer may have this agent move for long, see Options.PeerBytes.
func (n *Node) SetPeerBytes(perSecond int64) { n.limits.SetBytes(perSecond) }
