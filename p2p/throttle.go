package p2p

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

// meter charges peers for the work that they cause, and bans those that send garbage. It has no goroutine and no lock of its own.
type meter struct {
	limits    *limits.Members
	gate      *gater
	stats     *counters
	log       *slog.Logger
	lines     *logLimiter
	closePeer func(peer.ID)
}

// of returns what a peer has used of its limits.
func (m *meter) of(p peer.ID) *limits.Member { return m.limits.Of(p) }

// throttle counts bytes that a peer has us receive, unpack or serve against its rate limit, and sleeps while the limit is exceeded.
// Only the caller's stream waits.
func (m *meter) throttle(ctx context.Context, s *session, bytes int) {
	if delay := m.of(s.id).ReserveBytes(bytes); delay > 0 {
		pause.For(ctx, delay)
	}
}

// signs are the greetings and signs of life.
var signs = []byte{
	codec.FrameHello, codec.FrameDigest, codec.FramePing, codec.FramePong, codec.FramePeers, codec.FrameShown, codec.FrameArriving,
	codec.FrameStage, codec.FrameHeld, codec.FrameSilent, codec.FrameEarly, codec.FrameLowest, codec.FrameRun, codec.FrameRuns, codec.FrameFew,
}

// takeFrame returns the hook for each frame from a peer. It throttles the peer and unpacks the payload. Some greetings and signs of
// life always pass: a peer over its limit is slow, not dead.
func (m *meter) takeFrame(ctx context.Context, s *session) func(kind byte, payload []byte) ([]byte, error) {
	return func(kind byte, payload []byte) ([]byte, error) {
		s.touch()
		if slices.Contains(uses, kind) {
			s.use()
		}
		if kind != codec.FrameArriving { // it says that a frame is not complete
			s.line.Completed()
		}
		bytes := codec.HeaderSize + len(payload)
		m.stats.received.Add(int64(bytes))
		isSign := slices.Contains(signs, kind) && bytes <= codec.SmallPayload
		if isSign && m.of(s.id).AllowSign() {
			return payload, nil
		}
		m.throttle(ctx, s, bytes)
		if !slices.Contains(codec.Packed, kind) {
			return payload, nil
		}
		raw, err := codec.Decompress(payload)
		if len(raw) > len(payload) {
			m.throttle(ctx, s, len(raw)-len(payload)) // a megabyte of zeros is a few bytes on the wire
		}
		return raw, err
	}
}

// packedSender returns what compresses and sends the frames of one answer. It charges the peer for each frame before it is sent,
// and stops once the peer is no member.
func (m *meter) packedSender(ctx context.Context, s *session, f *codec.Conn, kind byte) func(raw []byte) error {
	var packed []byte // the last frame, whose memory the next one takes
	return func(raw []byte) error {
		m.throttle(ctx, s, len(raw))
		if err := m.gate.stillMember(s.id); err != nil {
			return err
		}
		packed = codec.AppendCompressed(packed[:0], raw)
		return f.Write(kind, packed)
	}
}

// penalize counts a violation by the peer if err says that it sent something invalid.
func (m *meter) penalize(s *session, err error) {
	if errors.Is(err, codec.ErrInvalid) {
		m.stats.garbage.Inc()
		m.violation(s.id)
	}
}

// violation counts something invalid that a peer sent. A peer that is banned for it loses its connections.
func (m *meter) violation(p peer.ID) {
	if m.of(p).CountViolation() {
		m.log.Warn("peer refused for a while, it sent too much garbage", "peer", p, "for", limits.BanTime)
		go m.closePeer(p)
	}
}

// countIngested counts the blocks that a peer delivered by a road: the new ones, and those that the replica left out because the
// peer opens too many chains.
func (m *meter) countIngested(s *session, got record.Ingested, road string) {
	if got.New > 0 {
		m.stats.blocks.WithLabelValues(road).Add(float64(got.New))
	}
	if got.Delayed == 0 {
		return
	}
	m.stats.limited.WithLabelValues(limits.NameOrigins).Add(float64(got.Delayed))
	m.lines.warn(aboutOrigins, s.id, "blocks of a peer are put off, they open too many chains by new keys or stores", "blocks", got.Delayed,
		"hint", "if one member makes them, revoke it: syncagent acl revoke; if all is honest, raise limits.peer_origins")
}

// SetPeerBytes changes how many bytes a second each peer may have this agent move for long, see Options.PeerBytes.
func (n *Node) SetPeerBytes(perSecond int64) { n.limits.SetBytes(perSecond) }
