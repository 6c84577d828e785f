package p2p

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	pubsub "github.com/libp2p/go-libp2p-pubsub"
	pb "github.com/libp2p/go-libp2p-pubsub/pb"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

const (
	gossipQueue  = 512      // messages from all peers, in each queue of pubsub
	smallMessage = 16 << 10 // bytes: announcing that one has it costs as much as receiving it twice
	seenFor      = 30 * time.Second
	meshMost     = 6 // peers: gossipsub prunes a mesh that reaches this size
)

func (br *broadcaster) topicName() string { return "/syncagent/1/" + br.me.network.String() }

// joinTopic starts gossipsub, until ctx ends. Messages are not signed: blocks are, by their origin.
func (br *broadcaster) joinTopic(ctx context.Context, h host.Host) (*pubsub.PubSub, *pubsub.Topic, error) {
	params := pubsub.DefaultGossipSubParams()
	// Own messages go to all peers; the mesh is for those that are not connected to the origin. Each link of it costs a copy of
	// each message. With less than two links per agent the mesh may fall apart.
	params.D, params.Dlo, params.Dhi, params.Dout, params.Dlazy, params.Dscore = 3, 2, meshMost, 0, 4, 1
	params.GossipFactor = 0 // else each agent would announce each message to a part of all its peers, in place of Dlazy
	params.IDontWantMessageThreshold = smallMessage
	// Messages are held for so many seconds for peers that missed them, up to 20 MB a second. Later a sync brings them.
	params.HistoryLength, params.HistoryGossip = 3, 2
	params.HeartbeatInitialDelay = pause.ToBeat(params.HeartbeatInterval)
	ps, err := pubsub.NewGossipSub(ctx, h,
		pubsub.WithMessageSignaturePolicy(pubsub.StrictNoSign),
		pubsub.WithMessageIdFn(messageID),
		pubsub.WithGossipSubParams(params),
		pubsub.WithFloodPublish(true),
		// The peer filter alone is not enough: flood publishing and floodsub peers bypass it. Nothing is sent to a peer whose
		// subscription was never read.
		pubsub.WithAppSpecificRpcInspector(func(p peer.ID, _ *pubsub.RPC) error { return br.inspect(p) }),
		pubsub.WithPeerFilter(func(p peer.ID, _ string) bool { return br.memberOnly(p) == nil }),
		pubsub.WithSubscriptionFilter(pubsub.WrapLimitSubscriptionFilter(
			pubsub.NewAllowlistSubscriptionFilter(br.topicName()), 4)),
		pubsub.WithValidateQueueSize(gossipQueue),
		pubsub.WithPeerOutboundQueueSize(limits.GossipOut),
		pubsub.WithSeenMessagesTTL(seenFor),
		pubsub.WithMaxMessageSize(codec.MaxMessage+4<<10),
	)
	if err != nil {
		return nil, nil, fmt.Errorf("start gossip: %w", err)
	}
	if err := ps.RegisterTopicValidator(br.topicName(), br.validate, pubsub.WithValidatorInline(true)); err != nil {
		return nil, nil, fmt.Errorf("start gossip: %w", err)
	}
	t, err := ps.Join(br.topicName())
	if err != nil {
		return nil, nil, fmt.Errorf("join topic: %w", err)
	}
	if _, err := t.Relay(); err != nil { // a subscription without a queue: validate takes the messages
		return nil, nil, fmt.Errorf("join topic: %w", err)
	}
	return ps, t, nil
}

// inspect is called for everything that a peer gossips, also for duplicates, which validate never sees.
func (br *broadcaster) inspect(p peer.ID) error {
	if s := br.sessions.of(p); s != nil {
		s.line.Completed()
	}
	return br.memberOnly(p)
}

func (br *broadcaster) memberOnly(p peer.ID) error {
	if br.gate.role(p) != member {
		return errors.New("not a member")
	}
	return nil
}

// messageID returns a hash of a message and its nonce. Without the nonce pubsub would drop a block that is published again;
// by the nonce alone a member could have another's message dropped.
func messageID(m *pb.Message) string {
	if len(m.Data) <= codec.NonceSize {
		return string(m.Data)
	}
	d := record.DigestOf(m.Data)
	return string(d[:16])
}

// validate is the topic validator. It puts a valid message into the inbox of the peer that sent it, and decides whether it is forwarded.
func (br *broadcaster) validate(_ context.Context, from peer.ID, m *pubsub.Message) pubsub.ValidationResult {
	if from == br.me.id {
		return pubsub.ValidationAccept
	}
	if br.gate.role(from) != member {
		return pubsub.ValidationIgnore
	}
	br.stats.received.Add(int64(len(m.Data)))
	s := br.sessions.of(from)
	if s != nil {
		s.touch()
		if !br.meter.of(from).AllowGossip(len(m.Data)) {
			return pubsub.ValidationIgnore // a sync brings what it held
		}
	}
	g, err := codec.ParseGossip(m.Data)
	if err != nil { // no honest agent forwards this, so the sender is to blame
		br.stats.garbage.Inc()
		br.meter.violation(from)
		return pubsub.ValidationReject
	}
	if !br.byMembers(g) {
		return pubsub.ValidationIgnore
	}
	if duplicate, blame := br.duplicate(g, from); duplicate {
		if blame {
			br.meter.of(from).CountDuplicate()
		}
		return pubsub.ValidationIgnore
	}
	if !br.signed(g, from) {
		br.stats.garbage.Inc()
		br.meter.of(from).CountDuplicate() // no violation, as it may have forwarded what its origin sent
		return pubsub.ValidationReject
	}
	if s != nil && s.inbox.put(g, len(m.Data)) {
		for _, b := range g.Blocks {
			br.seen.add(b.Digest, from)
		}
	} else {
		br.stats.dropped.Inc()
	}
	// Only an origin may say so: otherwise a hostile member could stop the blocks of others by being first with them.
	if bytes.HasPrefix(m.Data, []byte(codec.SentToAll)) && !g.ForwardedBy(from) {
		return pubsub.ValidationIgnore
	}
	return pubsub.ValidationAccept
}

// signed checks the signatures of blocks that a peer forwards, so that what it forges in the name of others goes no further. Its
// own blocks are checked when they are stored, many together, which takes a third of the time.
func (br *broadcaster) signed(g *codec.Gossip, from peer.ID) bool {
	for i, b := range g.Blocks {
		if b.Origin.PeerID() != from && g.Parcels[i].Verify(br.me.network) != nil {
			return false
		}
	}
	return true
}

// byMembers reports whether all blocks of a message are of members. Others come by sync, from members that hold them: an
// agent that forwarded what a hostile member publishes by invented keys would be charged for opening so many chains.
func (br *broadcaster) byMembers(g *codec.Gossip) bool {
	rights := br.replica.Rights()
	for _, b := range g.Blocks {
		if !rights.Member(b.Origin) {
			return false
		}
	}
	return true
}

// gossipLoop hands one peer's gossiped blocks to the replica. All that came during a commit are handed over together.
func (br *broadcaster) gossipLoop(ctx context.Context, s *session) {
	for s.inbox.ready.Wait(ctx) {
		ask := s
		var parcels []record.Parcel
		forwarded := false
		for _, g := range s.inbox.take() {
			ask = br.origin(s, g)
			forwarded = forwarded || g.ForwardedBy(s.id)
			parcels = append(parcels, g.Parcels...)
		}
		if len(parcels) == 0 {
			continue
		}
		if err := br.ingestFresh(ctx, s, ask, forwarded, parcels); err != nil && ctx.Err() == nil {
			br.log.Debug("gossiped blocks not taken", "peer", s.id, "err", err)
		}
	}
}

// origin returns the session to ask for missing blocks that a message names. It is the origin's if that is connected,
// because a peer that forwards a message may not hold the block itself yet.
func (br *broadcaster) origin(from *session, g *codec.Gossip) *session {
	origin := br.sessions.member(g.Blocks[0].Origin)
	if origin == nil {
		return from
	}
	origin.mu.Lock()
	origin.lastFresh = time.Now()
	origin.mu.Unlock()
	return origin
}

// takePush hands a fresh block and its entries, or entries alone, to the replica.
func (br *broadcaster) takePush(ctx context.Context, s *session, payload []byte) error {
	parcels, err := br.seen.readParcels(payload)
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.lastFresh = time.Now()
	s.mu.Unlock()
	return br.ingestFresh(ctx, s, s, false, parcels)
}

// ingestFresh hands parcels that came by push or gossip to the replica. Missing blocks that they name are asked of ask, which
// is likelier to have them than from. A peer that only forwarded blocks is not to blame for one that does not follow the one
// before: messages are forwarded before that is checked.
func (br *broadcaster) ingestFresh(ctx context.Context, from, ask *session, forwarded bool, parcels []record.Parcel) error {
	if err := br.gate.stillMember(from.id); err != nil {
		return err
	}
	got, err := br.replica.Ingest(ctx, from.key, parcels)
	if err != nil {
		return err
	}
	br.syncer.noteIngested(from, got, "gossip")
	if got.Invalid != nil {
		br.stats.garbage.Inc()
		br.log.Debug("invalid data from a peer", "peer", from.id, "relayed", forwarded, "err", got.Invalid)
		if !forwarded {
			br.meter.violation(from.id)
		}
	}
	if len(got.Missing) > 0 {
		br.syncer.noteGap(ask, got.Missing)
	}
	return nil
}
